//! Every command of the binary, from clap's definitions, with the arguments of its example in `--help`.

use clap::parser::ValueSource;
use clap::{Arg, Command, CommandFactory as _};
use peat_gateway::cli::Cli;
use peat_gateway_cli::examples;

/// Command lines for the hidden commands, and for those whose example doesn't apply to an organization or needs a server.
const PREFERRED: &[&str] = &[
    "api-token create ci --role org-viewer",
    "audit forward set --file audit",
    "audit verify",
    "idp create sso --enabled false --issuer-url https://sso.invalid --client-id peat",
    "job start verify",
    "offboard sub:1 --provider sso",
    "sink create --file events",
    "sink status",
];

/// How a command line specifies a formation or an organization.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Spelling {
    Argument,
    Option,
}

/// A command without subcommands.
pub(super) struct Leaf {
    /// The subcommands that lead to it, such as `sink dead-letters list`.
    pub(super) path: String,
    definition: Command,
    /// The example's arguments, without its organization, formation and gateway.
    rest: Vec<String>,
}

/// Returns the commands that take an organization.
pub(super) fn leaves() -> Vec<Leaf> {
    let mut root = Cli::command();
    root.build();
    let mut found = Vec::new();
    let mut pending =
        Vec::from_iter(root.get_subcommands().map(|one| (one.get_name().to_owned(), one)));
    while let Some((path, command)) = pending.pop() {
        let below = command.get_subcommands();
        pending.extend(below.map(|one| (format!("{path} {}", one.get_name()), one)));
        let mut leaf = Leaf { path, definition: command.clone(), rest: Vec::new() };
        if !command.has_subcommands() && (leaf.option("org").is_some() || leaf.leads_with("ORG")) {
            leaf.rest = leaf.example_arguments(root.clone());
            found.push(leaf);
        }
    }
    assert!(found.len() >= 150, "found only {} commands", found.len());
    found
}

impl Leaf {
    pub(super) fn name(&self) -> &str {
        self.definition.get_name()
    }

    pub(super) fn option(&self, long: &str) -> Option<&Arg> {
        let mut visible = self.definition.get_arguments().filter(|option| !option.is_hide_set());
        visible.find(|option| option.get_long() == Some(long))
    }

    /// Returns the name of the first positional argument.
    pub(super) fn first_argument(&self) -> Option<&str> {
        let first = self.definition.get_positionals().find(|one| one.get_index() == Some(1))?;
        Some(first.get_value_names()?.first()?.as_str())
    }

    pub(super) fn leads_with(&self, value_name: &str) -> bool {
        self.first_argument() == Some(value_name)
    }

    /// Returns a command line. Each name is an option, unless `spelling` and the command both want an argument.
    pub(super) fn line(&self, org: &str, formation: &str, spelling: Spelling) -> Vec<String> {
        let mut line = Vec::from_iter(self.path.split(' ').map(str::to_owned));
        for (option, name) in [("org", org), ("formation", formation)] {
            if spelling == Spelling::Argument && self.leads_with(&option.to_uppercase()) {
                line.push(name.to_owned());
            } else if self.option(option).is_some() {
                line.push(format!("--{option}={name}"));
            }
        }
        line.extend(self.rest.iter().cloned());
        line
    }

    fn example_arguments(&self, root: Command) -> Vec<String> {
        let mut lines = PREFERRED.iter().copied().chain(examples::all().map(|(_, line)| line));
        let example = lines.find(|line| format!("{line} ").starts_with(&format!("{} ", self.path)));
        let example = example.unwrap_or_else(|| panic!("`{}` has no example", self.path));
        let all = root.try_get_matches_from(shell_words(example)).expect("the example parses");
        let matches = self.path.split(' ').fold(&all, |matches, name| {
            matches.subcommand_matches(name).expect("the example has this subcommand")
        });
        let values = |argument: &Arg| -> Vec<String> {
            let id = argument.get_id().as_str();
            let is_given = matches.value_source(id) == Some(ValueSource::CommandLine);
            let raw = matches.get_raw(id).filter(|_| is_given).into_iter().flatten();
            raw.map(|value| value.to_string_lossy().into_owned()).collect()
        };
        let mut positionals = Vec::from_iter(self.definition.get_positionals());
        positionals.sort_by_key(|one| one.get_index());
        let has_leading_name = ["org", "formation"].into_iter().any(|name| {
            self.leads_with(&name.to_uppercase())
                && self.option(name).is_none_or(|option| values(option).is_empty())
        });
        let operands = positionals.into_iter().flat_map(values).skip(has_leading_name.into());
        let mut rest = Vec::from_iter(operands);
        for option in self.definition.get_arguments() {
            let Some(long) = option.get_long() else { continue };
            if ["org", "formation", "url", "help", "version"].contains(&long) {
                continue;
            }
            let takes_value = option.get_action().takes_values();
            rest.extend(values(option).into_iter().map(|value| {
                if takes_value { format!("--{long}={value}") } else { format!("--{long}") }
            }));
        }
        rest
    }
}

/// Splits an example as a shell does. A variable becomes a key, and the URL of a real host one on this machine.
fn shell_words(example: &str) -> Vec<String> {
    // Every second part is in single quotes.
    let words = example.split('\'').enumerate().flat_map(|(number, part)| match number % 2 {
        0 => part.split_whitespace().collect(),
        _ => vec![part],
    });
    let words = ["peat-gateway"].into_iter().chain(words).map(|word| match word {
        _ if word.starts_with("\"$") => "ab".repeat(32),
        _ if word.contains("://") && !word.ends_with(".invalid") => {
            "https://127.0.0.1:9/".to_owned()
        }
        _ => word.to_owned(),
    });
    words.collect()
}
