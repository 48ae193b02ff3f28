"""Prints rustdoc's types and signatures, so that equivalent declarations have the same text."""
from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from rust_exports import Exports, key_of
from rustdoc import Json


def tagged(value: Json) -> tuple[str, Json]:
    """Returns the variant and the content of one of rustdoc's enums."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(arguments: Iterable[str]) -> str:
    text = ", ".join(arguments)
    return text and f"<{text}>"


def declared(generics: Json) -> list[Json]:
    """Returns the generic parameters, except those that stand for an `impl Trait` argument."""
    return [one for one in generics["params"] if not one["kind"].get("type", {}).get("is_synthetic")]


@dataclass(frozen=True)
class Printer:
    exports: Exports
    crate: Json
    # The replacements for `Self` and the generic parameters in scope.
    scope: dict[str, str] = field(default_factory=dict)

    def within(self, generics: Json) -> "Printer":
        """Numbers the generic parameters, because callers don't depend on their names."""
        first = len(self.scope.keys() - {"Self"})
        names = {one["name"]: f"'l{number}" if "lifetime" in one["kind"] else f"T{number}"
                 for number, one in enumerate(declared(generics), first)}
        return replace(self, scope=self.scope | names)

    def with_self(self, name: str) -> "Printer":
        return replace(self, scope=self.scope | {"Self": name})

    def parameter(self, name: str) -> str:
        return self.scope.get(name, name)

    def type(self, value: Json) -> str:
        kind, inner = tagged(value)
        match kind:
            case "primitive" | "generic" | "lifetime" | "outlives" | "param":
                return self.parameter(inner)
            case "type":
                return self.type(inner)
            case "const" | "constant":
                return self.parameter(inner["expr"])
            case "resolved_path":
                return self.path(inner)
            case "tuple":
                return f"({', '.join(map(self.type, inner))})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {self.parameter(inner['len'])}]"
            case "borrowed_ref":
                lifetime = f"{self.parameter(inner['lifetime'])} " if inner["lifetime"] else ""
                return f"&{lifetime}{'mut ' * inner['is_mutable']}{self.type(inner['type'])}"
            case "raw_pointer":
                return f"*{'mut' if inner['is_mutable'] else 'const'} {self.type(inner['type'])}"
            case "function_pointer":
                return self.function("", inner)
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                lifetime = [self.parameter(inner["lifetime"])] if inner["lifetime"] else []
                return "dyn " + " + ".join(sorted(self.path(one["trait"]) for one in inner["traits"]) + lifetime)
            case "qualified_path":
                return f"<{self.type(inner['self_type'])}>::{inner['name']}{self.arguments(inner['args'])}"
            case "trait_bound":
                return "?" * (inner["modifier"] == "maybe") + self.path(inner["trait"])
            case "use":
                return f"use<{', '.join(map(self.type, inner))}>"
        raise ValueError(f"can't print rustdoc's `{kind}`: add a case for {value}")

    def bounds(self, bounds: list[Json]) -> str:
        return " + ".join(sorted(map(self.type, bounds)))

    def path(self, path: Json) -> str:
        key = key_of(self.crate, path["id"])
        if key.kind != "type_alias" or key not in self.exports.definitions:
            return self.exports.name(key) + self.arguments(path["args"])
        crate, item = self.exports.definitions[key]
        alias, printer = item["inner"]["type_alias"], Printer(self.exports, crate)
        given = map(self.type, path["args"]["angle_bracketed"]["args"] if path["args"] else [])
        for one in alias["generics"]["params"]:
            printer.scope[one["name"]] = next(given, None) or printer.type(one["kind"]["type"]["default"])
        return printer.type(alias["type"])

    def arguments(self, arguments: Json) -> str:
        if not arguments:
            return ""
        kind, inner = tagged(arguments)
        if kind == "parenthesized":
            return self.type({"tuple": inner["inputs"]}) + self.output(inner["output"])
        return angled([*map(self.type, inner["args"]), *map(self.constraint, inner["constraints"])])

    def constraint(self, constraint: Json) -> str:
        kind, inner = tagged(constraint["binding"])
        return constraint["name"] + (f" = {self.type(inner)}" if kind == "equality" else f": {self.bounds(inner)}")

    def output(self, output: Json) -> str:
        return f" -> {self.type(output)}" if output else ""

    def parameters(self, generics: Json) -> str:
        def text(one: Json) -> str:
            default = one["kind"].get("type", {}).get("default")
            return self.parameter(one["name"]) + (f" = {self.type(default)}" if default else "")
        return angled(map(text, declared(generics)))

    def where(self, generics: Json) -> str:
        """Prints all bounds as a `where` clause, including those in the parameter list."""
        subjects = [(self.parameter(one["name"]), tagged(one["kind"])[1]) for one in declared(generics)]
        for _, one in map(tagged, generics["where_predicates"]):
            subjects.append((self.type(one["type"]) if "type" in one else self.parameter(one["lifetime"]), one))
        clauses = {f"{subject}: {bound}" for subject, one in subjects
                   for bound in [*map(self.type, one.get("bounds", [])), *map(self.parameter, one.get("outlives", []))]}
        return f" where {', '.join(sorted(clauses))}" if clauses else ""

    def function(self, name: str, function: Json) -> str:
        generics = function.get("generics", {"params": [], "where_predicates": []})
        printer, header, signature = self.within(generics), function["header"], function["sig"]
        inputs = ", ".join("self: " * (argument == "self") + printer.type(type) for argument, type in signature["inputs"])
        output = printer.output(signature["output"])
        if header["is_async"]:
            output = f" -> impl std::future::Future<Output = {output.removeprefix(' -> ') or '()'}>"
        return f"{'unsafe ' * header['is_unsafe']}fn {name}{printer.parameters(generics)}({inputs}){output}{printer.where(generics)}"
