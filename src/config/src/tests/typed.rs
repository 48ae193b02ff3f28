//! User-typed values either parse the same as clean values or are rejected with a reason.

use super::*;

/// Returns the value wrapped in the characters that env files, editors and terminals add.
fn padded(value: &str) -> Vec<String> {
    vec![
        format!("{value}\r"),
        format!(" {value}\n"),
        format!("\u{feff}{value}"),
        format!("\"{value}\""),
        format!("'{value}' "),
    ]
}

fn assert_rejected(environment: &FakeEnvironment, expected: &[&str]) {
    let problems = environment.problems();
    for part in expected {
        assert!(problems.contains(part), "{part} in {problems}");
    }
    assert!(!problems.contains("canary"), "{problems}");
}

#[test]
fn whitespace_quotes_and_bom_around_a_value_are_ignored() {
    for (name, value) in [
        ("PEAT_GATEWAY_BIND", "127.0.0.1:9"),
        ("PEAT_GATEWAY_DATA_DIR", "/srv/my data"),
        ("PEAT_HEARTBEAT_MS", "50"),
        ("PEAT_ALLOW_PLAIN_HTTP", "true"),
        ("PEAT_LOG", "debug"),
        ("PEAT_NODE_NAME", "node-7"),
        ("PEAT_TRUSTED_PROXIES", "10.0.0.0/8,192.0.2.7"),
    ] {
        let debug = |value: &str| {
            let loaded = FakeEnvironment::default().variable(name, value).load();
            format!("{:?}", loaded.unwrap_or_else(|problems| panic!("{value:?}: {problems}")))
        };
        let clean = debug(value);
        assert_ne!(
            clean,
            format!("{:?}", FakeEnvironment::default().load().unwrap()),
            "{name} has no effect"
        );
        for written in padded(value) {
            assert_eq!(debug(&written), clean, "{name}={written:?}");
        }
    }
}

#[test]
fn secret_is_the_same_from_file_and_variable_and_quotes_are_rejected() {
    let secret = "canary-canary-canary";
    for written in [format!("{secret} \n"), format!("\u{feff}{secret}\r\n"), format!("\n{secret}")]
    {
        let file = FakeEnvironment::default()
            .file("/token", &written)
            .variable("PEAT_ADMIN_TOKEN_FILE", " /token\r")
            .variable("PEAT_CLUSTER_TOKEN", &written);
        let config = file.load().unwrap();
        assert_eq!(config.gateway.admin_token.unwrap().expose(), secret);
        assert_eq!(config.cluster.token.unwrap().expose(), secret);
        assert_eq!(config.secret_files.admin_token.as_deref(), Some(Path::new("/token")));
    }
    let several = FakeEnvironment::default()
        .variable("PEAT_ADMIN_TOKEN", "one-long-enough-token \r\n\r\n two-long-enough-token");
    let tokens = several.load().unwrap().gateway.admin_token.unwrap();
    assert_eq!(tokens.expose(), "one-long-enough-token\ntwo-long-enough-token");
    for (written, reason) in [
        (format!("\"{secret}\""), "quotes"),
        (format!("PEAT_ADMIN_TOKEN={secret}"), "env file"),
        (format!("{secret}-\u{e4}"), "not valid in an HTTP header"),
    ] {
        assert_rejected(
            &FakeEnvironment::default().variable("PEAT_ADMIN_TOKEN", &written),
            &[reason],
        );
        let file =
            FakeEnvironment::default().file("/t", &written).variable("PEAT_ADMIN_TOKEN_FILE", "/t");
        assert_rejected(&file, &["gateway.admin_token", reason]);
    }
    assert_rejected(
        &FakeEnvironment::default().variable("PEAT_KEK", "'canary'"),
        &["PEAT_KEK", "quotes"],
    );
}

#[test]
fn path_that_needs_shell_expansion_is_rejected_from_every_source() {
    let reason = &["which are not expanded"];
    for path in ["~/data", "$HOME/data"] {
        assert_rejected(
            &FakeEnvironment::default().variable("PEAT_GATEWAY_DATA_DIR", path),
            reason,
        );
        let text = format!("[gateway]\ndata_dir = \"{path}\"");
        assert_rejected(
            &FakeEnvironment::default().file("/f", &text).variable("PEAT_CONFIG", "/f"),
            reason,
        );
        let problems = FakeEnvironment::default().load_with(&flags(&[("gateway.data_dir", path)]));
        assert!(problems.unwrap_err().to_string().contains(reason[0]));
        assert_rejected(&FakeEnvironment::default().variable("PEAT_KEK_FILE", path), reason);
        assert_rejected(&FakeEnvironment::default().variable("PEAT_CONFIG", path), reason);
    }
}

