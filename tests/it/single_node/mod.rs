//! Devices, scripts, receivers and settings of the single-node gateway, after its meshes were taken over.

mod adoption;
mod clients;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::policy::Policy;
use reqwest::Method;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::import::store::{self, OldStore};
use crate::support::api::{Api, ApiResponse};
use crate::support::cli;
use crate::support::cluster::command;
use crate::support::runbook::run_page_in;

const FIELD: &str = "/orgs/acme/formations/field";

fn genesis(seed: u8) -> Genesis {
    Genesis::create("field", Policy::Controlled, 1, Zeroizing::new([seed; 32])).expect("a genesis")
}

/// Creates `acme/field` from the genesis with the seed 1.
async fn take_over(api: &Api) {
    api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
    let body = json!({"app_id": "field", "genesis": STANDARD.encode(genesis(1).encode())});
    api.create("/orgs/acme/formations", &body).await;
}

/// Sends a request to a route of `acme/field`, as the administrator.
async fn post(api: &Api, route: &str, body: &Value) -> ApiResponse {
    let path = format!("{FIELD}/{route}");
    api.send(Method::POST, &path, Some(body), &[]).await.expect("a response")
}

#[test]
fn page_on_migrating_runs_as_written() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let mut old = OldStore::default();
    old.organization("acme", json!({}));
    old.formation("acme", "field", "Controlled", Some(&store::locally_wrapped()));
    old.token("acme", "field", "fleet", json!({}));
    std::fs::create_dir(path("old")).unwrap();
    old.write_redb(&path("old/gateway.redb"));
    std::fs::write(path("old.kek"), hex::encode(store::OLD_KEK)).unwrap();
    std::fs::write(path("old.token"), store::secret("fleet")).unwrap();
    run_page_in("migrate.md", directory.path(), &[("PEAT_DRAIN_LEAD_MS", "0")]);
}

#[test]
fn old_settings_and_an_old_data_directory_point_to_the_migration_page() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("gateway.redb");
    std::fs::write(&file, "keys").unwrap();
    for (name, value) in
        [("PEAT_STORAGE_BACKEND", "redb"), ("PEAT_GATEWAY_DATA_DIR", cli::text(directory.path()))]
    {
        let mut serve = command();
        serve.arg("serve").env("PEAT_GATEWAY_BIND", "localhost:0").env(name, value);
        let output = cli::finish(serve);
        assert!(output.code != 0 && output.stderr.contains("migrate.md"), "{}", output.stderr);
    }
    assert_eq!(std::fs::read(file).unwrap(), b"keys");
}
