//! Credentials that the FIPS build rejects. `conversion` covers those that were stored earlier.

use serde_json::json;

use super::run;
use crate::support::cli::{finish, text};
use crate::support::cluster::{Cluster, command};
use crate::support::{self, ports};

const CREDS: &str = "-----BEGIN NATS USER JWT-----\neyJ0\n------END NATS USER JWT------\n\n\
                     -----BEGIN USER NKEY SEED-----\nSUAAAB\n------END USER NKEY SEED------\n";

#[test]
fn unbound_postgres_passwords_and_nats_creds_are_rejected_with_a_remedy() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        cluster.any().create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        let file = |name: &str, content: &str| {
            let path = cluster.directory().join(name);
            std::fs::write(&path, content).unwrap();
            format!("--credentials-file {}", text(&path))
        };
        let login = file("login", r#"{"user": "peat", "password": "canary"}"#);
        let server = format!("127.0.0.1:{}", ports::free());
        let postgres = format!("--postgres postgres://{server}/peat");
        let nats = format!("--nats cdc --nats-url nats://{server}");
        for sink in [
            format!("--postgres postgres://peat:canary@{server}/peat"),
            format!("{postgres} {login}"),
            format!("{postgres}?sslmode=verify-full {login}"),
            format!("{postgres}?sslmode=require&channel_binding=require {login}"),
            format!("{nats} {}", file("creds", CREDS)),
        ] {
            let rejection = run(&cluster, &format!("sink create --org acme {sink}")).failed(4);
            assert!(rejection.contains("FIPS build"), "{rejection}");
            assert!(rejection.contains("use a client certificate"), "{rejection}");
            assert!(!rejection.contains("canary"), "{rejection}");
        }

        let bound = "sslmode=verify-full&channel_binding=require";
        run(&cluster, &format!("sink create --org acme {postgres}?{bound} --schema bound {login}"))
            .json();
        // NATS sends a password as it is, so no cryptography is involved.
        run(&cluster, &format!("sink create --org acme {nats} {login}")).json();
        let user = file("user", r#"{"user": "peat"}"#);
        run(&cluster, &format!("sink create --org acme --name tables {postgres} {user}")).json();
        run(&cluster, &format!("sink update tables --org acme {login}")).failed(4);
    });
}

#[test]
fn creds_for_the_ingress_are_a_configuration_error() {
    let mut check = command();
    check.args(["config", "check"]).env("PEAT_INGRESS_NATS_URL", "nats://127.0.0.1:9");
    check.env("PEAT_INGRESS_NATS_CREDS", "ingress.creds");
    let output = finish(check);
    assert_ne!(output.code, 0);
    assert!(output.stderr.contains("ingress.nats_creds: the FIPS build"), "{output:?}");
}
