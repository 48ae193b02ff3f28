//! Works out which of a crate's files import from which.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use syn::visit::{self, Visit};
use syn::{Item, UseTree};

use crate::sources::{Source, visit_macro_arguments};

/// The segments of a path. A module's path starts at its crate's root, and omits `crate`.
type Segments = Vec<String>;

/// Maximum number of re-exports that are followed, which ends loops such as `use time::time`.
const REEXPORTS_MAX: usize = 8;

/// A reference from one file to an item or module in another.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Import<'a> {
    pub(crate) from: &'a Path,
    pub(crate) to: &'a Path,
    /// The last segment of the path that was used.
    pub(crate) name: String,
}

struct Module<'a> {
    file: &'a Path,
    /// The names that `use` declares, with their paths.
    aliases: BTreeMap<String, Segments>,
    /// Every path in the module, in `use` declarations or elsewhere.
    paths: BTreeSet<Segments>,
}

/// The modules of one crate, without those named `tests`.
pub(crate) struct Crate<'a> {
    modules: BTreeMap<Segments, Module<'a>>,
}

/// Returns the workspace's crates, except those of integration tests.
pub(crate) fn crates(sources: &[Source]) -> Vec<Crate<'_>> {
    let has_library_beside =
        |path: &Path| sources.iter().any(|source| source.path == path.with_file_name("lib.rs"));
    let is_root = |path: &&Path| {
        path.ends_with("lib.rs") || (path.ends_with("main.rs") && !has_library_beside(path))
    };
    let is_test = |path: &Path| path.iter().any(|name| name == "tests");
    let roots = sources.iter().map(|source| source.path.as_path()).filter(is_root);
    roots.filter(|root| !is_test(root)).map(|root| Crate::with_root(root, sources)).collect()
}

impl<'a> Crate<'a> {
    fn with_root(root: &Path, sources: &'a [Source]) -> Self {
        let folder = root.parent().expect("a file is in a folder");
        let mut this = Self { modules: BTreeMap::new() };
        for source in sources {
            let Ok(relative) = source.path.strip_prefix(folder) else { continue };
            let stem = relative.with_extension("");
            let names = stem.iter().map(|name| name.to_string_lossy().into_owned());
            let path = if source.path == root {
                Vec::new()
            } else {
                names.filter(|name| name != "mod").collect()
            };
            this.add(path, &source.path, &source.syntax.items);
        }
        this
    }

    fn add(&mut self, path: Segments, file: &'a Path, items: &[Item]) {
        if path.iter().any(|name| name == "tests") {
            return;
        }
        let mut module = Module { file, aliases: BTreeMap::new(), paths: BTreeSet::new() };
        for item in items {
            if let Item::Mod(inline) = item
                && let Some((_, items)) = &inline.content
            {
                let mut child = path.clone();
                child.push(inline.ident.to_string());
                self.add(child, file, items);
            } else {
                module.visit_item(item);
            }
        }
        self.modules.insert(path, module);
    }

    /// Returns the imports between files, except those from a module's ancestors.
    pub(crate) fn imports(&self) -> BTreeSet<Import<'a>> {
        let mut imports = BTreeSet::new();
        for (path, module) in &self.modules {
            for used in &module.paths {
                let mut sources = Vec::new();
                self.resolve(path, used, REEXPORTS_MAX, &mut sources);
                for source in sources.iter().filter(|source| !path.starts_with(source)) {
                    let to = self.modules[source].file;
                    if to != module.file {
                        let name = used.last().cloned().unwrap_or_default();
                        imports.insert(Import { from: module.file, to, name });
                    }
                }
            }
        }
        imports
    }

    /// Follows a path from the module `start`, and returns the module that it names, if it names one.
    ///
    /// Adds the module that provides the item to `sources`. For a re-export, it also adds the module that defines it.
    fn resolve(
        &self,
        start: &Segments,
        path: &[String],
        reexports_left: usize,
        sources: &mut Vec<Segments>,
    ) -> Option<Segments> {
        let mut current = start.clone();
        for name in path {
            match name.as_str() {
                "crate" => current.clear(),
                "super" => _ = current.pop(),
                "self" => {}
                _ => current = self.enter(&current, name, reexports_left, sources)?,
            }
        }
        Some(current)
    }

    /// Looks up one name in a module, and returns the module that it names, if it names one.
    fn enter(
        &self,
        parent: &Segments,
        name: &str,
        reexports_left: usize,
        sources: &mut Vec<Segments>,
    ) -> Option<Segments> {
        let mut child = parent.clone();
        child.push(name.to_owned());
        if self.modules.contains_key(&child) {
            return Some(child);
        }
        let alias = self.modules.get(parent)?.aliases.get(name);
        let module = match (alias, reexports_left.checked_sub(1)) {
            (Some(original), Some(left)) => self.resolve(parent, original, left, sources),
            _ => None,
        };
        if module.is_none() {
            sources.push(parent.clone());
        }
        module
    }
}

impl Module<'_> {
    fn add_use(&mut self, mut path: Segments, tree: &UseTree) {
        let alias = match tree {
            UseTree::Path(step) => {
                path.push(step.ident.to_string());
                return self.add_use(path, &step.tree);
            }
            UseTree::Group(group) => {
                return group.items.iter().for_each(|item| self.add_use(path.clone(), item));
            }
            UseTree::Glob(_) => {
                path.push("*".to_owned());
                None
            }
            UseTree::Name(leaf) if leaf.ident == "self" => path.last().cloned(),
            UseTree::Name(leaf) => {
                path.push(leaf.ident.to_string());
                Some(leaf.ident.to_string())
            }
            UseTree::Rename(leaf) => {
                path.push(leaf.ident.to_string());
                Some(leaf.rename.to_string())
            }
        };
        if let Some(alias) = alias {
            self.aliases.insert(alias, path.clone());
        }
        self.paths.insert(path);
    }
}

impl<'ast> Visit<'ast> for Module<'_> {
    fn visit_macro(&mut self, call: &'ast syn::Macro) {
        visit_macro_arguments(self, call.tokens.clone());
    }

    fn visit_item_use(&mut self, declaration: &'ast syn::ItemUse) {
        self.add_use(Vec::new(), &declaration.tree);
    }

    // `pub(in path)` imports nothing.
    fn visit_visibility(&mut self, _: &'ast syn::Visibility) {}

    fn visit_path(&mut self, path: &'ast syn::Path) {
        self.paths.insert(path.segments.iter().map(|segment| segment.ident.to_string()).collect());
        visit::visit_path(self, path);
    }
}
