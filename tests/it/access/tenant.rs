//! An organization with one resource of every kind, and the IDs to substitute into route paths.

use serde_json::json;

use super::{call, text};
use crate::support::cluster::Cluster;

/// The public key of RFC 8032's first test vector.
const KEY: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";

/// The value of each `{name}` in `routes.txt`.
#[derive(Clone)]
pub struct Ids(pub Vec<(&'static str, String)>);

impl Ids {
    pub fn fill(&self, text: &str) -> String {
        self.0
            .iter()
            .fold(text.to_owned(), |text, (name, id)| text.replace(&format!("{{{name}}}"), id))
    }
}

/// Starts one node that allows identity providers at private addresses.
pub async fn node() -> Cluster {
    let mut cluster = Cluster::prepare(1);
    cluster.set("PEAT_IDP_ALLOW_PRIVATE", "true");
    cluster.start_all();
    cluster.wait_ready().await;
    cluster
}

/// Creates an organization with the formations `field` and `depot`. Every named resource is called
/// `only-<org>-knows`.
pub async fn create(cluster: &Cluster, org: &str) -> Ids {
    let admin = cluster.any();
    let name = format!("only-{org}-knows");
    admin.create("/orgs", &json!({ "org_id": org, "display_name": name })).await;
    let within = |path: &str| format!("/orgs/{org}/{path}");
    for app in ["field", "depot"] {
        admin.create(&within("formations"), &json!({ "app_id": app })).await;
    }
    let certificate = json!({ "node_id": name, "public_key": KEY, "tier": "Endpoint" });
    admin.create(&within("formations/field/certificates"), &certificate).await;
    let fixed = [
        ("org_id", org),
        ("app_id", "field"),
        ("node_id", "00000000000000aa"),
        ("public_key", KEY),
        ("document_id", "notes:1"),
        ("notifier", "ops"),
        ("device", "0101010101010101010101010101010101010101010101010101010101010101"),
        ("sequence", "1"),
        ("number", "1"),
        ("crl_id", KEY),
    ];
    let mut ids = fixed.map(|(name, id)| (name, id.to_owned())).to_vec();
    ids.push(("provider", format!("{org}:login")));
    let provider =
        json!({ "idp_id": "login", "issuer_url": "https://127.0.0.1:9", "client_id": name });
    let subject = json!({ "kind": "person", "provider": format!("{org}:login"), "name": name });
    for (id, path, body) in [
        ("idp_id", within("idps"), provider),
        ("sink_id", within("sinks"), json!({ "sink_type": { "File": { "name": name } } })),
        ("token_id", within("tokens"), json!({ "app_id": "field", "label": name })),
        (
            "rule_id",
            within("policy-rules"),
            json!({ "claim_key": "a", "claim_value": name, "tier": "Edge" }),
        ),
        (
            "approval_id",
            within("approvals"),
            json!({ "act": { "kind": "delete_organization" }, "reason": name }),
        ),
        ("job_id", "/jobs".into(), json!({ "kind": "verify", "org_id": org })),
        (
            "binding_id",
            "/access/bindings".into(),
            json!({ "subject": subject, "role": "org-admin", "org_id": org }),
        ),
        (
            "api_token_id",
            "/access/tokens".into(),
            json!({ "name": name, "role": "org-admin", "org_id": org }),
        ),
    ] {
        let created = admin.create(&path, &body).await;
        ids.push((id, text(&created[id])));
        if let Some(secret) = created["secret"].as_str() {
            let session = call(&cluster.nodes[0].url(), secret, "POST /session", "").await.json();
            ids.push(("session_id", text(&session["session_id"])));
        }
    }
    Ids(ids)
}
