//! Completion in interactive shells: keys go through a terminal, and a stand-in records the completed line.

use std::io::Write as _;
use std::process::{Command, Stdio};

use crate::support::cli;

/// What is typed, and the arguments that it must complete to.
const LINES: [(&str, &str); 4] = [
    ("sin\tdead-l\tredr\thook --dry\t", "sink dead-letters redrive hook --dry-run"),
    ("api-t\trot\t--overl\t", "api-token rotate --overlap"),
    ("formation crea\t--policy str\t", "formation create --policy strict"),
    ("support-b\t--cont\t", "support-bundle --context"),
];

fn assert_completes(shell: &str, start: &str, load: &str) {
    Command::new(shell).arg("--version").output().expect(crate::support::NOT_INSTALLED);
    let home = tempfile::tempdir().expect("a directory");
    std::fs::write(home.path().join("_peat-gateway"), cli::run(&["completions", shell]).stdout)
        .expect("the script");
    let mut keys = format!("{load}\npeat-gateway() {{ echo \"$*\" >> completed; }}\n");
    keys.extend(LINES.map(|(typed, _)| format!("peat-gateway {typed}\n")));
    keys.push_str("exit\n");
    let mut terminal = Command::new("timeout")
        .args(["60", "script", "--quiet", "--command", start, "/dev/null"])
        .current_dir(home.path())
        .env_clear()
        .envs([("PATH", std::env::var("PATH").expect("a PATH")), ("TERM", "xterm".into())])
        .env("HOME", home.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("`script` starts");
    // The pipe stays open until the shell exits, because the end of input would reach it as a key.
    let mut keyboard = terminal.stdin.take().expect("a pipe");
    keyboard.write_all(keys.as_bytes()).expect("the keys are sent");
    let screen = terminal.wait_with_output().expect("the shell exits").stdout;
    let completed = std::fs::read_to_string(home.path().join("completed")).unwrap_or_default();
    let completed: Vec<_> = completed.lines().map(|line| line.trim_end_matches('=')).collect();
    assert_eq!(
        completed,
        LINES.map(|(_, line)| line),
        "{shell}: {}",
        String::from_utf8_lossy(&screen)
    );
}

#[test]
fn bash_completes_subcommands_options_and_values() {
    assert_completes("bash", "bash --norc --noprofile -i", "source ./_peat-gateway");
}

#[test]
fn zsh_completes_subcommands_options_and_values() {
    assert_completes(
        "zsh",
        "zsh -f -i",
        "fpath=($PWD $fpath); autoload -U compinit; compinit -u -D",
    );
}

#[test]
fn help_has_examples_and_a_heading_for_global_options() {
    let help = cli::run(&["sink", "dead-letters", "redrive", "--help"]).stdout;
    let (own, global) = help.split_once("Global options:").unwrap_or_else(|| panic!("{help}"));
    assert!(own.contains("--dry-run") && !own.contains("--url"), "{help}");
    assert!(global.contains("--url") && !global.contains("--dry-run"), "{help}");
    assert!(global.contains("peat-gateway sink dead-letters redrive hook"), "{help}");
}
