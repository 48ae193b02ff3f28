"""Reads the breaks that the changelog announces for the next release."""
import re

MARKER = re.compile(r"<!-- gate: (.+?) -->")


def listed_breaks(changelog: str) -> set[str]:
    """Returns the gate's messages that the first section quotes in an entry with an upgrade step."""
    section = re.split(r"^## ", changelog, flags=re.M)[1]
    entries = re.findall(r"^- .*(?:\n  .*)*", section, re.M)
    with_steps = [entry for entry in entries if re.search(r"\*\*Upgrade:\*\*\s+\S", MARKER.sub("", entry))]
    return {message for entry in with_steps for message in MARKER.findall(entry)}
