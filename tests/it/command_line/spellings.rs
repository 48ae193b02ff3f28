//! A formation or an organization is a command's first argument or an option, with the same meaning.

use clap::Parser as _;
use peat_gateway::cli::Cli;

use super::tree::{Spelling, leaves};
use crate::support::cli;

/// The first arguments of commands for which `--formation` only narrows something else.
const OTHER_SUBJECTS: [&str; 6] = ["ACT", "NAME", "ROLE", "RULE", "SINK", "TOKEN"];

fn parse(line: &[impl AsRef<str>]) -> String {
    let words = Vec::from_iter(["peat-gateway"].into_iter().chain(line.iter().map(AsRef::as_ref)));
    let parsed = Cli::try_parse_from(&words).unwrap_or_else(|error| panic!("{words:?}: {error}"));
    format!("{parsed:?}")
}

#[test]
fn every_command_takes_its_formation_or_organization_as_an_argument_and_as_an_option() {
    let mut compared = 0;
    for leaf in leaves() {
        let path = &leaf.path;
        if leaf.leads_with("FORMATION") || leaf.leads_with("ORG") {
            let [argument, option] = [Spelling::Argument, Spelling::Option]
                .map(|spelling| parse(&leaf.line("the-org", "the-formation", spelling)));
            assert_eq!(argument, option, "{path}");
            assert_eq!(option.contains("the-formation"), leaf.leads_with("FORMATION"), "{path}");
            assert!(option.contains("the-org"), "{path}");
            compared += 1;
        } else if leaf.option("formation").is_some() {
            let has_other_subject = match leaf.first_argument() {
                Some(first) => OTHER_SUBJECTS.contains(&first),
                None => ["create", "mesh-node"].contains(&leaf.name()),
            };
            assert!(has_other_subject, "`{path}` should use FormationArgument or FormationFilter");
        }
    }
    assert!(compared >= 80, "compared only {compared} commands");
}

#[test]
fn the_option_can_still_precede_the_subcommand_of_certificate_and_enrollment() {
    for leaf in leaves() {
        if leaf.path.starts_with("certificate ") || leaf.path.starts_with("enrollment ") {
            let line = leaf.line("acme", "field", Spelling::Option);
            let mut early = line.clone();
            early.retain(|word| word != "--formation=field");
            early.insert(1, "--formation=field".to_owned());
            assert_eq!(parse(&early), parse(&line));
        }
    }
}

#[test]
fn missing_surplus_and_invalid_arguments_are_usage_errors() {
    for (line, message) in [
        ("certificate get unit-7", "--formation <FORMATION> <NODE>"),
        ("device replace --formation field unit-7", "<FORMATION> <OLD> <NEW>"),
        ("device get field unit-7 --formation other", "unexpected argument 'unit-7'"),
        ("certificate --formation other list field", "either as an argument or with"),
        ("certificate revocations", "specify a formation"),
        ("certificate certify field", "node IDs or --connected"),
        ("certificate confirm field", "either node IDs or --all"),
        ("certificate confirm field unit-7 --all", "either node IDs or --all"),
        ("enrollment approve field xyz unit-7", "invalid value 'xyz' for '<PUBLIC_KEY>'"),
    ] {
        let line = format!("{line} --org acme --url http://127.0.0.1:9");
        let error = cli::run(&Vec::from_iter(line.split(' '))).failed(2);
        assert!(error.contains(message), "{line}: {error}");
    }
}
