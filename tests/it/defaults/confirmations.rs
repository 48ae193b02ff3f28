//! No terminal doesn't mean yes, and a flag changes only what it names.

use serde_json::json;

use crate::support::site::{Site, run};

#[test]
fn a_dangerous_change_needs_yes_and_changes_nothing_without_it() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        site.operator.run(
            "peat-gateway sink create --org acme --name out --file out --payload state --collection units --drop-field ssn
             peat-gateway formation create gate --org acme --policy strict
             peat-gateway formation policy update gate other --org acme --version-field at
             peat-gateway formation suspend field --org acme
             peat-gateway cluster settings --session-idle-ms 10m --banner-text RESTRICTED",
        );
        let edit = |from: &str, to: &str| {
            format!("sed 's/{from}/{to}/' all.yaml | peat-gateway apply -f -")
        };
        for line in [
            "peat-gateway sink update out --org acme --remove-drop-field ssn".to_owned(),
            "peat-gateway sink update out --org acme --collection '*'".to_owned(),
            "peat-gateway sink update out --org acme --retention 1h".to_owned(),
            "peat-gateway sink decode out --org acme --decrypt".to_owned(),
            "peat-gateway formation policy update gate units --org acme --expire-after 1h"
                .to_owned(),
            "peat-gateway org set-retention acme --max-age 1d".to_owned(),
            "peat-gateway audit retention --org acme --max-age 1d".to_owned(),
            edit("status: suspended", "status: active"),
            edit("policy: Strict", "policy: Open"),
            edit("session_idle_ms: 600000", "session_idle_ms: 900000"),
            edit("banner_text: .*", "banner_text: null"),
        ] {
            site.operator.run("peat-gateway export > all.yaml");
            let output = crate::support::cli::finish(site.operator.shell(&line));
            assert!(output.failed(4).contains("add --yes"), "{line}");
            site.operator.run("peat-gateway diff -f all.yaml");
            site.operator.run(&format!("{line} --yes; ! peat-gateway diff -f all.yaml"));
        }
        site.operator.run(
            "peat-gateway formation suspend gate --org acme
             peat-gateway sink delete out --org acme
             peat-gateway formation delete gate --org acme",
        );
    });
}

#[test]
fn a_flag_leaves_the_other_filters_and_redacted_fields_alone() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let mut expected = site.json(
            "sink create --name out --file out --formation field --collection a --kind change --key-prefix a: \
             --drop-field ssn --hash-field name",
        );
        for (flag, pointer, value) in [
            ("--drop-field phone", "/redact/drop", json!(["ssn", "phone"])),
            ("--hash-field email", "/redact/hash", json!(["name", "email"])),
            ("--key-prefix a:1", "/filter/key_prefixes", json!(["a:1"])),
            ("--collection b --yes", "/filter/collections", json!(["b"])),
            ("--kind tombstone --yes", "/filter/kinds", json!(["tombstone"])),
            ("--formation '*' --yes", "/filter/app_ids", json!([])),
        ] {
            *expected.pointer_mut(pointer).unwrap() = value;
            let updated = site.json(&format!("sink update out {flag}"));
            assert_eq!(updated["filter"], expected["filter"], "{flag}");
            assert_eq!(updated["redact"], expected["redact"], "{flag}");
        }
    });
}

#[test]
fn a_redaction_that_nearly_matches_stored_fields_needs_a_confirmation() {
    run(async || {
        let site = Site::start(1, Vec::new()).await;
        let mut device = site.join("unit", "");
        device.send(&json!({"key": "people:1", "fields": {"SSN": "1", "owner": {"ssn": "2"}}}));
        site.until("document list field", |all| all.to_string().contains("people:1")).await;
        site.operator.run(
            "peat-gateway org update acme --max-cdc-sinks 20
             peat-gateway sink create --org acme --name plain --file plain
             echo '{version: 1, organizations: [{org_id: acme, sinks: [
                 {name: filed, sink_type: {File: {name: filed}}, redact: {drop: [ssn]}}]}]}' > sink.yaml",
        );
        for line in [
            "sink create --org acme --file new --drop-field ssn",
            "sink update plain --org acme --hash-field ssn",
            "apply -f sink.yaml",
        ] {
            let before = site.json("sink list");
            let output = site.cli(line);
            let text = format!("{}{}", output.stdout, output.stderr);
            assert!(text.contains("'ssn' doesn't cover 'SSN', 'owner.ssn'"), "{line}: {text}");
            assert!(output.failed(4).contains("add --yes"));
            assert_eq!(site.json("sink list"), before);
            site.operator.run(&format!("peat-gateway {line} --yes"));
        }
        // What was confirmed, is covered or isn't delivered needs no confirmation.
        site.json("sink update plain --drop-field phone");
        site.json("sink create --file covered --drop-field ssn,SSN,owner.ssn");
        site.json("sink create --file filtered --drop-field ssn --collection orders");

        let body = json!({"sink_type": {"File": {"name": "api"}}, "redact": {"drop": ["ssn"]}});
        let api = site.cluster.any();
        let response = api.send(reqwest::Method::POST, "/orgs/acme/sinks", Some(&body), &[]).await;
        assert_eq!(response.unwrap().json()["code"], "similar_fields");
    });
}
