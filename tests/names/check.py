"""Fails if a message or the manual names a command, flag or variable that doesn't exist.

docs/contributing/testing.md has the rules, under "Names of flags and variables".
"""
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path, PurePath
from typing import NamedTuple

import interface
import passages
from interface import PROGRAM, Command, Flags
from passages import Passage

ROOT = Path(__file__).resolve().parents[2]
CHECKED = ("README.md", "docs", "src", "cluster", "ui/src", "chart", "packaging", "bundle", "zarf.yaml")
# Tests, build scripts and the contributors' pages address no user, and the changelog also has names that were removed.
UNCHECKED = re.compile(r"(^|[/_.])tests?[/.]|/build\.rs$|Cargo\.toml$|^docs/(changelog|contributing)|\.(css|d\.ts|png|svg)$")

# The programs whose flags may stand alone in a sentence or a file that is about them. In code, any first word is a program.
OTHER_PROGRAM = re.compile(r"\b(?:cargo|cosign|curl|docker|helm|kubectl|nats stream|systemctl|zarf)\b|\./task\b", re.I)
# peat-node's settings look like the gateway's. Each is a flag, and a variable with the prefix PEAT_NODE_.
PEAT_NODE_SETTINGS = ("app-id", "attachment-queue-when-full", "disable-mdns", "encryption-key", "iroh-udp-port",
                      "node-id", "peers", "shared-key")

FLAG = re.compile(r"(?<![\w-])--[a-z][a-z0-9-]*")
VARIABLE = re.compile(r"\bPEAT_[A-Z0-9_]+")
# Code that reads a variable which isn't a node's setting, directly or through a constant.
VARIABLE_READ = re.compile(r'(?:\bvar(?:_os)?\(|\bconst \w+: &str =)\s*"(PEAT_\w+)"')
CODE_SPAN = re.compile(r"`([^`]+)`")
SENTENCE = re.compile(r"(?:`[^`]+`|[^.]|\.(?!\s)|(?<= )\.)+")
# The lines that devices sign start with the program's name, but aren't commands.
SIGNED_LINE = re.compile(rf"{PROGRAM} \w+ \{{org_id}}/\{{app_id}}")


class Problem(NamedTuple):
    path: PurePath
    line: int
    text: str

    def __str__(self) -> str:
        return f"{self.path}:{self.line}: {self.text}"


class Use(NamedTuple):
    """Flags that appear together."""
    flags: Sequence[str]
    # One of these must have each flag. Empty if the text names no command.
    commands: Sequence[Command] = ()
    is_other_program: bool = False
    unknown_command: str | None = None


