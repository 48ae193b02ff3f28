//! The examples in `--help`, which `examples.txt` lists as pairs of a comment and a command line.

use std::sync::LazyLock;

use clap::Command;

/// Returns each example's description and its arguments, as typed in a shell.
pub fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("examples.txt").lines().filter(|line| !line.is_empty());
    lines.clone().step_by(2).zip(lines.skip(1).step_by(2))
}

/// Adds the examples to the help of a top-level command and its subcommands.
pub fn add(command: Command) -> Command {
    // Every start of the program calls this for each top-level command.
    static ALL: LazyLock<Vec<(&str, &str)>> = LazyLock::new(|| all().collect());
    add_below("", command, &ALL)
}

/// `examples` are those of the parent, so that startup doesn't compare every example with every command.
fn add_below(parent: &str, command: Command, examples: &[(&str, &str)]) -> Command {
    let path = format!("{parent}{} ", command.get_name());
    let mut own = examples.to_vec();
    own.retain(|(_, line)| line.starts_with(&path) || *line == path.trim_end());
    // A group shows only how to get started; its subcommands have the rest.
    let shown = if command.has_subcommands() { GROUP_EXAMPLES_MAX } else { usize::MAX };
    let text: String = own
        .iter()
        .take(shown)
        .map(|(comment, line)| format!("\n  {comment}\n  peat-gateway {line}\n"))
        .collect();
    let command = command.mut_subcommands(|subcommand| add_below(&path, subcommand, &own));
    if text.is_empty() {
        return command;
    }
    let notes = command.get_after_help().map(|notes| format!("\n{notes}")).unwrap_or_default();
    command.after_help(format!("Examples:{text}{notes}"))
}

/// Maximum number of examples in the help of a command that has subcommands.
const GROUP_EXAMPLES_MAX: usize = 4;
