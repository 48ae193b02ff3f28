//! A listing covers the time and the items that its reader assumes.

use clap::{Command, CommandFactory as _};
use peat_gateway::cli::Cli;

use crate::support::cli::{self, CommandOutput};
use crate::support::cluster::command;
use crate::support::site::{Site, run};

/// Returns the words of each option that takes a time.
fn time_options(command: &Command, path: &[String]) -> Vec<Vec<String>> {
    let mut found = Vec::new();
    for option in command.get_arguments().filter(|option| option.get_action().takes_values()) {
        let probe = clap::Arg::new("value").value_parser(option.get_value_parser().clone());
        let probe = Command::new("probe").arg(probe);
        let accepts = |text| probe.clone().try_get_matches_from(["probe", text]).is_ok();
        if accepts("2026-03-01T14:30Z") && !accepts("2026-03-01T14:61Z") {
            found.push([path, &[format!("--{}", option.get_long().expect("an option"))]].concat());
        }
    }
    for subcommand in command.get_subcommands() {
        found.extend(time_options(
            subcommand,
            &[path, &[subcommand.get_name().to_owned()]].concat(),
        ));
    }
    found
}

/// Only parses the arguments, on a machine in a time zone.
fn parse_in(zone: &str, words: &[String], value: &str) -> CommandOutput {
    let mut command = command();
    command.env("TZ", zone).args(words).args([value, "--help"]);
    cli::finish(command)
}

#[test]
fn a_time_without_a_zone_is_rejected_unless_local_time_is_utc() {
    let options = time_options(&Cli::command(), &[]);
    assert!(options.len() >= 10, "{options:?}");
    for option in &options {
        let error = parse_in("EET-2", option, "2026-03-01 14:30").failed(2);
        let replacement = "2026-03-01T14:30:00+02:00 for local time, or 2026-03-01T14:30:00Z";
        assert!(error.contains(replacement), "{option:?}: {error}");
        assert_eq!(parse_in("EET-2", option, "2026-03-01 14:30 UTC").code, 0);
        assert_eq!(parse_in("UTC0", option, "2026-03-01 14:30").code, 0);
    }
    let london = "GMT0BST,M3.5.0/1,M10.5.0";
    assert_eq!(parse_in(london, &options[0], "2026-01-01").code, 0);
    assert_eq!(parse_in(london, &options[0], "2026-07-01").code, 2);

    let filter = ["document", "query", "--filter"].map(str::to_owned);
    for (condition, code) in [
        (r#"@modified > "2026-03-01 14:30""#, 2),
        (r#"name = "a\"b" and seen LE "2026-03-01""#, 2),
        (r#"@modified > "2026-03-01 14:30Z""#, 0),
        (r#"label sw "2026-03-01""#, 0),
    ] {
        assert_eq!(parse_in("EET-2", &filter, condition).code, code, "{condition}");
    }
}

#[test]
fn a_listing_says_exactly_if_it_is_cut_short() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let mut device = site.join("unit", "");
        for key in ["orders:1", "orders:2", "orders:3"] {
            site.receives(&mut device, key).await;
        }
        for day in ["monday", "tuesday"] {
            device.write("orders:1", day);
            site.until("document get field orders:1", |found| found.to_string().contains(day))
                .await;
        }
        for listing in [
            "audit list",
            "document list field",
            "document query field",
            "document history field orders:1",
            "document history field orders:1 -o json",
            "document history field orders:1 --changes",
        ] {
            let notes = |lines: usize| site.cli(&format!("{listing} --org acme -n {lines}")).stderr;
            assert!(notes(2).contains("cut short after 2"), "{listing}: {}", notes(2));
            assert!(!notes(500).contains("cut short"), "{listing}");
        }
    });
}
