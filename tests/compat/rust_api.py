"""Lists and compares the exported Rust API.

Each exported path is a subject, such as `struct peat_gateway_client::Client`. An item's facts are listed under its
preferred path, and its other paths refer to that one.
"""
import re
from collections.abc import Iterator

import listing
from listing import Listing
from rust_exports import UNNAMEABLE, Exports, items, key_of
from rust_syntax import Printer, tagged
from rustdoc import Json

SAME_AS = "+ same as "
EXHAUSTIVE = "+ exhaustive"
HIDDEN = "+ hidden"
# The last line of the documentation of a hidden method, or of a hidden block of them, that isn't part of the API.
INTERNAL_MARK = "Internal: not part of the API."
# The subject for implementations on types from outside the workspace.
OTHER_IMPLS = "impls elsewhere"
AUTO_TRAITS = {"Send", "Sync", "Unpin"}
# Derives implement these, but stable code can't name them.
UNSTABLE_TRAITS = {"StructuralPartialEq", "TrivialClone"}
PATH = re.compile(r"\w+(?:::\w+)+")
MEMBER = re.compile(r"\+ (?:(?:\w+ )*fn|const) (\w+)[(<:]")


def describe(crates: list[Json]) -> Listing:
    exports = Exports(crates)
    found: Listing = {OTHER_IMPLS: []}
    for key, paths in exports.paths.items():
        name = exports.name(key)
        # Only types and traits have an identity. A wrapper can replace the re-export of a function.
        has_identity = key.kind in ("struct", "enum", "union", "trait")
        for path in paths:
            if key not in exports.definitions or has_identity and path != name:
                found[f"{key.kind} {path}"] = [SAME_AS + name]
            else:
                crate, item = exports.definitions[key]
                found[f"{key.kind} {path}"] = list(item_facts(Printer(exports, crate), name, item))
    for crate in crates:
        found[f"crate {key_of(crate, crate['root']).path[0]}"] = [f"+ feature {name}" for name in crate["features"]]
        for item in crate["index"].values():
            impl = item["inner"].get("impl")
            if not impl:
                continue
            if not impl["trait"] and is_internal(item):
                continue
            subject = OTHER_IMPLS
            if path := impl["for"].get("resolved_path"):
                key = key_of(crate, path["id"])
                subject = f"{key.kind} {exports.name(key)}"
            facts = impl_facts(Printer(exports, crate), impl)
            found.get(subject, found[OTHER_IMPLS]).extend(facts)
    return {subject: sorted(set(facts)) for subject, facts in found.items()}


def is_hidden(item: Json) -> bool:
    return {"other": "#[doc(hidden)]"} in item["attrs"]


def is_internal(item: Json) -> bool:
    last_line = (item["docs"] or "").rpartition("\n")[2]
    return is_hidden(item) and last_line.strip() == INTERNAL_MARK


def item_facts(printer: Printer, name: str, item: Json) -> Iterator[str]:
    kind, inner = tagged(item["inner"])
    if kind in ("struct", "enum", "trait", "type_alias"):
        printer = printer.within(inner["generics"])
        if parameters := printer.parameters(inner["generics"]):
            yield f"= generics {parameters}{printer.where(inner['generics'])}"
    if is_hidden(item):
        yield HIDDEN
    match kind:
        case "struct":
            yield from field_facts(printer.with_self(name), item)
        case "enum":
            yield from enum_facts(printer.with_self(name), item)
        case "trait":
            yield from trait_facts(printer, inner)
        case "function":
            yield from (f"+ {text}" for text in declarations(printer, item | {"name": ""}))
        case "constant" | "static" | "type_alias":
            yield f"+ type {printer.type(inner['type'])}"


