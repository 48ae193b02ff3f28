//! Importing a redb file that contains everything the old gateway's API allowed.

use std::fs;

use serde_json::{Value, json};

use super::store::{DATA_KEY, OldStore, THEN, encrypt, genesis, locally_wrapped, secret};
use super::{
    LEFT_OUT, assert_authority, assert_finding, assert_no_secrets, enroll, import_command, report,
    token,
};
use crate::support::api::Api;
use crate::support::cli::{self, finish, text};
use crate::support::cluster::{Cluster, KEK};
use crate::support::{self, now_ms};

fn untidy_store() -> OldStore {
    let mut old = OldStore::default();
    old.organization("acme", json!({"display_name": "", "region": "north"}));
    old.formation("acme", "field", "Controlled", Some(&locally_wrapped()));
    let clusters_key = hex::FromHex::from_hex(KEK).expect("a key");
    old.formation("acme", "same-key", "Strict", Some(&encrypt(&clusters_key, &DATA_KEY)));
    old.formation("acme", "fair", "Open", None);
    old.formation("acme", "peat", "Strict", None);
    old.formation("acme", "lost", "Controlled", Some(&[1; 60]));
    old.formation("acme", "swapped", "Controlled", None);
    old.put("genesis", &["acme", "swapped"], genesis("other", "swapped").encode().to_vec());
    old.token(
        "acme",
        "field",
        "one left",
        json!({"max_uses": 3, "uses": 2, "expires_at": now_ms() + 3_600_000}),
    );
    old.token("acme", "field", "used up", json!({"max_uses": 1, "uses": 1}));
    old.token("acme", "field", "revoked", json!({"revoked": true}));
    old.token("acme", "field", "expired", json!({"expires_at": THEN}));
    old.token("acme", "field", "malformed", json!({"uses": secret("malformed")}));
    old.token("acme", "deleted", "orphan", json!({}));
    old.token("acme", "lost", "of lost", json!({}));
    old.provider("acme", "00aa", json!({}));
    old.provider("acme", "00bb", json!({"enabled": false}));
    old.rule("acme", "01aa", json!({"permissions": u32::MAX}));
    old.rule("acme", "01bb", json!({"claim_value": ""}));
    old.sink(
        "acme",
        "02aa",
        json!({"Webhook": {"url": "https://user:canary@hooks.example.com/peat"}}),
    );
    old.sink("acme", "02bb", json!({"Nats": {"subject_prefix": "cdc"}}));
    old.sink("acme", "02cc", json!({"Webhook": {"url": "ftp://hooks.example.com"}}));
    old.put("cdc_cursors", &["acme", "field", "notes:1"], Vec::new());
    old.enrollment(
        "acme",
        1,
        json!({"idp_id": "token", "subject": format!("token:{}", secret("used up"))}),
    );
    old.enrollment(
        "acme",
        2,
        json!({"idp_id": "00aa", "subject": "admin", "decision": {"Denied": {"reason": "no"}}}),
    );
    old.enrollment("acme", 3, json!({}));
    for org in ["ACME", "system", "taken"] {
        old.organization(org, json!({"created_at": THEN + 1}));
        old.formation(org, "field", "Controlled", None);
    }
    old.rule("gone", "03aa", json!({}));
    old
}

