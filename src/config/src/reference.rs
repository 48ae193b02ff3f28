//! Generates `docs/reference/configuration.md` from the same definitions as the flags and variables.

use super::{Kind, SECTIONS, Setting};

const INTRODUCTION: &str = "\
# Configuration

<!-- Generated from src/config/src/components.rs by the test `the_reference_page_is_up_to_date`; \
run it with UPDATE=1 to regenerate this file. -->

A node reads a TOML file (`--config FILE` or `PEAT_CONFIG`), then the environment, then flags. Later sources take
precedence. Unknown keys and unknown `PEAT_*` variables are rejected. The node reports all problems together and exits
with status 78. `peat-gateway config check` runs the same validation without starting the node, and also reads the
certificate and key files.

Lists are arrays in the file. In variables and flags, separate items with commas, semicolons or whitespace. To read a
secret from a file, append `_FILE` to the variable or `_file` to the key. Flags accept secrets only as files.

A setting whose name has the unit `ms`, `s` or `secs` takes a number in that unit, or a [duration](cli.md#durations) such as `90s` or
`1h`. In the file, a duration needs quotes.

Whitespace, quotes and byte order marks around a value are ignored. Quotes around a secret are rejected, because they
might be part of it. Paths that contain `~` or `$NAME` are rejected, because only a shell expands those.

Variables that Kubernetes sets for a Service named `peat-…` are not settings and are ignored.
";

/// Returns the page.
pub fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for section in SECTIONS {
        page.push_str(&format!("\n## `[{}]`\n\n{}\n\n", section.name, text(section.doc)));
        page.push_str("| key | variable | flag | default | description |\n|---|---|---|---|---|\n");
        for setting in section.settings {
            page.push_str(&row(setting));
        }
    }
    page
}

fn row(setting: &Setting) -> String {
    let field = setting.key.split_once('.').map_or(setting.key, |(_, field)| field);
    let flag = match setting.kind {
        Kind::Secret => format!("--{}", setting.file_flag),
        _ => format!("--{}", setting.flag),
    };
    let default = match setting.default {
        "" => "–".to_owned(),
        default => format!("`{default}`"),
    };
    let description = text(setting.doc);
    format!("| `{field}` | `{}` | `{flag}` | {default} | {description} |\n", setting.environment)
}

/// Collapses a doc comment into one line.
fn text(doc: &str) -> String {
    doc.split_whitespace().collect::<Vec<_>>().join(" ")
}
