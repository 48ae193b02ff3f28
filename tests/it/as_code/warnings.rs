//! `apply` warns before it exposes data, drops events or undoes an operator's decision, and keeps a renamed sink.

use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::json;

use super::{Site, assert_has};
use crate::support::cluster::ADMIN_TOKEN;
use crate::support::device_fleet::DeviceFleet;
use crate::support::{NOT_INSTALLED, runtime, wait_for};

const SINKS: &str = "/orgs/acme/sinks";

fn declare(site: &Site, sinks: &str) {
    site.write("acme.yaml", format!("{{version: 1, organizations: [{{org_id: acme, formations: [{{app_id: north}}], sinks: [{sinks}]}}]}}"));
}

/// Runs `apply` on a terminal, types a reply, and returns the exit code.
fn reply(site: &Site, reply: &str) -> Option<i32> {
    let line = format!("{} apply -f acme.yaml", env!("CARGO_BIN_EXE_peat-gateway"));
    let mut script = Command::new("script");
    script
        .args(["--quiet", "--return", "--command", &line, "/dev/null"])
        .current_dir(&site.directory);
    script.env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN).env("PEAT_URL", site.cluster.nodes[0].url());
    let mut child =
        script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect(NOT_INSTALLED);
    let mut terminal = child.stdin.take().expect("stdin is piped");
    writeln!(terminal, "{reply}").expect("the reply is typed");
    let output = child.wait_with_output().expect("the command exits");
    assert_has(&String::from_utf8_lossy(&output.stdout), &["Continue? [y/N]"]);
    output.status.code()
}

#[test]
fn risky_changes_are_named_confirmed_on_a_terminal_and_fatal_on_request() {
    runtime().block_on(async {
        let site = Site::start(false).await;
        let sink = "name: out, sink_type: {File: {name: out}}";
        declare(&site, &format!("{{{sink}, redact: {{drop: [ssn]}}, filter: {{collections: [units]}}, options: {{keep_fields: [a]}}}}"));
        site.ok("apply -f acme.yaml --fail-on-warning");
        site.ok("diff -f acme.yaml");
        assert_has(&site.ok("export"), &["keep_fields"]);
        site.ok("sink pause out --org acme");
        site.ok("formation suspend north --org acme");

        declare(&site, &format!("{{{sink}}}"));
        let warnings = ["exposes the field 'ssn'", "exposes all fields", "widens the filter to all collections", "resumes the sink", "resumes the formation"];
        assert_has(&site.ok("apply -f acme.yaml --dry-run"), &warnings);
        assert_has(&site.run("apply -f acme.yaml --fail-on-warning").failed(4), &["warnings (5)", "nothing was changed"]);
        assert_eq!(reply(&site, "n"), Some(4));
        assert_eq!(site.column(SINKS, "enabled").await, [false]);
        assert_eq!(reply(&site, "y"), Some(0));
        site.ok("diff -f acme.yaml");

        site.ok("sink pause out --org acme");
        assert_has(&site.run("apply -f acme.yaml").failed(4), &["add --yes"]);
        assert_has(&site.ok("apply -f acme.yaml --yes"), &["resumes the sink", "applied"]);
    });
}

#[test]
fn a_renamed_sink_keeps_its_backlog_and_a_pruned_one_warns_about_it() {
    runtime().block_on(async {
        let site = Site::start(false).await;
        let field = DeviceFleet::start(&site.api, 1, 0, 1).await;
        let apply = |name: &str, rest: &str, options: &str| {
            let sinks = format!("[{{name: {name}, enabled: false, {rest}}}]");
            site.write(
                "acme.yaml",
                format!("{{version: 1, organizations: [{{org_id: acme, sinks: {sinks}}}]}}"),
            );
            site.run(&format!("apply -f acme.yaml --fail-on-warning{options}"))
        };
        apply("first", "sink_type: {File: {name: a}}", "").failed(0);
        let ids = site.column(SINKS, "sink_id").await;
        field.put("units:1", 1);
        wait_for("a backlog", Duration::from_secs(60), || async {
            let cursor = site.run("sink cursor first --org acme -o json").json();
            if cursor["lag"] == 1 { Ok(()) } else { Err(cursor) }
        })
        .await;

        for (name, rest, options) in [
            ("second", "sink_type: {File: {name: a}}", ""),
            ("third", "sink_type: {File: {name: a}}, attempts_max: 3", " --prune"),
            ("fourth", "sink_type: {File: {name: b}}, renamed_from: Third", " --prune"),
        ] {
            apply(name, rest, options).failed(0);
            assert_eq!(
                (site.column(SINKS, "name").await, site.column(SINKS, "sink_id").await),
                (vec![json!(name)], ids.clone())
            );
            site.ok("diff -f acme.yaml");
        }
        let replaced = apply("fifth", "sink_type: {File: {name: c}}", " --prune");
        assert_has(&replaced.stdout, &["drops undelivered events (1)", "renamed_from"]);
        replaced.failed(4);
    });
}

#[test]
fn no_changes_comes_with_a_hint_after_a_changed_reference_or_a_deleted_list() {
    runtime().block_on(async {
        let mut site = Site::start(false).await;
        site.set("OLD", "token");
        let hook = |variable: &str| {
            let destination = "sink_type: {Webhook: {url: 'http://127.0.0.1:9/'}}";
            format!(
                "{{name: hook, {destination}, credentials: {{bearer_token: {{env: {variable}}}}}}}"
            )
        };
        declare(&site, &hook("OLD"));
        site.ok("apply -f acme.yaml");
        declare(&site, &hook("NEW"));
        let output = site.ok("apply -f acme.yaml");
        assert_has(&output, &["sink acme/hook, from the variable NEW"]);
        assert_has(
            output.lines().last().unwrap(),
            &["No changes", "reference", "--update-secrets"],
        );
        assert!(!output.contains("Not managed"), "{output}");

        site.ok("org create other");
        site.write("acme.yaml", "{version: 1, organizations: [{org_id: acme}]}");
        assert_has(
            &site.ok("apply -f acme.yaml --prune"),
            &[
                "Not managed: organizations (1) of the platform",
                "Not managed: formations (1), sinks (1) of acme",
                "`sinks: []`",
                "No changes in what the files manage.",
            ],
        );
        let report = site.run("diff -f acme.yaml -o json").json();
        assert_eq!(report["not_managed"][2], json!({"kind": "sink", "org_id": "acme", "count": 1}));
    });
}