class Checker:
    def __init__(self, binary: Path) -> None:
        self.binary = binary
        self.flags: Flags = interface.flags(binary)
        self.groups = {command[:-1] for command in self.flags if command}
        self.flags_below: Flags = {command: set() for command in self.flags}
        for command, flags in self.flags.items():
            for length in range(len(command) + 1):
                self.flags_below[command[:length]] |= flags
        top_level = "|".join(command[0] for command in self.flags if len(command) == 1)
        tools = "|".join(interface.TOOLS)
        self.invocation = re.compile(rf"(?<![\w-]){PROGRAM}(?: (?=(?:{top_level})(?![\w-]))|-(?=(?:{tools}) ))")
        # A command in prose ends with its clause.
        self.command_in_prose = re.compile(rf"{self.invocation.pattern}.*?(?=[,;:.](?:\s|$)| (?:or|and|with) |$)", re.M)

    def check(self, files: dict[PurePath, str]) -> list[Problem]:
        texts = {path: list(passages.of_file(path, text)) for path, text in files.items() if passages.has_name(text)}
        problems = [problem for path, found in texts.items() for problem in self.check_flags(path, found)]
        read_variables = {name for text in files.values() if "PEAT_" in text for name in VARIABLE_READ.findall(text)}
        return sorted({*problems, *self.check_variables(texts, read_variables)})

    def check_flags(self, path: PurePath, found: list[Passage]) -> Iterator[Problem]:
        uses = [(passage, use) for passage in found for use in self.uses(passage)]
        foreign = {flag for _, use in uses if use.is_other_program for flag in use.flags}
        allowed_alone = self.flags_below[()] | foreign | {f"--{name}" for name in PEAT_NODE_SETTINGS}
        for passage, use in uses:
            if use.unknown_command:
                yield Problem(path, line_of(passage, use.unknown_command), f"there is no command `{use.unknown_command}`")
                continue
            if not use.commands and OTHER_PROGRAM.fullmatch(path.stem):
                continue
            known = allowed_alone
            owner = "no command has the flag"
            if use.commands:
                known = {flag for command in use.commands for flag in self.flags_below[command]}
                owner = f"`{' '.join((PROGRAM, *use.commands[0]))}` has no flag"
            for flag in use.flags:
                if not exists(flag, known):
                    yield Problem(path, line_of(passage, flag), f"{owner} {flag}")

    def check_variables(self, texts: dict[PurePath, list[Passage]], read_variables: set[str]) -> Iterator[Problem]:
        mentions = [(path, passage, name) for path, found in texts.items() for passage in found for name in VARIABLE.findall(passage.text)]
        if not mentions:
            return
        names = {name for _, _, name in mentions if not name.endswith("_")} - read_variables
        known = names - interface.unknown_variables(self.binary, names) | read_variables
        known |= {f"PEAT_NODE_{name.upper().replace('-', '_')}" for name in PEAT_NODE_SETTINGS}
        for path, passage, name in mentions:
            if not exists(name, known):
                yield Problem(path, line_of(passage, name), f"there is no variable {name}")

    def uses(self, passage: Passage) -> Iterator[Use]:
        if passage.is_shell:
            yield from self.uses_in_code(passage.text, is_span=False)
            return
        for sentence in filter(passages.has_name, SENTENCE.findall(passage.text)):
            names_other_program = bool(OTHER_PROGRAM.search(sentence))
            for use in self.uses_in_sentence(sentence):
                yield use._replace(is_other_program=True) if names_other_program and not use.commands else use

    def uses_in_sentence(self, sentence: str) -> Iterator[Use]:
        for span in CODE_SPAN.findall(sentence):
            if not SIGNED_LINE.match(span):
                yield from self.uses_in_code(span, is_span=True)
        prose = CODE_SPAN.sub(";", sentence)
        for command in self.command_in_prose.findall(prose):
            # The word after a command may already belong to the sentence.
            yield from (use._replace(unknown_command=None) for use in self.uses_in_code(command, is_span=False))
        yield Use(FLAG.findall(self.command_in_prose.sub(";", prose)))

    def uses_in_code(self, code: str, is_span: bool) -> Iterator[Use]:
        # A substitution is a command of its own, after which the outer command continues.
        while inner := re.search(r"[$<]\(([^()]*)\)", code):
            yield from self.uses_in_code(inner[1], is_span=False)
            code = code.replace(inner[0], "VALUE")
        for simple in re.split(r" \| |\|\||&&|; |\$\(", code):
            simple = re.sub(r"^\s*(?:(?:\$|sudo|\w+=\S*)\s+)*", "", simple)
            if found := re.match(rf"{PROGRAM} ", simple) or self.invocation.search(simple):
                yield Use(FLAG.findall(simple[:found.start()]), is_other_program=True)
                yield self.use_of([()], simple[found.end():].split())
            elif not re.match(r"[\w./]", simple):
                yield Use(FLAG.findall(simple))
            else:
                # A code span may omit the program and the groups, as in `sink update --name` or `update --name`.
                first, *words = simple.split()
                commands = [command for command in self.flags if is_span and command[-1:] == (first,) and "help" not in command]
                if commands and FLAG.search(simple):
                    yield self.use_of(sorted(commands, key=len), words)
                else:
                    yield Use(FLAG.findall(simple), is_other_program=True)

    def use_of(self, commands: list[Command], words: list[str]) -> Use:
        """Follows the subcommands among the words. Flags and their values may come between them."""
        may_be_value = False
        for word in words:
            if below := [(*command, word) for command in commands if (*command, word) in self.flags]:
                commands = below
            elif not may_be_value and re.fullmatch(r"[a-z][a-z-]*", word) and self.groups.issuperset(commands):
                return Use(FLAG.findall(" ".join(words)), commands, unknown_command=" ".join((PROGRAM, *commands[0], word)))
            may_be_value = not below
        return Use(FLAG.findall(" ".join(words)), commands)


def exists(name: str, known: set[str]) -> bool:
    """A name that ends with its separator is a prefix, as in `PEAT_VAULT_*` or `--s3-{option}`."""
    return any(other.startswith(name) for other in known) if name.endswith(("-", "_")) else name in known


def line_of(passage: Passage, name: str) -> int:
    return passage.line + passage.text.count("\n", 0, max(passage.text.find(name), 0))


def files_below(names: Iterable[str]) -> Iterator[PurePath]:
    for name in names:
        paths = [ROOT / name, *(ROOT / name).rglob("*")]
        yield from (path.relative_to(ROOT) for path in paths if path.is_file())


def read(path: PurePath) -> str:
    return (ROOT / path).read_text(encoding="utf-8", errors="replace")


def main(binary: Path) -> int:
    files = {path: read(path) for path in files_below(CHECKED) if not UNCHECKED.search(str(path))}
    problems = Checker(binary).check(files)
    for problem in problems:
        print(f"WRONG NAME: {problem}")
    if problems:
        print("Correct these names. Write another program's flag with its command, as in `helm upgrade --install`.")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
