//! Tests argument parsing and help text.

use clap::error::ErrorKind;
use peat_gateway_config::settings;

use super::*;

fn parse(line: &str) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(line.split_whitespace())
}

#[test]
fn the_commands_are_well_formed() {
    Cli::command().debug_assert();
}

#[test]
fn without_a_command_it_serves() {
    assert!(parse("peat-gateway").unwrap().command.is_none());
}

#[test]
fn every_setting_is_a_flag_of_serve_and_secrets_only_as_files() {
    for setting in settings() {
        let secret = setting.kind == peat_gateway_config::Kind::Secret;
        let plain = parse(&format!("peat-gateway serve --{}=1", setting.flag));
        let file = parse(&format!("peat-gateway serve --{}-file=/f", setting.flag));
        assert_eq!(plain.is_err(), secret, "{}", setting.key);
        assert_eq!(file.is_ok(), secret, "{}", setting.key);
    }
    let Some(Command::Serve(flags)) =
        parse("peat-gateway serve --config /f --bind 127.0.0.1:1 --insecure-open").unwrap().command
    else {
        panic!("serve");
    };
    assert_eq!(flags.config.as_deref(), Some(Path::new("/f")));
    assert_eq!(flags.values["gateway.bind"], "127.0.0.1:1");
    assert_eq!(flags.values["gateway.insecure_open"], "true");
}