#[test]
fn a_redb_file_is_imported_with_a_report_of_everything_that_was_changed_or_left_out() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start(1).await;
        let api = cluster.any();
        let directory = cluster.directory().join("old");
        api.create("/orgs", &json!({"org_id": "taken", "display_name": "Someone else"})).await;
        let file = directory.join("gateway.redb");
        fs::create_dir(&directory).expect("a directory");
        untidy_store().write_redb(&file);
        assert!(redb::ReadOnlyDatabase::open(&file).is_err(), "the file needs recovery");
        let original = fs::read(&file).expect("the file");
        let import = |more: &[&str]| {
            import_command(&cluster, &[&["--redb", text(&directory)], more].concat())
        };

        let writer = fs::File::open(&file).expect("the file");
        writer.lock().expect("the old gateway's lock");
        assert!(finish(import(&[])).failed(4).contains("the old gateway still has it open"));
        drop(writer);
        let other = cluster.directory().join("other");
        for (content, why) in [
            (&original[..original.len() / 16], "redb file"),
            (b"text", "an intact redb file"),
            (b"", "no table"),
        ] {
            fs::write(&other, content).expect("a file");
            assert!(
                finish(import_command(&cluster, &["--redb", text(&other)])).failed(1).contains(why)
            );
        }
        assert!(finish(import(&["--rename", "Acme=a"])).failed(2).contains("no such ID"));

        let error = finish(import(&["--dry-run", "--report", text(&file)])).failed(2);
        assert!(error.contains("isn't an earlier report"), "{error}");

        let mut planned = report(import(&["--dry-run"]), LEFT_OUT);
        assert_eq!(api.read("/orgs").await.as_array().map(Vec::len), Some(1));
        let done = report(import(&[]), LEFT_OUT);
        planned["dry_run"] = false.into();
        assert_eq!(planned, done, "the dry run predicts the import");
        check_report(&done);
        check_resources(&api).await;
        check_audit(&cluster).await;
        assert_eq!(api.read("/orgs/taken/formations").await, json!([]));

        let saved = cluster.directory().join("report.json");
        let renames = ["ACME=acme-2", "system=operations", "taken=mine", "acme/peat=main"];
        let renames = renames.map(|rename| format!("--rename={rename}"));
        let output = finish(import(
            &[&renames.each_ref().map(String::as_str)[..], &["--report", text(&saved)]].concat(),
        ));
        assert_no_secrets(&output);
        let rows: Vec<_> = output
            .stdout
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
            .collect();
        assert!(rows.contains(&"organization 4 3 1 0 0".to_owned()), "{output:?}");
        assert!(output.stderr.contains("importing: 32 of 32 rows, 100 %"), "{output:?}");
        let saved: Value =
            serde_json::from_slice(&fs::read(saved).expect("a report")).expect("JSON");
        assert_finding(&saved, "changed organization system", "its ID is now operations");
        let earlier = cluster.directory().join("report.json");
        finish(import(&["--dry-run", "--report", text(&earlier)])).failed(LEFT_OUT);
        assert_authority(&api, "acme-2", "field", ("ACME", "field")).await;
        assert_authority(&api, "acme", "main", ("acme", "peat")).await;
        assert!(fs::read(&file).expect("the file") == original, "the old store is unchanged");
        assert_eq!(fs::read_dir(&directory).expect("a directory").count(), 1);
    });
}

fn check_report(report: &Value) {
    for (what, reason) in [
        ("changed organization acme", "display name was empty"),
        ("changed organization acme", "unknown field `region`"),
        ("changed organization acme", "default-allow is gone"),
        (
            "changed organization acme",
            "200 devices and 300 documents per formation are now enforced",
        ),
        ("note organization acme", "formations exceed the quota of 1"),
        ("left_out organization ACME", "differs only in case"),
        ("left_out formation ACME", "the organization was left out"),
        ("left_out organization system", "--rename system=NEW"),
        ("left_out organization taken", "already exists"),
        ("left_out formation taken", "the organization was left out"),
        ("left_out formation acme", "--rename acme/peat=NEW"),
        ("left_out formation acme", "set the old gateway's PEAT_KEK"),
        ("left_out formation acme", "belongs to another mesh"),
        ("changed formation acme", "--allow-unsigned-for"),
        ("obsolete token acme", "expired"),
        ("obsolete token acme", "formation deleted no longer exists"),
        ("left_out token acme", "`uses` has an unexpected value"),
        ("left_out token acme", "formation lost was left out"),
        ("changed provider acme", "the audience \"gateway\""),
        ("changed rule acme", "now 15 instead of 4294967295"),
        ("obsolete rule acme", "empty"),
        ("obsolete rule gone", "the organization no longer exists"),
        ("changed sink acme", "paused"),
        ("note sink acme", "PEAT_CDC_NATS_URL"),
        ("left_out sink acme", "invalid_sink_type"),
        ("obsolete cursor acme", "1 record"),
    ] {
        assert_finding(report, what, reason);
    }
}

/// Returns the values at these JSON pointers.
fn pick<const N: usize>(record: &Value, pointers: [&str; N]) -> Value {
    pointers
        .into_iter()
        .map(|pointer| record.pointer(pointer).cloned().unwrap_or_default())
        .collect()
}

