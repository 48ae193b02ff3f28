//! A KMS region that is down: a restore with the replica of a multi-Region key, and a new cluster.

use std::sync::Arc;

use axum::http::{HeaderMap, StatusCode};
use serde_json::Value;
use tokio::net::TcpListener;

use super::{Site, TIMEOUT, run};
use crate::support::cluster::Cluster;
use crate::support::key_servers::Kms;
use crate::support::{ports, wait_for};

/// Serves one region's replica of `key`, and returns the variables that select it. The emulator can't decrypt with a
/// multi-Region key, so each region forwards to the same ordinary key.
async fn region(kms: &Arc<Kms>, key: &str, name: &str) -> Vec<(&'static str, String)> {
    let arn = key.replace(Kms::REGION, name).replace("key/", "key/mrk-");
    let shared = (kms.clone(), key.to_owned(), arn.clone());
    let forward = async move |headers: HeaderMap, body: String| {
        let (kms, key, arn) = shared;
        let mut body: Value = serde_json::from_str(&body).expect("JSON");
        if std::mem::replace(&mut body["KeyId"], key.into()) != arn {
            return Err((StatusCode::SERVICE_UNAVAILABLE, "that region is down".to_owned()));
        }
        let operation =
            headers["x-amz-target"].to_str().expect("text").trim_start_matches("TrentService.");
        kms.call(operation, body)
            .await
            .map(axum::Json)
            .map_err(|error| (StatusCode::BAD_REQUEST, error))
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(forward)).into_future());
    kms.variables()
        .into_iter()
        .chain([("AWS_ENDPOINT_URL", url), ("PEAT_KMS_KEY_ARN", arn)])
        .collect()
}

#[test]
fn a_backup_restores_with_the_replica_while_the_first_region_is_down() {
    run(async || {
        let Some(kms) = Kms::start("a restore with a replica key, against an emulator").await
        else {
            return;
        };
        let key = kms.make_key().await;
        let kms = Arc::new(kms);
        let mut site = Site::start(1, region(&kms, &key, "us-east-1").await).await;
        let credentials = site.json("formation credentials field")["credentials"].clone();
        site.cluster.wait_recovery_logs().await;
        site.operator.run("peat-gateway snapshot save today.snapshot");
        site.cluster.nodes[0].kill();

        site.operator.variables.extend(region(&kms, &key, "us-west-2").await);
        site.operator.url = format!("http://{}", site.operator.bind);
        let _node = site.operator.run_page("restore.md").await;
        assert_eq!(site.json("formation credentials field")["credentials"], credentials);
        site.operator
            .run("peat-gateway formation create second --org acme; peat-gateway keys rotate");
        let status = site.cli("keys status -o json").json();
        assert!(
            status["sealing"].as_str().is_some_and(|name| name.contains("us-west-2")),
            "{status}"
        );
    });
}

/// A node used to be ready as soon as it led, so a script's first write failed if the key provider was slow.
#[test]
fn a_new_cluster_is_not_ready_before_its_key_provider_has_responded() {
    run(async || {
        let mut cluster = Cluster::prepare(1);
        for (name, value) in [
            ("AWS_ENDPOINT_URL", format!("http://127.0.0.1:{}", ports::free()).as_str()),
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("PEAT_KMS_KEY_ARN", "arn:aws:kms:us-east-1:123456789012:key/down"),
        ] {
            cluster.set(name, value);
        }
        cluster.start_all();
        let api = cluster.api(0);
        wait_for("the node to lead, and wait for its key", TIMEOUT, || async {
            let response = api.get("/readyz").await?;
            assert_ne!(response.status, 200, "the node is ready, but can't write");
            response.body.contains("initial settings").then_some(()).ok_or(response.body)
        })
        .await;
    });
}