#[test]
fn client_commands_accept_options_in_any_position() {
    for line in [
        "peat-gateway org list -o json",
        "peat-gateway org -o json --url http://a:1,http://b:1 create acme --display-name Acme",
        "peat-gateway org update acme --max-formations 3 --if-match 7 --token-file /t",
        "peat-gateway formation --org acme create alpha --policy open --peer a@h:1 --peer h:2",
        "peat-gateway formation create alpha --org acme --valid-for 14 --shares-secret false",
        "peat-gateway formation update alpha --org acme --shares-secret true",
        "peat-gateway formation suspend alpha --org acme",
        "peat-gateway formation credentials alpha --org acme",
        "peat-gateway sink create --org acme --nats events --nats-url nats://h:4222 --formation a",
        "peat-gateway sink pause 01J --org acme",
        "peat-gateway document get alpha units:1 --org acme",
        "peat-gateway journal tail --follow --org acme",
        "peat-gateway audit verify --org acme",
        "peat-gateway audit rejected-devices --org acme --formation alpha -n 5",
        "peat-gateway audit rejected-devices --org acme",
        "peat-gateway enrollment renew --org a --formation b --key-file k --certificate-file c",
        "peat-gateway cluster status",
        "peat-gateway cluster recover --data-dir /d --i-accept-data-loss=0123456789ab -o json",
        "peat-gateway cluster recover --data-dir /d --keep-unconfirmed-entries",
        "peat-gateway cluster recover --data-dir /d --from-snapshot /f",
        "peat-gateway snapshot save /f --overwrite --url https://a:1 --token-file /t --ca /c",
        "peat-gateway snapshot inspect /f -o json",
        "peat-gateway snapshot restore /f --data-dir /d",
        "peat-gateway snapshot save - --url https://a:1",
        "peat-gateway formation create alpha --org acme --valid-for 12h --peer a@h:1,h:2",
        "peat-gateway token create alpha --org acme --label l --expires-in 7d --permit relay,enroll",
        "peat-gateway org update acme --max-journal-bytes 512MiB",
        "peat-gateway cluster settings --journal-retention-ms 3600000",
        "peat-gateway bench --rounds 2 --json f",
        "peat-gateway completions bash",
        "peat-gateway config check --bind 127.0.0.1:1",
        "peat-gateway mesh-node --name u --credentials - --peer u2@127.0.0.1:1 --rate 0 -o json",
        "peat-gateway dev --nodes 5 --data d --port 9000 --rate 7 --fresh --no-mesh --plain",
    ] {
        parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
}

#[test]
fn every_example_parses() {
    for (comment, line) in examples::all() {
        assert!(comment.starts_with("# "), "{comment} should describe {line}");
        // Every second part is in single quotes.
        let words = line.split('\'').enumerate().flat_map(|(number, part)| match number % 2 {
            0 => part.split_whitespace().collect(),
            _ => vec![part],
        });
        let key = "ab".repeat(32);
        let words = words.map(|word| if word.starts_with("\"$") { key.as_str() } else { word });
        if let Err(error) = Cli::try_parse_from(["peat-gateway"].into_iter().chain(words)) {
            panic!("{line}: {error}");
        }
    }
}

#[test]
fn every_command_has_an_example() {
    let mut pending: Vec<_> = Cli::command().get_subcommands().cloned().collect();
    // These programs print their own help.
    pending.retain(|command| {
        !command.is_hide_set() && !["dev", "bench"].contains(&command.get_name())
    });
    while let Some(command) = pending.pop() {
        let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        assert!(help.starts_with("Examples:"), "add `{}` to examples.txt", command.get_name());
        pending.extend(command.get_subcommands().filter(|one| !one.is_hide_set()).cloned());
    }
}

#[test]
fn the_help_lists_every_visible_command_in_one_group_and_everyday_ones_first() {
    let mut command = Cli::command();
    let help = Cli::command().render_help().to_string();
    let visible = command.get_subcommands_mut().filter(|one| !one.is_hide_set());
    let mut visible = Vec::from_iter(visible.map(|one| one.get_name().to_owned()));
    let rows = help.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let mut listed = Vec::from_iter(rows.filter(|name| name.starts_with(char::is_alphabetic)));
    assert_eq!(listed[..3], ["device", "document", "sink"], "{help}");
    visible.sort();
    listed.sort_unstable();
    assert_eq!(listed, visible, "add the new command to `help::GROUPS`");
}

#[test]
fn lists_take_commas() {
    let line =
        "peat-gateway sink create --org a --file f --formation x,y --collection u,v --collection w";
    let shown = format!("{:?}", parse(line).unwrap().command);
    for list in [r#"formations: ["x", "y"]"#, r#"collections: ["u", "v", "w"]"#] {
        assert!(shown.contains(list), "{list} in {shown}");
    }
}

#[test]
fn wrong_arguments_are_usage_errors() {
    for (line, kind) in [
        ("peat-gateway server", ErrorKind::InvalidSubcommand),
        ("peat-gateway formation get --org a", ErrorKind::MissingRequiredArgument),
        ("peat-gateway formation get a --formation b", ErrorKind::ArgumentConflict),
        ("peat-gateway org get", ErrorKind::MissingRequiredArgument),
        (
            "peat-gateway sink create --org a --file x --webhook http://h",
            ErrorKind::ArgumentConflict,
        ),
        (
            "peat-gateway cluster recover --data-dir /d --from-snapshot /f --keep-unconfirmed-entries",
            ErrorKind::ArgumentConflict,
        ),
        (
            "peat-gateway mesh-node --name u --credentials f --rate 99999",
            ErrorKind::ValueValidation,
        ),
        ("peat-gateway serve --bind=", ErrorKind::InvalidValue),
        ("peat-gateway serve --config=~/f", ErrorKind::ValueValidation),
        ("peat-gateway snapshot restore /f --data-dir=~/d", ErrorKind::ValueValidation),
        ("peat-gateway org update acme --max-journal-bytes 5parsecs", ErrorKind::ValueValidation),
    ] {
        let error = parse(line).unwrap_err();
        assert_eq!(error.kind(), kind, "{line}");
        assert_eq!(error.exit_code(), Exit::Usage as i32);
    }
}

#[test]
fn every_exit_code_is_documented() {
    let page = include_str!("../../../docs/reference/cli.md");
    for exit in [
        Exit::Done,
        Exit::Failed,
        Exit::Usage,
        Exit::NotFound,
        Exit::Rejected,
        Exit::Forbidden,
        Exit::Unavailable,
        Exit::UnknownOutcome,
        Exit::NodeFailed,
        Exit::LeaderWorkStuck,
        Exit::Configuration,
        Exit::Interrupted,
    ] {
        assert!(page.contains(&format!("\n| {} |", exit as u8)), "{exit:?}");
    }
}