async fn check_resources(api: &Api) {
    let quotas = ["/display_name", "/quotas/max_formations", "/quotas/max_enrollments_per_hour"];
    assert_eq!(pick(&api.read("/orgs/acme").await, quotas), json!(["acme", 1, 500]));
    for (app, policy, shares) in
        [("field", "Controlled", true), ("fair", "Open", false), ("same-key", "Strict", true)]
    {
        let formation = api.read(&format!("/orgs/acme/formations/{app}")).await;
        let fields = [
            "/enrollment_policy",
            "/enrollment/shares_secret",
            "/enrollment/certificate_validity_ms",
        ];
        assert_eq!(pick(&formation, fields), json!([policy, shares, 86_400_000]));
        assert_eq!(formation["enrollment"]["adopts_certificates"], true);
        assert_authority(api, "acme", app, ("acme", app)).await;
    }
    let fields = ["/uses", "/max_uses", "/created_at", "/tier"];
    assert_eq!(pick(&token(api, "one left").await, fields), json!([2, 3, THEN + 1, "Endpoint"]));
    assert_eq!(enroll(api, "fair", "one left").await.status, 401);
    let enrolled = enroll(api, "field", "one left").await;
    assert_eq!(enrolled.json()["mesh_id"], genesis("acme", "field").mesh_id(), "{}", enrolled.body);
    for label in ["one left", "used up", "revoked", "expired", "orphan", "never existed"] {
        assert_eq!(enroll(api, "field", label).await.json()["code"], "token_refused", "{label}");
    }
    let provider = api.read("/orgs/acme/idps/00aa").await;
    let fields = ["/used_for", "/audiences", "/has_secret", "/enabled"];
    assert_eq!(pick(&provider, fields), json!([["devices"], ["gateway"], true, true]));
    assert_eq!(api.read("/orgs/acme/idps/00bb").await["enabled"], false);
    let rules = api.read("/orgs/acme/policy-rules").await;
    let fields = ["/0/rule_id", "/0/claim_value", "/0/tier", "/0/permissions", "/1"];
    assert_eq!(pick(&rules, fields), json!(["01aa", "pilot", "Infrastructure", 15, null]));
    let sink = api.read("/orgs/acme/sinks/02aa").await;
    let fields = ["/enabled", "/created_at", "/sink_type/Webhook/url"];
    assert_eq!(pick(&sink, fields), json!([false, THEN, "https://hooks.example.com/peat"]));
}

async fn check_audit(cluster: &Cluster) {
    let api = cluster.any();
    let entries = api.read("/orgs/acme/audit?action=imported_enrollment").await;
    let by_token = format!(
        "imported:token:{}",
        token(&api, "used up").await["token_id"].as_str().expect("an ID")
    );
    let fields = ["/timestamp_ms", "/actor/principal", "/result", "/details/0/name"];
    let found: Vec<_> =
        entries.as_array().into_iter().flatten().map(|entry| pick(entry, fields)).collect();
    let expected = [
        json!([THEN + 3, "imported:anonymous", "done", "imported_at"]),
        json!([THEN + 2, "imported:admin", "denied", "imported_at"]),
        json!([THEN + 1, by_token, "done", "imported_at"]),
    ];
    assert_eq!(found, expected);
    // Searches by time use the original times, and still find the entries around the imported ones.
    let second = format!("from={}&until={}", THEN + 2, THEN + 3);
    let found = api.read(&format!("/orgs/acme/audit?{second}")).await;
    assert_eq!(pick(&found, ["/0/timestamp_ms", "/1"]), json!([THEN + 2, null]));
    assert_eq!(api.read(&format!("/orgs/acme/audit/count?{second}")).await["count"], 1);
    let created_at = &api.read("/orgs/acme").await["created_at"];
    let since = api.read(&format!("/orgs/acme/audit?from={created_at}")).await.to_string();
    assert!(since.contains("create_organization") && since.contains("import_audit"), "{since}");
    assert!(!since.contains("imported_enrollment"), "{since}");

    api.create("/orgs/acme/audit/checkpoints", &json!({})).await;
    let exported =
        cli::run(&["audit", "export", "--org", "acme", "--url", &cluster.nodes[0].url()]);
    assert_no_secrets(&exported);
    assert!(exported.stdout.contains("imported_enrollment"), "{exported:?}");
    let file = cluster.directory().join("acme.jsonl");
    fs::write(&file, exported.stdout).expect("a file");
    let verified = cli::run(&["audit", "verify", text(&file)]);
    assert_eq!(verified.code, 0, "{verified:?}");
}
