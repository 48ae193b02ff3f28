"""Extracts the text that a user can read from each kind of file."""
import re
from collections.abc import Iterator
from pathlib import PurePath
from typing import NamedTuple


class Passage(NamedTuple):
    line: int
    text: str
    # Whether the text is a command line. Otherwise it is prose, which may have code spans.
    is_shell: bool = False


RUST_TOKEN = re.compile(r"""
    ///(?P<help>.*(?:\n[ ]*///.*)*) | //.* | /\*(?s:.*?)\*/ | '(?:\\.|[^\\'])'
  | \b[bc]?r(?P<hashes>\#*)"(?P<raw>(?s:.*?))"(?P=hashes) | "(?P<string>(?s:\\.|[^\\"])*)"
""", re.X)
# rustfmt ends an item at the indentation at which it starts.
RUST_TEST_ITEM = re.compile(r"^( *)#\[cfg\((?:all\()?test\b.*\n(?:\1#.*\n)*(?:.*[;,]$|(?s:.*?)^\1[})\]][;,]?$)", re.M)
CLAP_DERIVE = re.compile(r"#\[derive\([^)]*\b(?:Args|Parser|Subcommand)\b")
UI_NON_TEXT = re.compile(r"<style\b.*?</style>|<!--.*?-->|(?:var\(|style:|Property\(')--[\w-]+", re.S)
HTML_COMMENT = re.compile(r"<!--.*?-->", re.S)
TEMPLATE_COMMENT = re.compile(r"\{\{-? ?/\*.*?\*/ ?-?}}", re.S)


def has_name(text: str) -> bool:
    return "--" in text or "PEAT_" in text or "peat-gateway " in text


def of_file(path: PurePath, text: str) -> Iterator[Passage]:
    match path.suffix:
        case ".rs":
            found = of_rust(text)
        case ".md":
            found = of_markdown(text)
        case ".svelte" | ".ts" | ".html":
            found = of_lines(re.sub(r"</?code>", "`", blank(UI_NON_TEXT, text)))
        case _ if text.startswith("#!"):
            found = of_script(text)
        case _:
            found = of_lines(blank(TEMPLATE_COMMENT, text))
    return (passage for passage in found if has_name(passage.text))


def of_rust(source: str) -> Iterator[Passage]:
    """Yields the string literals outside tests, and the doc comments of files in which clap turns them into help."""
    source = blank(RUST_TEST_ITEM, source)
    has_help = CLAP_DERIVE.search(source)
    starts_programs = ".arg(" in source or ".args(" in source
    for token in RUST_TOKEN.finditer(source):
        text = token["raw"] or token["string"] or (token["help"] if has_help else None)
        if not text or not has_name(text):
            continue
        is_argument = starts_programs and text.startswith("--") and " " not in text
        if not is_argument:
            line = source.count("\n", 0, token.start()) + 1
            text = re.sub(r"\\\n\s*", "", text)
            text = re.sub(r"\n *///", "\n", text)
            # The escape for a line break becomes the end of a clause, so that it doesn't count as a line of the source.
            yield Passage(line, text.replace("\\\\\\n", " ").replace("\\n", "; ").replace('\\"', '"'))


def of_markdown(page: str) -> Iterator[Passage]:
    # A page's hidden steps are tests, and may use wrong names on purpose.
    page = blank(HTML_COMMENT, page)
    for part in re.finditer(r"^ *```(\w*).*\n((?s:.*?))^ *```$|^\|.*|(?:^(?! *```|\|).+\n?)+", page, re.M):
        line = page.count("\n", 0, part.start()) + 1
        language, block = part.groups()
        if block is None:
            yield Passage(line, part[0])
        elif language == "console":
            for passage in of_lines(re.sub(r"^> ", "  ", block, flags=re.M), first_line=line + 1):
                yield passage._replace(is_shell=passage.text.lstrip().startswith("$ "))
        else:
            yield from of_lines(block, first_line=line + 1, is_shell=language in ("sh", "bash"))


def of_script(script: str) -> Iterator[Passage]:
    """Yields the commands, and as prose their quoted arguments, which may be messages."""
    for passage in of_lines(script, is_shell=True):
        command = passage.text
        for quoted in re.findall(r'"[^"]*"', command):
            if " " in quoted and "$(" not in quoted:
                yield Passage(passage.line, quoted.strip('"'))
                command = command.replace(quoted, "TEXT")
        yield passage._replace(text=command)


def of_lines(text: str, first_line: int = 1, is_shell: bool = False) -> Iterator[Passage]:
    """Yields each line together with its continuation lines."""
    line = first_line
    for joined in re.split(r"(?<!\\)\n", text):
        is_comment = joined.lstrip().startswith("#")
        yield Passage(line, joined.replace("\\\n", " "), is_shell and not is_comment)
        line += joined.count("\n") + 1


def blank(pattern: re.Pattern[str], text: str) -> str:
    """Removes the matches, but keeps the line numbers."""
    return pattern.sub(lambda found: "\n" * found[0].count("\n"), text)