#[test]
fn lists_accept_common_separators_but_no_empty_item() {
    let with = |list| FakeEnvironment::default().variable("PEAT_TRUSTED_PROXIES", list);
    for list in ["::1,::2,::3", "::1;::2; ::3", "::1 ::2\n::3", "\"::1\", \"::2\", \"::3\""] {
        assert_eq!(with(list).load().unwrap().gateway.trusted_proxies.len(), 3, "{list}");
    }
    assert_rejected(&with("::1,,::3"), &["empty item"]);
}

#[test]
fn peer_addresses_are_host_and_port_and_nothing_more() {
    for address in ["https://gw-2:7001", "gw-2", "gw-2:", "::1:7001", "gw-2:7001/"] {
        let list = format!("127.0.0.1:7001,{address}");
        assert_rejected(&member().variable("PEAT_INITIAL_PEERS", &list), &["is not host:port"]);
    }
    let list = "127.0.0.1:7001,gw-2.example:7001,[fe80::1%eth0]:7001";
    assert!(member().variable("PEAT_INITIAL_PEERS", list).load().is_ok());
    let capitals = member()
        .variable("PEAT_PEER_ADDRESS", "GW-1:7001")
        .variable("PEAT_INITIAL_PEERS", "gw-1:7001,gw-2:7001");
    assert_rejected(&capitals, &["it is listed as gw-1:7001"]);
}

#[test]
fn lowercase_variable_is_rejected() {
    assert_rejected(
        &FakeEnvironment::default().variable("peat_log", "debug"),
        &["must be uppercase: PEAT_LOG"],
    );
    assert!(FakeEnvironment::default().variable("peat_home", "/srv").load().is_ok());
}

#[test]
fn backup_dir_inside_the_data_directory_is_detected_in_any_spelling() {
    let inside = FakeEnvironment::default()
        .variable("PEAT_GATEWAY_DATA_DIR", "./data/")
        .variable("PEAT_BACKUP_DIR", "data/backups");
    assert_rejected(&inside, &["would be lost with it"]);
}

#[test]
#[cfg(feature = "vault")]
fn vault_names_are_accepted_as_the_vault_cli_prints_them() {
    let with = |name: &str, value: &str| with_vault().variable(name, value);
    assert!(with("PEAT_VAULT_MOUNT", "transit/").load().is_ok());
    assert!(with("PEAT_VAULT_ADDR", "HTTPS://vault.example:8200/").load().is_ok());
    let key = with("PEAT_VAULT_TRANSIT_KEY", "transit/keys/peat");
    assert_rejected(&key, &["set the mount path in vault_mount"]);
    assert_rejected(&with("PEAT_VAULT_TOKEN", "canary\ncanary"), &["multiple lines"]);
}

#[test]
fn initial_peers_are_ignored_by_a_node_that_has_data() {
    let moved = || member().variable("PEAT_PEER_BIND", "127.0.0.1:7009");
    assert_rejected(&moved(), &["own address 127.0.0.1:7009 is missing"]);
    assert!(moved().file("./data/CURRENT", "").load().is_ok());
}

#[test]
fn every_setting_with_a_unit_of_time_rejects_capital_m() {
    let timed: Vec<_> =
        settings().filter(|setting| duration::Unit::of_name(setting.key).is_some()).collect();
    assert!(timed.len() >= 19, "found only {timed:?}");
    for setting in timed {
        let environment = FakeEnvironment::default().variable(setting.environment, "6M");
        assert_rejected(&environment, &[setting.key, "6m for minutes", "180d for months"]);
    }
}

#[test]
fn durations_are_converted_to_the_unit_of_the_setting() {
    let config = FakeEnvironment::default()
        .file("/f", "[backup]\ninterval_s = \"2h\"")
        .variable("PEAT_CONFIG", "/f")
        .variable("PEAT_DRAIN_LEAD_MS", "1.5s")
        .variable("PEAT_SCRUB_INTERVAL_S", "90")
        .load()
        .unwrap();
    assert_eq!(config.backup.interval_s, 7200);
    assert_eq!(config.gateway.drain_lead_ms, 1500);
    assert_eq!(config.storage.scrub_interval_s, 90);

    let fraction = FakeEnvironment::default().variable("PEAT_SCRUB_INTERVAL_S", "1500ms");
    assert_rejected(&fraction, &["a whole number of seconds"]);
    let rate = FakeEnvironment::default().variable("PEAT_SCRUB_MIB_PER_S", "1m");
    assert_rejected(&rate, &["not a non-negative integer"]);
}
