//! The single-node gateway's enrollment request, audit fields and webhook headers.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use super::{FIELD, take_over};
use crate::support::cluster::Cluster;
use crate::support::device::Device;
use crate::support::webhook::Receiver;
use crate::support::{self, cli, now_ms, wait_for};

#[test]
fn unsigned_enrollment_is_opt_in_limited_and_audited_and_old_fields_are_present() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let api = cluster.any();
        let url = cluster.nodes[0].url();
        let gateway = |line: &str| cli::run(&line.split(' ').chain(["--url", &url]).collect::<Vec<_>>());
        take_over(&api).await;
        let token = api.create("/orgs/acme/tokens", &json!({"app_id": "field", "label": "a", "max_uses": 0})).await;
        let id = token["token_id"].as_str().unwrap();
        let secret = token["token"].as_str().unwrap();
        let device = Device::new("old");
        let body = json!({"public_key": device.public_key(), "node_id": "old", "firmware": "ignored"});
        let enroll = async |body: &Value, bearer: &str| {
            let path = format!("{FIELD}/enroll");
            let bearer = format!("Bearer {bearer}");
            api.send(Method::POST, &path, Some(body), &[("authorization", &bearer)]).await.unwrap()
        };

        let rejected = enroll(&body, secret).await;
        assert_eq!(rejected.status, 422);
        for advice in ["'peat-gateway enroll acme/field <timestamp_ms> <node_id>'", "--allow-unsigned-for"] {
            assert!(rejected.body.contains(advice), "{}", rejected.body);
        }
        let update = "formation update field --org acme -o json --allow-unsigned-for";
        assert!(gateway(&format!("{update} 100d")).failed(4).contains("90 days"));
        gateway(&format!("{update} 30d")).json();

        // Each request extends the certificate and needs the token, and none returns the secret.
        let first = enroll(&body, secret).await.json();
        assert_eq!(first["decision"], json!({"Approved": {"tier": "Endpoint", "permissions": 0}}));
        let second = enroll(&body, secret).await.json();
        assert!(second["expires_at"].as_u64() > first["expires_at"].as_u64(), "{second}");
        assert!(first.get("formation_secret").is_none() && second.get("formation_secret").is_none());
        assert_eq!(api.read(&format!("/orgs/acme/tokens/{id}")).await["uses"], 2);
        let wrong = enroll(&body, id).await;
        assert!(wrong.status == 401 && wrong.body.contains("not its `token_id`"), "{}", wrong.body);
        assert_eq!(enroll(&json!({"node_id": "old"}), secret).await.json()["code"], "invalid_body");

        // Naming the key of another device doesn't change that device's certificate.
        let key = Device::new("mast").public_key();
        let mast = json!({"node_id": "mast", "public_key": key, "tier": "Authority", "certificate_validity_ms": 3_600_000});
        let issued = api.create(&format!("{FIELD}/certificates"), &mast).await;
        let named = enroll(&json!({"public_key": key, "node_id": "mast"}), secret).await.json();
        assert_eq!(named["certificate"], issued["certificate"]);

        let entries = api.read("/orgs/acme/audit?app_id=field&limit=1000").await;
        let entries = entries.as_array().unwrap();
        let entry = entries.iter().find(|entry| entry["audit_id"] == first["audit_id"]).unwrap();
        let expected = json!(["acme", "field", "token", format!("token:{id}"), first["decision"]]);
        assert_eq!(json!(["org_id", "app_id", "idp_id", "subject", "decision"].map(|name| &entry[name])), expected);
        assert!(entry["details"].as_array().unwrap().contains(&json!({"name": "unsigned", "value": "true"})));
        assert!(entries.iter().any(|entry| entry["details"][0]["name"] == "unsigned_until"));

        // The setting is exported, and a file without it turns it off but keeps the adoption.
        let file = cluster.directory().join("acme.yaml");
        let exported = gateway("export --org acme").stdout;
        assert!(exported.contains("unsigned_until") && exported.contains("adopts_certificates: true"));
        let is_kept = |line: &&str| !line.contains("unsigned_until") && !line.contains("adopts_");
        std::fs::write(&file, exported.lines().filter(is_kept).collect::<Vec<_>>().join("\n")).unwrap();
        let applied = gateway(&format!("apply -f {}", cli::text(&file)));
        assert_eq!(applied.code, 0, "{}", applied.stderr);
        assert_eq!(enroll(&body, secret).await.status, 422);
        assert_eq!(api.read(FIELD).await["enrollment"]["adopts_certificates"], true);
        api.patch(FIELD, &json!({"enrollment": {"unsigned_until": now_ms() - 1}})).await;
        assert_eq!(enroll(&body, secret).await.status, 422);
        let strict = json!({"enrollment_policy": "Strict", "enrollment": {"unsigned_until": now_ms() + 600_000}});
        api.patch(FIELD, &strict).await;
        assert_eq!(enroll(&body, secret).await.status, 403);

        let receiver = Receiver::start().await;
        let sink = api.create("/orgs/acme/sinks", &json!({"sink_type": {"Webhook": {"url": receiver.url}}})).await;
        receiver.trust(sink["signing_secret"].as_str().unwrap());
        let path = format!("/orgs/acme/sinks/{}/test", sink["sink_id"].as_str().unwrap());
        api.send(Method::POST, &path, None, &[]).await.unwrap();
        let (headers, event) = wait_for("the test event", Duration::from_secs(30), || async {
            receiver.requests().pop().ok_or("none yet")
        })
        .await;
        let event: Value = serde_json::from_str(&event).unwrap();
        assert_eq!(headers["x-peat-org-id"], "acme");
        assert_eq!(event["change_hash"], headers["x-peat-change-hash"]);
    });
}
