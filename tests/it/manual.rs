//! The manual is written for people, describes today's product, and has no broken links.

use std::path::{Path, PathBuf};

use crate::house::files;
use crate::support::root;

/// Returns the construct in a command that only a test needs, if there is one.
fn scaffolding_in(command: &str) -> Option<&'static str> {
    let words = Vec::from_iter(command.split([' ', ';', '{', '(']));
    let has_word = |wanted: &[&str]| words.iter().any(|word| wanted.contains(word));
    let has_text = |wanted: &[&str]| wanted.iter().any(|text| command.contains(text));
    let constructs = [
        (has_word(&["until", "while"]) && has_word(&["do"]), "a polling loop"),
        (has_word(&["sleep"]), "a pause"),
        (has_text(&["() {", "(){"]) || command.starts_with("function "), "a shell function"),
        (has_word(&["serve"]) && command.ends_with(" &"), "a gateway in the background"),
        (has_text(&["|| test", "|| true", "|| echo", "$?"]), "a check of an exit status"),
        (has_text(&["grep --quiet", "grep -q"]), "an assertion"),
    ];
    constructs.into_iter().find_map(|(is_present, name)| is_present.then_some(name))
}

/// Returns the Markdown files in `docs/` and the README, except those whose path contains one of `excluded`.
fn pages(excluded: &[&str]) -> Vec<(PathBuf, String)> {
    let mut paths = files(&root().join("docs"), "md");
    paths.push(root().join("README.md"));
    paths.retain(|path| {
        let name = path.strip_prefix(root()).expect("in the repository").to_string_lossy();
        excluded.iter().all(|part| !name.contains(part))
    });
    assert!(paths.len() > 50, "too few pages were found: {paths:?}");
    let read = |path: PathBuf| {
        let text = std::fs::read_to_string(&path).expect("the page");
        (path, text)
    };
    paths.into_iter().map(read).collect()
}

/// Returns the lines of a page's shell blocks that a reader would type, without their prompts.
fn visible_commands(page: &str) -> Vec<&str> {
    let mut language = None;
    let mut commands = Vec::new();
    for line in page.lines().map(str::trim) {
        if let Some(name) = line.strip_prefix("```") {
            language = language.is_none().then_some(name);
        } else if matches!(language, Some("console" | "sh" | "bash" | "shell" | "")) {
            commands.push(line.trim_start_matches(['$', '>', ' ']));
        }
    }
    commands
}

fn find_scaffolding(page: &str) -> Vec<String> {
    let describe = |command| Some(format!("{}: {command}", scaffolding_in(command)?));
    visible_commands(page).into_iter().filter_map(describe).collect()
}

#[test]
fn visible_commands_contain_no_scaffolding() {
    let mut found = Vec::new();
    for (path, text) in pages(&["contributing/", "benchmarks/"]) {
        found
            .extend(find_scaffolding(&text).iter().map(|one| format!("{}: {one}", path.display())));
    }
    assert!(found.is_empty(), "hide these, as docs/contributing/testing.md describes: {found:#?}");
}

#[test]
fn scaffolding_is_recognized_only_where_a_reader_sees_it() {
    for command in [
        "until peat-gateway ready; do :; done",
        "kill %1; sleep 1",
        "start() {",
        "PEAT_JOIN=a peat-gateway serve 2> gateway.log &",
        "peat-gateway diff -f acme.yaml || test $? = 8",
        "grep --quiet sensors: received",
    ] {
        assert_eq!(
            find_scaffolding(&format!("```console\n$ {command}\n```")).len(),
            1,
            "{command}"
        );
        assert_eq!(find_scaffolding(&format!("1. Run:\n   ```sh\n   {command}\n   ```")).len(), 1);
        assert!(find_scaffolding(&format!("```sh\nls\n```\n<!-- test: {command} -->")).is_empty());
    }
    assert!(find_scaffolding("```sh\npeat-gateway audit list --until 2026-04-01\n```").is_empty());
}

#[test]
fn only_the_upgrade_page_and_the_changelog_name_cluster_versions() {
    let mut found = Vec::new();
    for (path, text) in pages(&["contributing/", "upgrade.md", "changelog.md"]) {
        let text = text.to_lowercase();
        let words = Vec::from_iter(text.split_whitespace());
        let is_numbered = |phrase: &&[&str]| match phrase {
            ["cluster" | "before" | "since", "version", number] => {
                number.starts_with(char::is_numeric)
            }
            _ => false,
        };
        found.extend(
            words
                .windows(3)
                .filter(is_numbered)
                .map(|phrase| format!("{}: {}", path.display(), phrase.join(" "))),
        );
    }
    assert!(found.is_empty(), "move these to docs/operations/upgrade.md: {found:#?}");
}

/// Returns whether a page has a heading with this anchor, as GitHub derives it.
fn has_anchor(page: &Path, anchor: &str) -> bool {
    let text = std::fs::read_to_string(page).expect("the page");
    text.lines().filter(|line| line.starts_with('#')).any(|line| {
        let heading = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        heading.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).eq(anchor.chars())
    })
}

#[test]
fn every_link_leads_to_a_file_and_its_heading() {
    let mut broken = Vec::new();
    for (path, text) in pages(&[]) {
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains([':', ' '])) {
            let (relative, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = match relative {
                "" => path.clone(),
                relative => path.parent().unwrap().join(relative),
            };
            let resolves = target.exists() && (anchor.is_empty() || has_anchor(&target, anchor));
            if !resolves {
                broken.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}
