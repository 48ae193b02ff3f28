//! Durations in options: no option misreads one silently, and confirmations spell them out.

use std::any::TypeId;

use clap::{Arg, Command, CommandFactory as _};
use peat_gateway::cli::Cli;

use crate::support::cli::{self, CommandOutput};
use crate::support::site::{Site, run};

/// An option whose value is parsed into a number.
struct NumericOption {
    /// The subcommands that lead to it.
    path: Vec<String>,
    definition: Arg,
}

impl NumericOption {
    fn all(command: &Command, path: &[String]) -> Vec<Self> {
        let mut found: Vec<Self> = command
            .get_arguments()
            .filter(|option| option.get_value_parser().type_id() == TypeId::of::<u64>())
            .map(|option| Self { path: path.to_vec(), definition: option.clone() })
            .collect();
        for subcommand in command.get_subcommands() {
            let path = [path, &[subcommand.get_name().to_owned()]].concat();
            found.extend(Self::all(subcommand, &path));
        }
        found
    }

    fn name(&self) -> &str {
        self.definition.get_long().unwrap_or_default()
    }

    /// Parses a value with the option's parser.
    fn parse(&self, text: &str) -> Result<u64, String> {
        let parser = self.definition.get_value_parser().clone();
        let value = Arg::new("value").long("value-ms").value_parser(parser);
        let probe = Command::new("probe").arg(value);
        let matches = probe.try_get_matches_from(["probe", "--value-ms", text]);
        let matches = matches.map_err(|error| error.to_string())?;
        Ok(*matches.get_one("value").expect("the value was given"))
    }

    /// Returns whether the option is named like a duration, or accepts one.
    fn is_duration(&self) -> bool {
        let value_names = self.definition.get_value_names().unwrap_or_default();
        let is_time =
            value_names.iter().any(|name| ["DURATION", "SECONDS", "TIME"].contains(&name.as_str()));
        let has_unit = ["-ms", "-s", "-secs"].iter().any(|unit| self.name().ends_with(unit));
        let is_timestamp = self.parse("2026-03-01T00:00Z").is_ok();
        (is_time && !is_timestamp) || has_unit || self.parse("90s").is_ok()
    }

    /// Passes a value to the binary. `--help` ends the command as soon as the value has been parsed.
    fn run(&self, text: &str) -> CommandOutput {
        let option = format!("--{}={text}", self.name());
        let mut words: Vec<&str> = self.path.iter().map(String::as_str).collect();
        words.extend([option.as_str(), "--help"]);
        cli::run(&words)
    }
}

fn duration_options() -> Vec<NumericOption> {
    let mut options = NumericOption::all(&Cli::command(), &[]);
    options.retain(NumericOption::is_duration);
    assert!(options.len() >= 40, "found only {} options", options.len());
    options
}

#[test]
fn every_duration_option_rejects_capital_m_with_both_remedies() {
    for option in duration_options() {
        let place = format!("{} --{}", option.path.join(" "), option.name());
        assert!(option.parse("1m 30s").is_ok(), "{place} doesn't use the shared parser");
        let error = option.run("12M").failed(2);
        assert!(error.contains("12m for minutes or 360d for months"), "{place}: {error}");
    }
}

#[test]
fn a_bare_number_never_means_milliseconds_unless_the_name_says_so() {
    let mut rejected = 0;
    for option in duration_options() {
        let name = option.name();
        let output = option.run("8000");
        if output.stderr.contains("has no unit") {
            let replacement = format!("write --{name} 8000s for seconds, --{name} 8000ms for");
            assert!(output.failed(2).contains(&replacement), "{:?} --{name}", option.path);
            assert_eq!(option.run("8ms").code, 0);
            assert_eq!(option.run("0").code, 0);
            rejected += 1;
        } else if output.code == 0 && !name.ends_with("-ms") {
            assert_ne!(option.parse("8000"), option.parse("8000ms"), "{:?} --{name}", option.path);
        }
    }
    assert!(rejected >= 12, "only {rejected} options reject it");
}

#[test]
fn changes_that_delete_by_age_are_confirmed_in_words() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let file =
            "version: 1\norganizations:\n- {org_id: acme, history_retention: {max_age_ms: 5m}}";
        std::fs::write(site.operator.folder.join("acme.yaml"), file).unwrap();
        for (line, prompt, result) in [
            ("org set-retention acme --max-age 6m --yes", "older than 6 minutes", "6 minutes"),
            ("audit retention --org acme --max-age 36h --yes", "1 day 12 hours", "1 day 12 hours"),
            (
                "formation policy update field units --org acme --expire-after 3m --yes",
                "units: a document is deleted after 3 minutes",
                "after 3 minutes",
            ),
            (
                "formation policy set field units --org acme --keep-versions 1h",
                "expire_after_ms (3 minutes)",
                "1 hour",
            ),
            ("sink create --org acme --file out --retention 6m", "", "6 minutes"),
            ("cluster settings --journal-retention-ms 2h", "kept for 2 hours", "7200000"),
            ("apply -f acme.yaml --delete-history", "", "max_age_ms is 5 minutes"),
        ] {
            let output = site.cli(line);
            assert_eq!(output.code, 0, "{line}: {output:?}");
            assert!(output.stderr.contains(prompt), "{line}: {output:?}");
            assert!(output.stdout.contains(result), "{line}: {output:?}");
        }
        assert_eq!(site.json("audit retention --max-age 60000ms --yes")["max_age_ms"], 60_000);
    });
}
