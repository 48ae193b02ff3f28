//! Imports point one way, and `internal` modules only re-export.

use std::collections::BTreeMap;
use std::path::Path;

use petgraph::algo::tarjan_scc;
use petgraph::graphmap::DiGraphMap;
use syn::Item;
use syn::spanned::Spanned;

use crate::module_graph::{Crate, crates};
use crate::sources::{self, Source};

/// The name of the modules through which crates share what isn't part of the API.
const INTERNAL: &str = "internal";

/// Describes each group of files that import from each other, with the names that tie it together.
fn cycles(sources: &[Source]) -> Vec<String> {
    let mut cycles = Vec::new();
    for one in crates(sources) {
        let mut edges: BTreeMap<(&Path, &Path), Vec<String>> = BTreeMap::new();
        for import in one.imports() {
            edges.entry((import.from, import.to)).or_default().push(import.name);
        }
        let graph = DiGraphMap::<_, ()>::from_edges(edges.keys().copied());
        for files in tarjan_scc(&graph).iter().filter(|files| files.len() > 1) {
            let mut text = format!("{} files import from each other:\n", files.len());
            for ((from, to), names) in &edges {
                if files.contains(from) && files.contains(to) {
                    text += &format!("  {} -> {}: {names:?}\n", from.display(), to.display());
                }
            }
            cycles.push(text);
        }
    }
    cycles
}

/// Returns the lines on which an `internal` module defines something.
fn internal_definitions(items: &[Item], is_internal: bool) -> Vec<usize> {
    let mut lines = Vec::new();
    for item in items {
        match item {
            Item::Use(_) => {}
            Item::Mod(syn::ItemMod { ident, content: Some((_, items)), .. }) => {
                lines.extend(internal_definitions(items, is_internal || ident == INTERNAL));
            }
            _ if is_internal => lines.push(item.span().start().line),
            _ => {}
        }
    }
    lines
}

/// Describes each definition in an `internal` module, and each import from one within its own crate.
fn misuses_of_internal(sources: &[Source]) -> Vec<String> {
    let is_internal = |path: &Path| path.with_extension("").iter().any(|name| name == INTERNAL);
    let mut misuses = Vec::new();
    for Source { path, syntax } in sources {
        for line in internal_definitions(&syntax.items, is_internal(path)) {
            misuses.push(format!(
                "{}:{line}: define this elsewhere, and re-export it",
                path.display()
            ));
        }
    }
    for import in crates(sources).iter().flat_map(Crate::imports) {
        if is_internal(import.to) {
            let file = import.from.display();
            misuses.push(format!("{file}: import `{}` from where it is defined", import.name));
        }
    }
    misuses
}

#[test]
fn no_module_imports_from_one_that_imports_it() {
    let cycles = cycles(&sources::all());
    assert!(cycles.is_empty(), "\n{}", cycles.join("\n"));
}

#[test]
fn internal_modules_only_reexport_for_other_crates() {
    let misuses = misuses_of_internal(&sources::all());
    assert!(misuses.is_empty(), "\n{}", misuses.join("\n"));
}

fn example(files: &[(&str, &str)]) -> Vec<Source> {
    files.iter().map(|(name, code)| Source::parse(format!("src/{name}.rs"), code)).collect()
}

#[test]
fn cycles_are_found_through_paths_aliases_and_reexports() {
    for (b, count) in [
        ("use crate::a::A;", 1),
        ("use super::a::*;", 1),
        ("use crate::A;", 1),
        ("use crate::a as first; fn f() { assert!(first::g()); }", 1),
        ("use crate::c::C;", 1),
        ("use crate::Root;", 0),
        ("#[doc(hidden)] pub use crate::a::A;", 0),
        ("mod tests { use crate::a::A; }", 0),
    ] {
        let sources = example(&[
            ("lib", "pub use a::A; struct Root(b::B);"),
            ("a", "use crate::b::B;"),
            ("b", b),
            ("c", "struct C(crate::a::A);"),
        ]);
        assert_eq!(cycles(&sources).len(), count, "{b}");
    }
}

#[test]
fn cycles_are_found_in_a_program_without_a_library() {
    let sources = example(&[("main", ""), ("a", "use crate::b::B;"), ("b", "use crate::a::A;")]);
    assert_eq!(cycles(&sources).len(), 1);
}

#[test]
fn definitions_in_internal_and_imports_from_it_are_found() {
    for (name, code, count) in [
        ("a/internal", "pub fn f() {}", 1),
        ("a", "pub mod internal { pub mod b { pub const C: u8 = 1; } }", 1),
        ("a", "use crate::internal::B;", 1),
        ("a", "use other::internal::B;", 0),
    ] {
        let sources = example(&[("lib", ""), ("internal", "pub use crate::b::B;"), (name, code)]);
        assert_eq!(misuses_of_internal(&sources).len(), count, "{code}");
    }
}
