//! Finds and parses the workspace's Rust files.

use std::path::{Path, PathBuf};

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use syn::parse::Parser;
use syn::punctuated::Punctuated;
use syn::visit::Visit;
use syn::{Block, Expr, Token};
use walkdir::{DirEntry, WalkDir};

/// Folders with generated or third-party code.
const FOREIGN_FOLDERS: [&str; 4] = [".git", "gen", "node_modules", "target"];

/// A parsed Rust file.
pub(crate) struct Source {
    /// Relative to the repository's root.
    pub(crate) path: PathBuf,
    pub(crate) syntax: syn::File,
}

impl Source {
    pub(crate) fn parse(path: impl Into<PathBuf>, text: &str) -> Self {
        let path = path.into();
        match syn::parse_file(text) {
            Ok(syntax) => Self { path, syntax },
            Err(error) => panic!("{}:{}: {error}", path.display(), error.span().start().line),
        }
    }
}

/// Returns every handwritten Rust file, including tests, ordered by path.
pub(crate) fn all() -> Vec<Source> {
    in_folder("")
}

/// Like [`all`], for one folder of the repository.
pub(crate) fn in_folder(folder: &str) -> Vec<Source> {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("Cargo runs the test");
    let root = Path::new(&package).join("../..");
    let is_ours = |entry: &DirEntry| FOREIGN_FOLDERS.iter().all(|name| entry.file_name() != *name);
    let mut sources = Vec::new();
    for entry in
        WalkDir::new(root.join(folder)).sort_by_file_name().into_iter().filter_entry(is_ours)
    {
        let path = entry.expect("a readable folder").into_path();
        if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).expect("a readable file");
            let relative = path.strip_prefix(&root).expect("a path under the root");
            sources.push(Source::parse(relative, &text));
        }
    }
    assert!(!sources.is_empty(), "found no Rust files under {}", root.join(folder).display());
    sources
}

/// Visits the code among a macro's arguments, which `syn` leaves unparsed.
pub(crate) fn visit_macro_arguments(visitor: &mut impl for<'a> Visit<'a>, tokens: TokenStream) {
    if let Ok(list) = Punctuated::<Expr, Token![,]>::parse_terminated.parse2(tokens.clone()) {
        list.iter().for_each(|expression| visitor.visit_expr(expression));
        return;
    }
    if let Ok(statements) = Block::parse_within.parse2(tokens.clone()) {
        statements.iter().for_each(|statement| visitor.visit_stmt(statement));
        return;
    }
    // Macros such as `select!` and `proptest!` have their own syntax, with ordinary blocks inside.
    for token in tokens {
        let TokenTree::Group(group) = &token else { continue };
        if group.delimiter() == Delimiter::Brace
            && let Ok(block) = syn::parse2::<Block>(token.clone().into())
        {
            visitor.visit_block(&block);
        } else {
            visit_macro_arguments(visitor, group.stream());
        }
    }
}
