//! Pruning, changes that need a flag or can't be made, missing permissions, and failures halfway.

use serde_json::{Value, json};

use super::{Site, assert_has};
use crate::support::device_fleet::DeviceFleet;
use crate::support::response_dropper::ResponseDropper;
use crate::support::{self, ports};

const FULL: &str = "version: 1
organizations:
  - org_id: acme
    formations: [{app_id: field}, {app_id: depot}]
    rules:
      - {label: all, when: {claim: a, present: true}, tier: Endpoint}
    sinks:
      - {name: files, sink_type: {File: {name: f}}, filter: {app_ids: [depot]}}
  - org_id: other
    formations: [{app_id: field}]
";

/// Returns a file that has only these lines for `acme`.
fn acme(lines: &[&str]) -> String {
    format!("version: 1\norganizations:\n  - org_id: acme\n    {}\n", lines.join("\n    "))
}

#[test]
fn prune_deletes_only_what_the_files_cover_and_dangerous_changes_need_a_flag() {
    support::runtime().block_on(async {
        let site = Site::start(false).await;
        site.write("full.yaml", FULL);
        assert_has(
            &site.ok("apply -f full.yaml --dry-run"),
            &["+ create sink acme/files  (full.yaml:8)"],
        );
        assert!(site.column("/orgs", "org_id").await.is_empty());
        site.ok("apply -f full.yaml");
        assert_eq!(site.ok("diff -f full.yaml"), "No changes.\n");
        let before = site.ok("export");

        for (from, to, message) in [
            (
                "{app_id: depot}",
                "{app_id: depot, shared_port: true}",
                "shared_port can't be changed",
            ),
            ("File: {name: f}", "Webhook: {url: 'http://127.0.0.1:9/'}", "type can't be changed"),
            (
                "rules:",
                "rules:\n      - {label: new, when: {claim: b, present: true}, tier: Authority}",
                "priorities",
            ),
            ("acme\n", "acme\n    history_retention: {max_bytes: 1000000}\n", "deletes"),
        ] {
            site.write("next.yaml", FULL.replace(from, to));
            let compared = site.run("diff -f next.yaml");
            assert_has(&compared.stdout, &[message]);
            compared.failed(8);
            assert_has(&site.run("apply -f next.yaml --prune").failed(4), &["next.yaml:", message]);
        }
        site.write("next.yaml", FULL.replace(", {app_id: depot}", ""));
        let dangling = site.run("apply -f next.yaml --prune --delete-roots-of-trust").failed(4);
        assert_has(&dangling, &["next.yaml:8: sink acme/files: it refers to formation acme/depot"]);

        // Reading is enough for `diff`, and a missing permission stops `apply` before its first write.
        let token = async |role: &str| {
            let body = json!({ "name": role, "role": role, "org_id": "acme" });
            site.api.create("/access/tokens", &body).await["secret"].as_str().unwrap().to_owned()
        };
        let viewer = token("org-viewer").await;
        let operator = token("org-operator").await;
        site.write(
            "next.yaml",
            acme(&[
                "formations: [{app_id: new}]",
                "sinks: [{name: s, sink_type: {File: {name: s}}}]",
            ]),
        );
        site.run_as(&viewer, "diff -f next.yaml").failed(8);
        assert_has(
            &site.run_as(&operator, "apply -f next.yaml").failed(5),
            &["next.yaml:5:", "sink:reach-inside"],
        );
        assert_has(&site.run_as(&operator, "export").failed(5), &["--org"]);
        site.write("next.yaml", format!("all_organizations: true\n{}", acme(&[])));
        let partial = site.run_as(&viewer, "diff -f next.yaml").stdout;
        assert_has(&partial, &["don't cover all organizations", "in what could be compared"]);
        assert_eq!(site.ok("export"), before);

        site.write("next.yaml", acme(&["sinks:", "formations: [{app_id: field}]"]));
        assert_has(
            &site.ok("apply -f next.yaml"),
            &["Kept: sink acme/files", "Kept: formation acme/depot"],
        );
        site.run("diff -f next.yaml").failed(8);
        assert_has(&site.run("apply -f next.yaml --prune").failed(4), &["--delete-roots-of-trust"]);
        site.ok("apply -f next.yaml --prune --delete-roots-of-trust --dry-run");
        assert_eq!(site.ok("export"), before);
        assert_has(
            &site.ok("apply -f next.yaml --prune --delete-roots-of-trust"),
            &["2 to delete"],
        );
        assert_eq!(site.column("/orgs/acme/formations", "app_id").await, ["field"]);
        assert!(site.column("/orgs/acme/sinks", "name").await.is_empty());
        assert_eq!(site.column("/orgs/acme/policy-rules", "label").await, ["all"]);
        assert_eq!(site.column("/orgs/other/formations", "app_id").await, ["field"]);

        site.write(
            "next.yaml",
            format!(
                "all_organizations: true\n{}",
                acme(&["history_retention: {max_bytes: 1000000}"])
            ),
        );
        assert_has(
            &site.run("apply -f next.yaml --prune").failed(4),
            &["organization other", "--delete-history"],
        );
        site.ok("apply -f next.yaml --prune --delete-roots-of-trust --delete-history");
        assert_eq!(site.column("/orgs", "org_id").await, ["acme"]);
        assert_eq!(site.api.read("/orgs/acme/history").await["retention"]["max_bytes"], 1_000_000);
    });
}

