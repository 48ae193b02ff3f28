//! Every resource has an update that keeps what it omits, and a replacement says what it resets.

use serde_json::json;

use super::{ok, site};
use crate::support::site::{TIMEOUT, run};
use crate::support::wait_for;
use crate::support::webhook::Receiver;

#[test]
fn an_update_changes_only_what_it_names() {
    run(async || {
        let site = site().await;
        site.json("sink create --name out --file out");
        for (create, update, pointer, value) in [
            (
                "formation policy set field tracks --expire-after 1d --version-field at --yes",
                "formation policy update field tracks --keep-versions 1h",
                "/policies/0/keep_versions_ms",
                json!(3_600_000),
            ),
            (
                "rule create --label r --claim a=b --tier edge --permit relay --valid-for 1d --priority 7 --formation field",
                "rule update r --priority 8",
                "/priority",
                json!(8),
            ),
            (
                "sink decode out --records --yes",
                "sink decode out --decrypt --merge --yes",
                "/decrypt",
                json!(true),
            ),
            (
                "notifier set ops --webhook http://127.0.0.1:9/ --format slack --delay 5s",
                "notifier set ops --delay 6s",
                "/delay_ms",
                json!(6000),
            ),
            (
                "formation settings field certificate_warning_ms=2d",
                "formation settings field",
                "/certificate_warning_ms",
                json!(172_800_000),
            ),
        ] {
            let mut expected = site.json(create);
            let updated = site.json(update);
            let (parent, name) = pointer.rsplit_once('/').unwrap();
            expected.pointer_mut(parent).unwrap()[name] = value;
            for (name, value) in updated.as_object().unwrap() {
                let is_generated =
                    ["revision", "changed_at", "signing_secret"].contains(&name.as_str());
                assert!(is_generated || expected[name] == *value, "{update}: {name} in {updated}");
            }
        }
        assert!(
            site.cli("formation get field --org acme").stdout.contains("certificate_warning_ms")
        );
        assert!(site.cli("sink get out --org acme").stdout.contains("decoding.decrypt"));

        let unset = site.json("formation policy update field tracks --unset keep-versions --yes");
        assert!(
            unset["policies"][0]["keep_versions_ms"].is_null()
                && unset.to_string().contains("86400000")
        );
        let replaced = site.cli("formation policy set field tracks --keep-versions 1h --org acme");
        assert!(replaced.code == 0 && replaced.stderr.contains("expire_after_ms"), "{replaced:?}");

        site.operator.run("peat-gateway org set-retention acme --max-age 90d --yes");
        let merged =
            site.cli("org set-retention acme --max-bytes 1GiB --merge --yes -o json").json();
        assert_eq!(
            merged["retention"],
            json!({ "max_age_ms": 7_776_000_000_u64, "max_bytes": 1 << 30 })
        );
    });
}

#[test]
fn forwarding_keeps_its_credentials_only_for_the_same_destination() {
    run(async || {
        let site = site().await;
        let siem = Receiver::start().await;
        let secret = "whsec_Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5";
        siem.trust(secret);
        let credentials = json!({ "signing_secret": secret, "bearer_token": "kept" });
        let body = json!({ "sink_type": { "Webhook": { "url": siem.url } }, "credentials": credentials, "checkpoints_only": true });
        ok(&site, "PUT /orgs/acme/audit/forwarding", body).await;
        let updated = site.json("audit forward update --checkpoints-only=false");
        assert_eq!(updated["forwarding"]["sink_type"]["Webhook"]["url"], siem.url);
        let (headers, _) = wait_for("an entry", TIMEOUT, || {
            std::future::ready(siem.requests().pop().ok_or("none"))
        })
        .await;
        assert_eq!(headers["authorization"], "Bearer kept");
        let moved =
            site.cli("audit forward update --webhook http://127.0.0.1:9/ --org acme").failed(4);
        assert!(moved.contains("inherit the credentials"), "{moved}");
    });
}

#[test]
#[cfg(feature = "s3")]
fn a_bucket_is_named_and_not_dropped_unasked() {
    use serde_json::Value;

    use super::{call, sink};
    use crate::support::cluster::ADMIN_TOKEN;

    run(async || {
        let site = site().await;
        let keys = site.operator.folder.join("keys.json");
        std::fs::write(keys, r#"{"user": "id", "password": "key"}"#).unwrap();
        let path = sink(
            &site,
            "--s3 s3://bucket/events --s3-endpoint http://127.0.0.1:9 --credentials-file keys.json",
        );
        assert_eq!(ok(&site, &format!("GET {path}"), Value::Null).await["destination_kind"], "s3");
        assert!(site.cli("sink list --org acme").stdout.contains("s3 s3://bucket/events"));
        let patch = json!({ "options": { "presence": true } });
        let rejected = call(&site, ADMIN_TOKEN, &format!("PATCH {path}"), patch).await;
        assert_eq!(rejected["errors"][0]["pointer"], "/options/s3", "{rejected}");
    });
}
