//! Sinks and backups use a bucket with Object Lock, a policy, a private CA and rotating keys, behind a proxy.

use std::fs;

use axum::http::Method;
use peat_gateway_mesh::node::Pacing;
use serde_json::json;

use super::{Fixture, TIMEOUT, run_paced};
use crate::support::bucket_front::{BucketFront, PROXIED_URL, Rules};
use crate::support::cli::{self, text};
use crate::support::object_store::ObjectStore;
use crate::support::{runtime, wait_for};

fn run(fixture: &Fixture, line: &str) -> cli::CommandOutput {
    cli::run(&Vec::from_iter(format!("{line} --url {}", fixture.cluster.nodes[0].url()).split(' ')))
}

#[test]
fn sinks_and_backups_meet_the_demands_of_a_production_bucket() {
    let servers = runtime();
    let folder = tempfile::tempdir().expect("a directory");
    let Some(store) = servers.block_on(ObjectStore::start()) else { return };
    let front = servers.block_on(BucketFront::start(&store));
    let [bundle, keys] = ["ca.pem", "keys"].map(|name| folder.path().join(name));
    let set_key = |id: &str| {
        fs::write(
            &keys,
            format!("[default]\naws_access_key_id = {id}\naws_secret_access_key = secret\n"),
        )
        .expect("a file");
    };
    fs::write(&bundle, &front.ca.pem).expect("a file");
    set_key("retired");
    front.set(Rules { is_locked: true, has_odd_keys: true, ..Rules::default() });
    let backups = format!("s3://lake/backups?endpoint={PROXIED_URL}");
    let kek = "ab".repeat(32);
    let settings = [
        ("https_proxy", front.proxy.as_str()),
        ("AWS_CA_BUNDLE", text(&bundle)),
        ("AWS_SHARED_CREDENTIALS_FILE", text(&keys)),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("PEAT_BACKUP_DIR", &backups),
        ("PEAT_BACKUP_KEEP", "1"),
        ("PEAT_KEK", &kek),
    ];
    run_paced(1, Pacing::Unlimited, &settings, async |fixture| {
        let bucket = format!("--s3 s3://lake/peat --s3-endpoint {PROXIED_URL} --aws-node-identity");
        let sink = &fixture.create_with(&format!("{bucket} --rotate-after 15m"));
        fixture.write(1, 1);
        fixture
            .until(sink, "status", |status| {
                status["reason"].to_string().contains("InvalidAccessKeyId")
            })
            .await;
        set_key("peat");
        fixture.wait_cursor(sink, 1, 0).await;
        assert_eq!(front.count("200 PUT", "/peat/acme/events/"), 1);

        for name in ["first", "second"] {
            run(&fixture, &format!("org create {name}")).failed(0);
            run(&fixture, "cluster backups --now").failed(0);
        }
        let snapshots =
            || fs::read_dir(store.download().join("backups")).expect("a folder").count() - 1;
        wait_for("the recovery log", TIMEOUT, || {
            std::future::ready(if front.count("200 POST", ".log?uploadId") > 0 {
                Ok(())
            } else {
                Err(())
            })
        })
        .await;
        assert_eq!(snapshots(), 1);

        // A backup whose predecessor can't be deleted is reported, but isn't repeated.
        front.set(Rules { denied: Some((Method::DELETE, ".enc")), ..Rules::default() });
        run(&fixture, "org create third").failed(0);
        let failed = format!("{:?}", run(&fixture, "cluster backups --now"));
        assert!(failed.contains("was saved, but") && failed.contains("AccessDenied"), "{failed}");
        assert!(!failed.contains("A policy denies this"), "{failed}");
        wait_for("the next backup to be an interval away", TIMEOUT, || {
            let status = run(&fixture, "cluster backups -o json").stdout;
            let status: serde_json::Value = serde_json::from_str(&status).expect("JSON");
            let [next, failed] =
                ["/next_at", "/failure/at"].map(|at| status[0]["backups"].pointer(at)?.as_u64());
            std::future::ready(if next > failed.map(|at| at + 600_000) {
                Ok(())
            } else {
                Err(status)
            })
        })
        .await;

        front.set(Rules { kms_key: Some("alias/lake"), ..Rules::default() });
        let create = format!("create {bucket} --file encrypted --test");
        let denied = fixture.sink(&create).failed(1);
        assert!(denied.contains("explicit deny") && denied.contains("kms_key_id"), "{denied}");
        fixture.sink(&format!("{create} --s3-kms-key-id alias/lake --s3-sse aes256")).failed(4);
        fixture.sink(&format!("{create} --s3-kms-key-id alias/lake")).failed(0);
    });
}

#[test]
fn a_backfill_neither_waits_for_the_interval_nor_stops_at_a_denied_folder() {
    let servers = runtime();
    let Some(store) = servers.block_on(ObjectStore::start()) else { return };
    let front = servers.block_on(BucketFront::start(&store));
    front.set(Rules { denied: Some((Method::PUT, "alerts")), ..Rules::default() });
    run_paced(1, Pacing::Unlimited, &[], async |fixture| {
        let login =
            fixture.file("login", &json!({ "user": "peat", "password": "secret" }).to_string());
        let sink = &fixture.create_with(&format!(
            "--s3 s3://lake --s3-endpoint {} --credentials-file {login} --rotate-after 15m --collection none",
            front.url
        ));
        (0..1001).for_each(|number| fixture.field.put(&format!("alerts:{number}"), 1));
        fixture.write(1100, 1);
        fixture.wait_cursor(sink, 2101, 0).await;
        fixture.sink(&format!("update {sink} --collection alerts,sensors --backfill --yes")).json();
        fixture.until(sink, "coverage", |coverage| coverage["backfills"] == json!([])).await;
        fixture.wait_cursor(sink, 2101, 1001).await;
        assert!(
            (2..6).contains(&front.count("200 PUT", "sensors")),
            "{}",
            front.count("200 PUT", "sensors")
        );
    });
}
