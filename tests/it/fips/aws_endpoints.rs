//! `AWS_USE_FIPS_ENDPOINT`, as a proxy sees it. The proxy forwards nothing.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;

use super::run;
use crate::support::cluster::Cluster;
use crate::support::{self, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Records the hosts that clients ask for, and closes their connections.
struct Proxy {
    url: String,
    hosts: Arc<Mutex<BTreeSet<String>>>,
}

impl Proxy {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("its address"));
        let hosts = Arc::new(Mutex::new(BTreeSet::new()));
        let recorded = Arc::clone(&hosts);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let mut line = String::new();
                drop(BufReader::new(client).read_line(&mut line).await);
                let host = line.split(' ').nth(1).map(str::to_owned);
                recorded.lock().expect("not poisoned").extend(host);
            }
        });
        Self { url, hosts }
    }

    /// Returns a node that uses FIPS endpoints through this proxy.
    fn cluster(&self) -> Cluster {
        let mut cluster = Cluster::prepare(1);
        for (name, value) in [
            ("https_proxy", self.url.as_str()),
            ("no_proxy", ""),
            ("NO_PROXY", ""),
            ("AWS_USE_FIPS_ENDPOINT", "true"),
            ("AWS_ACCESS_KEY_ID", "peat"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ] {
            cluster.set(name, value);
        }
        cluster
    }

    async fn wait_for_exactly(&self, expected: &[&str]) {
        wait_for(&format!("requests for only {expected:?}"), TIMEOUT, || {
            let hosts = self.hosts.lock().expect("not poisoned");
            ready(if hosts.iter().eq(expected) { Ok(()) } else { Err(hosts.clone()) })
        })
        .await;
    }
}

#[test]
fn kms_is_reached_at_its_fips_endpoint() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let proxy = Proxy::start().await;
        let mut cluster = proxy.cluster();
        cluster.nodes[0].unset("PEAT_KEK");
        let arn = "arn:aws:kms:us-east-2:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab";
        cluster.set("PEAT_KMS_KEY_ARN", arn);
        cluster.start_all();
        proxy.wait_for_exactly(&["kms-fips.us-east-2.amazonaws.com:443"]).await;
    });
}

#[test]
fn backups_and_sinks_name_their_bucket_in_the_host_of_the_fips_endpoint() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let proxy = Proxy::start().await;
        let mut cluster = proxy.cluster();
        cluster.set("PEAT_BACKUP_DIR", "s3://backups/peat?region=us-gov-west-1");
        cluster.start_all();
        proxy.wait_for_exactly(&["backups.s3-fips.us-gov-west-1.amazonaws.com:443"]).await;

        let proxy = Proxy::start().await;
        let mut cluster = proxy.cluster();
        cluster.start_all();
        cluster.wait_ready().await;
        cluster.any().create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        let create = "sink create --org acme --aws-node-identity --s3-region us-east-2 --test --s3";
        let rejection = run(&cluster, &format!("{create} s3://data.lake")).failed(4);
        assert!(rejection.contains("a bucket without a dot"), "{rejection}");
        run(&cluster, &format!("{create} s3://lake")).failed(1);
        proxy.wait_for_exactly(&["lake.s3-fips.us-east-2.amazonaws.com:443"]).await;
    });
}
