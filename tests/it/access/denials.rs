//! Denied attempts appear in the right audit chain, and tenants learn nothing about the platform.

use serde_json::{Value, json};

use super::{call, tenant, text, token};
use crate::support;
use crate::support::cluster::ADMIN_TOKEN;

#[test]
fn denials_are_audited_for_their_organization_within_a_budget_and_reveal_nothing() {
    support::runtime().block_on(async {
        let mut cluster = tenant::node().await;
        let admin = cluster.any();
        let url = cluster.nodes[0].url();
        tenant::create(&cluster, "acme").await;
        admin.create("/orgs", &json!({ "org_id": "zenith", "display_name": "Zenith" })).await;
        let viewer = token(&admin, "org-viewer", Some("acme"), None).await;
        let stranger = token(&admin, "org-admin", Some("zenith"), None).await;
        let remote = json!({ "name": "remote", "role": "org-viewer", "org_id": "acme", "networks": ["192.0.2.0/24"] });
        let remote = text(&admin.create("/access/tokens", &remote).await["secret"]);

        // Each of these requests would get its own entry.
        for number in 0..100 {
            let request = format!("DELETE /orgs/acme/sinks/S{number}");
            assert_eq!(call(&url, "wrong", &request, "").await.status, 401);
        }
        let export = |org: &str| format!("GET /orgs/{org}/formations/field/credentials");
        assert_eq!(call(&url, &viewer, &export("acme"), "").await.status, 403);
        for org in ["acme", "canary"] {
            let response = call(&url, &stranger, &export(org), "").await;
            assert_eq!((response.status, text(&response.json()["detail"])), (404, format!("there is no organization '{org}'")));
        }
        let grant = json!({ "name": "n", "role": "org-admin", "org_id": "acme" }).to_string();
        assert_eq!(call(&url, &stranger, "POST /access/tokens", &grant).await.status, 404);
        assert_eq!(call(&url, &remote, "GET /orgs", "").await.status, 401);
        assert_eq!(call(&url, ADMIN_TOKEN, "GET /cluster/snapshot", "").await.status, 200);

        let staff = json!({ "idp_id": "staff", "issuer_url": "https://127.0.0.1:9", "client_id": "c" });
        admin.create("/access/idps", &staff).await;
        let subject = json!({ "kind": "person", "provider": "staff", "name": "root" });
        admin.create("/access/bindings", &json!({ "subject": subject, "role": "platform-admin" })).await;
        let auditor = token(&admin, "org-auditor", Some("acme"), None).await;
        let check = async |token: &str, name: &str| {
            let body = json!({ "provider": "staff", "name": name, "permission": "organization:read", "org_id": "acme" });
            call(&url, token, "POST /access/check", &body.to_string()).await.body.replace(name, "NAME")
        };
        assert!(check(ADMIN_TOKEN, "root").await.contains("NAME (staff) is platform-admin"));
        assert_eq!(check(&auditor, "root").await, check(&auditor, "nobody").await);

        // A node writes its counts when it stops.
        cluster.nodes[0].stop();
        cluster.nodes[0].start();
        cluster.wait_ready().await;
        let admin = cluster.any();
        let list = async |path: &str| admin.read(path).await.as_array().unwrap().clone();
        let own = list("/orgs/acme/audit?result=refused&limit=500").await;
        let (anonymous, named): (Vec<&Value>, Vec<&Value>) = own.iter().partition(|entry| entry["actor"]["principal"] == "anonymous");
        assert_eq!(anonymous.iter().map(|entry| entry["count"].as_u64().unwrap()).sum::<u64>(), 100);
        assert!((61..=62).contains(&anonymous.len()), "{} entries", anonymous.len());
        let mut named: Vec<_> = named.iter().map(|entry| [&entry["actor"]["principal"], &entry["target"], &entry["result"]].map(text).join(" | ")).collect();
        named.sort();
        let credentials = "formation/acme/field: GET /orgs/{org_id}/formations/{app_id}/credentials | forbidden";
        assert_eq!(named, [
            format!("org-admin (token of zenith) | {credentials}"),
            "org-admin (token of zenith) | organization/acme: POST /access/tokens | forbidden".to_owned(),
            format!("org-viewer (token of acme) | {credentials}"),
            "remote (token of acme) | organization/acme: GET /orgs | unauthenticated".to_owned(),
        ]);
        assert_eq!(list("/orgs/acme/audit?result=refused&app_id=field").await.len(), 2);
        assert!(list("/orgs/zenith/audit?result=refused").await.is_empty());

        let denied = json!(list("/cluster/audit?action=refused").await).to_string();
        assert!(denied.contains("token of zenith") && !denied.contains("canary") && !denied.contains("snapshot"), "{denied}");
        assert_eq!(list("/cluster/audit?action=save_snapshot").await.len(), 1);
    });
}
