//! Checks the rules for statements and modules that Clippy has no lints for. `.github/CONTRIBUTING.md` explains them.

mod clocks;
mod exports;
mod imports;
mod module_graph;
mod sources;
mod statements;
