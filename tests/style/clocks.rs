//! Sans-IO code gets the time from its caller. Clippy can forbid a function only in a whole crate.

use syn::visit::{self, Visit};

use crate::sources::{self, Source, visit_macro_arguments};

const SANS_IO_FOLDERS: [&str; 2] = ["src/observer/src/device", "src/observer/src/observation"];
/// The functions and methods that read a clock.
const CLOCK_READERS: [&str; 4] = ["now", "elapsed", "unix_ms", "retention_time"];

#[derive(Default)]
struct Checker {
    lines: Vec<usize>,
}

impl Checker {
    fn check(&mut self, name: &syn::Ident) {
        if CLOCK_READERS.iter().any(|reader| name == reader) {
            self.lines.push(name.span().start().line);
        }
    }
}

impl<'a> Visit<'a> for Checker {
    fn visit_macro(&mut self, call: &'a syn::Macro) {
        visit_macro_arguments(self, call.tokens.clone());
    }

    fn visit_item_mod(&mut self, module: &'a syn::ItemMod) {
        if module.ident != "tests" {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_use_name(&mut self, import: &'a syn::UseName) {
        self.check(&import.ident);
    }

    fn visit_use_rename(&mut self, import: &'a syn::UseRename) {
        self.check(&import.ident);
    }

    fn visit_path(&mut self, path: &'a syn::Path) {
        // A single name is a variable, or a function whose import is reported.
        path.segments.iter().skip(1).for_each(|segment| self.check(&segment.ident));
        visit::visit_path(self, path);
    }

    fn visit_expr_method_call(&mut self, call: &'a syn::ExprMethodCall) {
        self.check(&call.method);
        visit::visit_expr_method_call(self, call);
    }
}

/// Returns the lines on which a file reads a clock.
fn clock_reads(source: &Source) -> Vec<usize> {
    let mut checker = Checker::default();
    checker.visit_file(&source.syntax);
    checker.lines
}

#[test]
fn sans_io_code_reads_no_clock() {
    let mut sources = Vec::from_iter(SANS_IO_FOLDERS.into_iter().flat_map(sources::in_folder));
    sources.retain(|one| !one.path.ends_with("tests.rs"));
    let mut findings = Vec::new();
    for source in &sources {
        for line in clock_reads(source) {
            findings
                .push(format!("{}:{line}: get the time from the caller", source.path.display()));
        }
    }
    assert!(findings.is_empty(), "\n{}", findings.join("\n"));
}

#[test]
fn clock_reads_are_found_in_calls_imports_and_macros() {
    for (code, count) in [
        ("fn f() { Instant::now(); }", 1),
        ("fn f() { time.unwrap_or_else(Instant::now); }", 1),
        ("fn f() { debug!(\"{:?}\", started.elapsed()); }", 1),
        ("use clock::unix_ms;", 1),
        ("use clock::unix_ms as time;", 1),
        ("fn f(now: Moment) { g(now, now.unix_ms); }", 0),
        ("mod tests { fn f() { Instant::now(); } }", 0),
    ] {
        assert_eq!(clock_reads(&Source::parse("a.rs", code)).len(), count, "{code}");
    }
}
