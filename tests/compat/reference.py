"""Reads the tables of docs/reference. Other tests keep these pages equal to the code."""
import re
from collections.abc import Iterator

from listing import Listing


def rows(page: str) -> Iterator[list[str]]:
    return (line[2:].split(" | ") for line in page.splitlines() if line.startswith("| `"))


def names(cell: str) -> list[str]:
    return re.findall(r"`([^`]+)`", cell)


def metrics(page: str) -> Listing:
    # A new label splits a series, which breaks queries that join or compare it.
    return {name.strip("`"): [f"+ type {kind}", *(f"= label {label}" for label in names(labels))] for name, kind, labels, *_ in rows(page)}


def error_codes(page: str) -> Listing:
    found: Listing = {}
    for codes, statuses, *_ in (row for row in rows(page) if len(row) > 2):
        for code in names(codes):
            found.setdefault(code, []).extend(f"+ status {status}" for status in re.findall(r"\b\d{3}\b", statuses))
    return found


def settings(page: str) -> Iterator[str]:
    """Yields each setting's key and environment variable."""
    for section, text in re.findall(r"^## `\[(\w+)\]`\n(.*?)(?=^## |\Z)", page, re.M | re.S):
        for key, variable, *_ in rows(text):
            key, variable = f"{section}.{key.strip('`')}", variable.strip("`")
            # The binary recognizes the last two only for secrets.
            yield from (key, variable, f"{key}_file", f"{variable}_FILE")