#[test]
fn failure_halfway_lists_what_was_applied_and_a_repeat_finishes() {
    support::runtime().block_on(async {
        let site = Site::start(false).await;
        site.write(
            "full.yaml",
            FULL.replace("{app_id: depot}", "{app_id: depot, shared_port: true}"),
        );
        let output = site.run("apply -f full.yaml");
        assert_has(
            &output.stdout,
            &[
                "applied: create formation acme/field",
                "failed: create formation acme/depot",
                "not attempted: create sink",
            ],
        );
        assert_has(&output.failed(1), &["full.yaml:4:", "PEAT_MESH_SHARED_PORT", "applied 3 of 7"]);

        // The rule is stored, but its response is lost. Its generated ID must not lead to a second one.
        site.write("full.yaml", FULL);
        let port = ports::free();
        let proxy = ResponseDropper::start(
            port,
            site.cluster.nodes[0].http_port,
            b"POST /orgs/acme/policy-rules",
        )
        .await;
        proxy.arm();
        let output = site.run(&format!("apply -f full.yaml -o json --url http://127.0.0.1:{port}"));
        let report: Value = serde_json::from_str(&output.stdout).unwrap();
        let results: Vec<_> =
            report["changes"].as_array().unwrap().iter().map(|one| &one["result"]).collect();
        assert_eq!(results, ["applied", "applied", "unknown", "planned"]);
        output.failed(7);

        assert_has(&site.ok("apply -f full.yaml"), &["applied 1 of 1"]);
        assert_eq!(site.column("/orgs/acme/policy-rules", "label").await, ["all"]);
        site.ok("diff -f full.yaml");
    });
}

#[test]
fn mesh_access_that_disconnects_a_device_needs_a_flag() {
    support::runtime().block_on(async {
        let site = Site::start(false).await;
        let fleet = DeviceFleet::start(&site.api, 1, 0, 1).await;
        let formation = "/orgs/acme/formations/field";
        support::wait_for("the device", std::time::Duration::from_secs(60), || async {
            let devices = site
                .api
                .get_json(&format!("{formation}/affected-devices?mesh_access=certified"))
                .await?;
            devices.get(0).map(drop).ok_or_else(|| fleet.status())
        })
        .await;
        site.write(
            "next.yaml",
            acme(&["formations: [{app_id: field, enrollment: {mesh_access: certified}}]"]),
        );
        assert_has(
            &site.run("apply -f next.yaml").failed(4),
            &["next.yaml:4:", "--disconnect-devices"],
        );
        site.ok("apply -f next.yaml --disconnect-devices");
        assert_eq!(site.api.read(formation).await["enrollment"]["mesh_access"], "certified");
    });
}

#[test]
fn collection_policies_round_trip_and_those_that_delete_need_a_flag() {
    support::runtime().block_on(async {
        let site = Site::start(false).await;
        let file = |after_ms: u64| {
            let policies = format!("[{{collection: 'nats.*', expire_after_ms: {after_ms}}}]");
            let entry = format!(
                "collection_policies: [{{app_id: field, preset: true, policies: {policies}}}]"
            );
            acme(&["formations: [{app_id: field}]", &entry])
        };
        site.write("acme.yaml", file(60_000));
        site.ok("apply -f acme.yaml");
        let stored = site.api.read("/orgs/acme/formations/field/policies").await;
        assert_eq!(
            stored["policies"][0],
            json!({"collection": "nats.*", "expire_after_ms": 60_000})
        );
        assert_eq!(stored["policies"][1]["collection"], "beacons");
        site.write("exported.yaml", site.ok("export"));
        for name in ["acme", "exported"] {
            assert_eq!(site.ok(&format!("diff -f {name}.yaml")), "No changes.\n");
        }

        site.write("acme.yaml", file(1));
        assert_has(
            &site.run("apply -f acme.yaml").stderr,
            &["expire_after_ms must be at least 1000 ms"],
        );
        site.write("acme.yaml", file(30_000));
        assert_has(&site.run("apply -f acme.yaml").stderr, &["--delete-history"]);
        site.ok("apply -f acme.yaml --delete-history");
    });
}
