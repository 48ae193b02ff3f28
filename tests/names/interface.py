"""Reads from the gateway's binary which commands, flags and variables exist."""
import re
import subprocess
from collections.abc import Iterable
from pathlib import Path

PROGRAM = "peat-gateway"
TIMEOUT_S = 60
# These commands run programs of their own, whose flags the gateway's binary doesn't know.
TOOLS = ("dev", "bench")

# The words after the program's name, such as ("sink", "create").
type Command = tuple[str, ...]
type Flags = dict[Command, set[str]]


def run(binary: Path, *arguments: str, variables: dict[str, str] | None = None) -> str:
    return subprocess.run([binary, *arguments], env=variables or {}, text=True, timeout=TIMEOUT_S,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout


def flags(binary: Path) -> Flags:
    """Returns each command's flags. The completion script has them all, whereas the help takes hundreds of processes."""
    script = run(binary, "completions", "bash")
    commands: dict[str, Command] = {"peat__gateway": ()}
    edges = re.findall(r'^ +(\w+),([\w-]+)\)\n +cmd="(\w+)"', script, re.M)
    for parent, word, child in sorted(edges, key=lambda edge: len(edge[0])):
        commands[child] = (*commands[parent], word)
    words = dict(re.findall(r'^ +(\w+)\)\n +opts="(.*)"', script, re.M))
    found = {commands[label]: set(re.findall(r"--[\w-]+", text)) for label, text in words.items()}
    for tool in TOOLS:
        found[tool,] = set(re.findall(r"^ {2,6}(?:-\w, )?(--[\w-]+)", run(binary, tool, "-h"), re.M))
    for command in [("sink", "create"), *((tool,) for tool in TOOLS)]:
        if "--help" not in found.get(command, ()):
            raise SystemExit(f"found no flags of `{' '.join(command)}`: build the whole workspace, or adapt {__file__}")
    return found


def unknown_variables(binary: Path, names: Iterable[str]) -> set[str]:
    """Returns the names that a node rejects as unknown."""
    control = "PEAT_NO_SUCH_SETTING"
    output = run(binary, "config", "check", variables=dict.fromkeys([*names, control], "1"))
    unknown = set(re.findall(r"unknown environment variable (\w+)", output))
    if control not in unknown:
        raise SystemExit(f"`config check` didn't report {control} as unknown: adapt {__file__} to its output:\n{output}")
    return unknown
