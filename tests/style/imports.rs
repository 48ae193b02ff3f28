//! Imports point one way.

use std::collections::BTreeMap;
use std::path::Path;

use petgraph::algo::tarjan_scc;
use petgraph::graphmap::DiGraphMap;

use crate::module_graph::crates;
use crate::sources::{self, Source};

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

#[test]
fn no_module_imports_from_one_that_imports_it() {
    let cycles = cycles(&sources::all());
    assert!(cycles.is_empty(), "\n{}", cycles.join("\n"));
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