def field_facts(printer: Printer, item: Json) -> Iterator[str]:
    """Describes a struct or a variant. If it is exhaustive, other crates can construct and destructure it."""
    shape, content = tagged(tagged(item["inner"])[1]["kind"])
    if isinstance(content, dict):
        ids, has_private = content["fields"], content["has_stripped_fields"]
    else:
        ids, has_private = content or [], None in (content or [])
    is_exhaustive = not has_private and "non_exhaustive" not in item["attrs"]
    if is_exhaustive:
        yield EXHAUSTIVE
        if not isinstance(content, dict):
            yield f"+ {'tuple' if shape == 'tuple' else 'unit'} constructor"
    for one in items(printer.crate, ids):
        yield f"{'=' if is_exhaustive else '+'} field {one['name']}: {printer.type(one['inner']['struct_field'])}"


def enum_facts(printer: Printer, item: Json) -> Iterator[str]:
    is_exhaustive = "non_exhaustive" not in item["attrs"]
    if is_exhaustive:
        yield EXHAUSTIVE
    variants = items(printer.crate, item["inner"]["enum"]["variants"])
    can_be_cast = is_exhaustive and all(one["inner"]["variant"]["kind"] == "plain" for one in variants)
    number = -1
    for variant in variants:
        name, explicit = variant["name"], variant["inner"]["variant"]["discriminant"]
        number = int(explicit["value"]) if explicit else number + 1
        yield f"{'=' if is_exhaustive else '+'} variant {name}"
        if can_be_cast:
            yield f"+ {name} as integer: {number}"
        yield from (f"{fact[0]} {name}'s {fact[2:]}" for fact in field_facts(printer, variant))


def trait_facts(printer: Printer, trait: Json) -> Iterator[str]:
    yield from (f"= supertrait {printer.type(bound)}" for bound in trait["bounds"])
    if trait["is_dyn_compatible"]:
        yield "+ dyn compatible"
    if trait["is_unsafe"]:
        yield "= unsafe"
    for member in items(printer.crate, trait["items"]):
        kind, inner = tagged(member["inner"])
        if not is_internal(member):
            yield from (f"+ {text}" for text in declarations(printer, member))
        if not inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]:
            yield f"- required item {member['name']}"


def impl_facts(printer: Printer, impl: Json) -> Iterator[str]:
    printer = printer.within(impl["generics"])
    owner, where = printer.type(impl["for"]), printer.where(impl["generics"])
    printer, members = printer.with_self(owner), items(printer.crate, impl["items"])
    if not impl["trait"]:
        context = f" in {owner}{where}" if "<" in owner else ""
        offered = (member for member in members if not is_internal(member))
        yield from (f"+ {text}{context}" for member in offered for text in declarations(printer, member))
        return
    name = key_of(printer.crate, impl["trait"]["id"]).path[-1]
    if impl["is_negative"] or name in UNSTABLE_TRAITS or impl["is_synthetic"] and name not in AUTO_TRAITS:
        return
    header = f"impl {printer.path(impl['trait'])} for {owner}{where}"
    if UNNAMEABLE not in header:
        yield f"+ {header}"
        types = (member for member in members if "assoc_type" in member["inner"])
        yield from (f"+ {text} in {header}" for member in types for text in declarations(printer, member))


def declarations(printer: Printer, member: Json) -> Iterator[str]:
    name, (kind, inner) = member["name"], tagged(member["inner"])
    match kind:
        case "function":
            yield printer.function(name, inner)
            if inner["header"]["is_const"]:
                yield f"const fn {name}".strip()
        case "assoc_const":
            yield f"const {name}: {printer.type(inner['type'])}"
        case "assoc_type":
            yield f"type {name}" + (f" = {printer.type(inner['type'])}" if inner["type"] else f": {printer.bounds(inner['bounds'])}")


