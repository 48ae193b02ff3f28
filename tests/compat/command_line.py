"""Lists a binary's commands, options and settings.

Some commands and options are hidden from the help, so the binary is probed for every name that was released.
"""
import hashlib
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from listing import Listing

PROGRAM = "peat-gateway"
TIMEOUT_S = 60
# Runs the binary with arguments and environment variables, and returns all of its output.
Run = Callable[[list[str], dict[str, str]], str]


def runner(binary: Path) -> Run:
    """Caches the help next to the binary, because there are hundreds of commands."""
    programs = sorted((str(path), path.stat().st_mtime_ns, path.stat().st_size) for path in binary.parent.glob(f"{binary.name}*"))
    cache = binary.with_name("compat-help") / digest(programs)
    if not cache.exists():
        shutil.rmtree(cache.parent, ignore_errors=True)
        cache.mkdir(parents=True)

    def run(arguments: list[str], variables: dict[str, str]) -> str:
        file = cache / digest(arguments)
        if file.exists():
            return file.read_text()
        # The wide terminal keeps clap from wrapping lines.
        result = subprocess.run([binary, *arguments], env=variables | {"COLUMNS": "10000"}, text=True, timeout=TIMEOUT_S,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if "-h" in arguments and result.returncode >= 0:
            file.write_text(result.stdout)
        return result.stdout
    return run


def digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()


def commands(run: Run, released: Iterable[str], command: str = PROGRAM) -> Listing:
    """Describes a command and its subcommands, with subjects such as `peat-gateway org create --url`."""
    text = run([*command.split()[1:], "-h"], {})
    usage = re.search(r"^Usage: (.*)", text, re.M)
    if not usage or text.startswith("error:"):
        return {}
    required = re.findall(r"<[^<>]*(?:<[^<>]*>[^<>]*)*>", re.sub(r"\[[^\]]*\]", "", usage[1]))
    found = {command: [f"- at least {count + 1} required arguments" for count in range(len(required))]}
    found |= {f"{command} {name}": facts for name, facts in arguments(text, usage[1])}

    below = [subject for subject in released if subject.startswith(f"{command} ")]
    names = {subject.removeprefix(command).split()[0] for subject in below}
    for name in sorted(names):
        if name.startswith("--") and f"{command} {name}" not in found and (target := resolve_option(run, command, name)):
            found[f"{command} {name}"] = found.get(f"{command} {target}", [])
    if sections := re.findall(r"^[\w ]*[Cc]ommands:\n((?:  .*\n)+)", text, re.M):
        subcommands = {*re.findall(r"^  (\S+)", "".join(sections), re.M), *(name for name in names if name[0].isalpha())}
        for name in sorted(subcommands - {"help"}):
            found |= commands(run, below, f"{command} {name}")
    return found


def arguments(text: str, usage: str) -> Iterator[tuple[str, list[str]]]:
    """Parses the options and the positional arguments, which are named `#1`, `#2` and so on."""
    position = 0
    for short, syntax, about in re.findall(r"^  (?:(-\w), |    (?=--)|(?=[<\[]))(\S+(?: \S+)*)(.*(?:\n {10}.*)*)", text, re.M):
        facts = [f"+ short form {short}"] if short else []
        if option := re.match(r"--[\w-]+", syntax):
            name = option[0]
            facts += ["+ takes a value"] * ("<" in syntax) + ["- needs a value"] * syntax.startswith(f"{name} <")
        else:
            position += 1
            name = f"#{position}"
        facts += ["- required"] * (f" {syntax}" in usage and syntax[0] != "[") + ["+ repeats"] * syntax.endswith("...")
        facts += [f"+ variable {variable}" for variable in re.findall(r"\[(?:env: |(?=PEAT_\w+;))(\w+)", about)]
        facts += [f"+ default {value}" for value in re.findall(r"\[default: ([^\s\]]+)\]", about)]
        if values := re.search(r"\[possible values: ([^\]]+)\]", about):
            facts += ["- only listed values", *(f"+ value {value}" for value in values[1].split(", "))]
        yield name, facts


def resolve_option(run: Run, command: str, name: str) -> str | None:
    """Returns the option that a hidden name stands for, which clap names in its errors. `-h` keeps the command from running."""
    for misuse in ([name], [f"{name}=x"], [name, name]):
        error = run([*command.split()[1:], *misuse, "-h", "-h"], {})
        if named := re.match(r"error: (?:.* for|the argument) '(--[\w-]+)", error):
            return named[1]
    return None


def settings(run: Run, candidates: Iterable[str]) -> Listing:
    """Returns the configuration keys and environment variables that `config check` recognizes."""
    controls = {"gateway.no_such_setting", "PEAT_NO_SUCH_SETTING"}
    names = {*candidates, *controls}
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
        file.writelines(f"{name} = 1\n" for name in names if "." in name)
        file.flush()
        output = run(["config", "check", "--config", file.name], {name: "1" for name in names if "." not in name})
    unknown = set(re.findall(r"unknown (?:key|environment variable) ([\w.]+)", output))
    if not controls <= unknown:
        raise SystemExit(f"`config check` didn't report {sorted(controls)} as unknown: adapt {__file__} to its output:\n{output}")
    return {name: [] for name in names if not {name, name.split(".")[0]} & unknown}
