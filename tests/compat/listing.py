"""Describes an interface as subjects, such as a struct or a flag, and facts about them.

A fact's first character determines which changes are compatible:

    +  a guarantee, such as a method: it can be added, but not removed
    -  a requirement, such as a required flag: it can be removed, but not added
    =  both, such as a variant of an exhaustive enum
"""
from collections.abc import Iterator

Listing = dict[str, list[str]]


def breaks(released: Listing, current: Listing) -> Iterator[str]:
    for subject, facts in released.items():
        if subject not in current:
            # The removal of a command covers its options and subcommands.
            parent = subject.rpartition(" ")[0]
            if parent in current or parent not in released:
                yield f"{subject}: removed"
            continue
        old, new = set(facts), set(current[subject])
        yield from (f"{subject}: lost `{fact[2:]}`" for fact in sorted(old - new) if fact[0] in "+=")
        yield from (f"{subject}: gained `{fact[2:]}`" for fact in sorted(new - old) if fact[0] in "-=")