def breaks(released: Listing, current: Listing, changelog: str) -> Iterator[str]:
    # Both sides use the current preferred paths, so that moving or renaming a type changes no signature.
    preferred = {subject.split()[1]: target for subject, facts in current.items() if (target := same_as(facts))}

    def renamed(text: str) -> str:
        return PATH.sub(lambda path: preferred.get(path[0], path[0]), text)

    extensions = [(renamed(enum), variant) for enum, variant in re.findall(r"Extension variant: `([\w:]+)::(\w+)`", changelog)]
    for subject, facts in released.items():
        if subject not in current:
            yield f"{subject}: removed"
            continue
        old, path = list(map(renamed, facts)), renamed(subject).split()[1]
        new = [SAME_AS + path] if same_as(old) else current.get(renamed(subject), [])
        old, new = allow_visibility_changes(old, new)
        if subject.startswith("enum "):
            listed = {variant for enum, variant in extensions if enum == path}
            old, new = allow_new_variants(old, new, listed, current)
        yield from listing.breaks({subject: old}, {subject: new})

    for subject in sorted(current.keys() - map(renamed, released)):
        facts = current[subject]
        if EXHAUSTIVE in facts and any(fact.startswith(("= field ", "= variant ")) for fact in facts):
            yield f"{subject}: is new, so it must be private or #[non_exhaustive]"


def new_paths(released: Listing, current: Listing, growing_crates: set[str]) -> Iterator[str]:
    """Rejects new items, methods and associated constants outside the crates that may grow."""
    def members(side: Listing, subject: str) -> set[str]:
        target = same_as(side[subject])
        facts = side.get(f"{subject.split()[0]} {target}", []) if target else side[subject]
        return {member[1] for fact in facts if (member := MEMBER.match(fact))}

    for subject, facts in current.items():
        crate, _, rest = subject.split()[1].partition("::")
        if not rest or crate in growing_crates:
            continue
        if subject not in released:
            yield f"{subject}: is new, so it must be private or in an `internal` module"
        elif not same_as(facts):
            for name in sorted(members(current, subject) - members(released, subject)):
                yield f"{subject}::{name}: is new, so it must be private, or hidden and documented as `{INTERNAL_MARK}`"


def same_as(facts: list[str]) -> str | None:
    return next((fact.removeprefix(SAME_AS) for fact in facts if fact.startswith(SAME_AS)), None)


def allow_visibility_changes(old: list[str], new: list[str]) -> tuple[list[str], list[str]]:
    """Lets an item become hidden or visible, a type become exhaustive, and an unnameable type be exported."""
    if HIDDEN in new:
        # rustdoc doesn't compute the auto traits of a hidden type.
        old = [fact for fact in old if not any(fact.startswith(f"+ impl std::marker::{name} ") for name in AUTO_TRAITS)]
    if EXHAUSTIVE not in old:
        new = [re.sub(r"^=(?= field | variant )", "+", fact) for fact in new]

    def current_form(fact: str) -> str:
        return next(filter(re.compile(re.escape(fact).replace(UNNAMEABLE, PATH.pattern)).fullmatch, new), fact)
    return [current_form(fact) if UNNAMEABLE in fact else fact for fact in old if fact != HIDDEN], new


def allow_new_variants(old: list[str], new: list[str], listed: set[str], current: Listing) -> tuple[list[str], list[str]]:
    """Drops the facts about the fields of new variants, and about an enum's only extension variant."""
    for name in [fact.split()[2] for fact in new if fact[2:].startswith("variant ") and fact not in old]:
        fields = [fact for fact in new if fact[2:].startswith(f"{name}'s field ")]
        held = len(fields) == 1 and re.fullmatch(r".*: (?:std::boxed::Box<)?([\w:]+)>?", fields[0])
        new = [fact for fact in new if fact not in fields]
        if listed == {name} and held and (held[1] == UNNAMEABLE or EXHAUSTIVE not in current.get(f"enum {held[1]}", [EXHAUSTIVE])):
            new = [fact for fact in new if fact != f"= variant {name}"]
            # An enum with fields can't be cast.
            old = [fact for fact in old if " as integer: " not in fact]
    return old, new
