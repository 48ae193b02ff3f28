use ed25519_dalek::{Signer, SigningKey};
use serde_json::json;

use super::*;

const PATH: &str = "/orgs/acme/formations/alpha";

fn key(number: u8) -> SigningKey {
    SigningKey::from_bytes(&[number; 32])
}

fn public(number: u8) -> String {
    hex::encode(key(number).verifying_key().to_bytes())
}

fn now_ms() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
    now.as_millis().try_into().unwrap()
}

/// Builds a device's request body using only an Ed25519 library, as a minimal device would.
pub(super) fn device(number: u8, node: &str, more: &Value) -> Value {
    let now = now_ms();
    let text = format!("peat-gateway enroll acme/alpha {now} {node}");
    let mut body = json!({
        "public_key": public(number),
        "node_id": node,
        "timestamp_ms": now,
        "signature": hex::encode(key(number).sign(text.as_bytes()).to_bytes()),
    });
    for (name, value) in more.as_object().into_iter().flatten() {
        body[name] = value.clone();
    }
    body
}

impl Gateway {
    /// Sends a request as a device, without an account.
    async fn device(&self, path: &str, headers: &[(&str, &str)], body: &Value) -> TestResponse {
        let mut request = Request::post(path).header("content-type", "application/json");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Body::from(body.to_string())).unwrap();
        self.send(request, "198.51.100.7:1000").await
    }

    async fn with_formation(policy: &str) -> Self {
        Self::with_acme().await.and_formation(policy).await
    }

    async fn and_formation(self, policy: &str) -> Self {
        let body = json!({"app_id": "alpha", "enrollment_policy": policy}).to_string();
        assert_eq!(self.post("/orgs/acme/formations", &body).await.status, StatusCode::CREATED);
        self
    }
}

#[tokio::test]
async fn a_device_enrolls_with_a_token_that_is_returned_once() {
    let gateway = Gateway::with_formation("Controlled").await;
    let body = r#"{"app_id":"alpha","label":"drones","max_uses":2,"tier":"Infrastructure","permissions":9}"#;
    let created = gateway.post("/orgs/acme/tokens", body).await;
    assert_eq!(
        (created.status, created.header("cache-control")),
        (StatusCode::CREATED, "no-store")
    );
    let token = created.json()["token"].as_str().unwrap().to_owned();
    let location = created.header("location").to_owned();

    let enroll = format!("{PATH}/enroll");
    let in_body =
        gateway.device(&enroll, &[], &device(1, "drone-1", &json!({"token": token}))).await;
    assert_eq!((in_body.status, in_body.header("cache-control")), (StatusCode::OK, "no-store"));
    let view = in_body.json();
    let approved = json!({"Approved": {"tier": "Infrastructure", "permissions": 9}});
    assert_eq!(view["decision"], approved);
    assert_eq!(view["formation_secret"].as_str().unwrap().len(), 64);
    let bearer = format!("Bearer {token}");
    let headers = [("authorization", bearer.as_str())];
    let in_header = gateway.device(&enroll, &headers, &device(2, "drone-2", &json!({}))).await;
    assert_eq!(in_header.status, StatusCode::OK, "{}", in_header.json());
    // An operator's own token in the header doesn't interfere with enrollment.
    let admin = [("authorization", "Bearer something-else")];
    let again =
        gateway.device(&enroll, &admin, &device(2, "drone-2", &json!({"token": token}))).await;
    assert_eq!(again.status, StatusCode::OK, "{}", again.json());
    let third = gateway.device(&enroll, &headers, &device(3, "drone-3", &json!({}))).await;
    third.problem(401, "token_refused");

    assert_eq!(gateway.get(&location).await.json()["uses"], 2);
    let listed = gateway.get(&format!("{PATH}/certificates")).await.json();
    assert_eq!(
        (&listed[0]["peer_id"], &listed[1]["peer_id"]),
        (&"drone-1".into(), &"drone-2".into())
    );
    assert_eq!(listed[0]["certificate"], view["certificate"]);
    let audit = gateway.get("/orgs/acme/audit").await.json();
    let index = u64::from_str_radix(view["audit_id"].as_str().unwrap(), 16).unwrap();
    let entry = audit.as_array().unwrap().iter().find(|entry| entry["index"] == index).unwrap();
    assert_eq!(entry["action"], "issue_certificate");
    assert!(entry["actor"]["principal"].as_str().unwrap().starts_with("token/"));
    assert_eq!(entry["actor"]["source"], "198.51.100.7");
    let secret = token.rsplit('_').next().unwrap();
    for path in [location.as_str(), &format!("{PATH}/tokens"), "/orgs/acme/audit"] {
        let text = String::from_utf8(gateway.get(path).await.body).unwrap();
        assert!(!text.contains(secret), "{path}");
    }
    assert_eq!(gateway.post(&format!("{location}/revoke"), "").await.json()["revoked"], true);
    assert_eq!(gateway.delete(&location).await.status, StatusCode::NO_CONTENT);
}

#[tokio::test]
async fn malformed_and_unsigned_enrollments_are_rejected_and_change_nothing() {
    let gateway = Gateway::with_formation("Open").await;
    let enroll = format!("{PATH}/enroll");
    for (body, status, code) in [
        (json!({}), 422, "invalid_body"),
        (device(1, "a", &json!({"admin": true})), 422, "invalid_body"),
        (device(1, "a", &json!({"public_key": "xyz"})), 400, "invalid_public_key"),
        (device(1, "a", &json!({"signature": "00"})), 400, "invalid_signature"),
        (device(1, "a", &json!({"signature": "00".repeat(64)})), 401, "proof_refused"),
        (device(1, "a", &json!({"node_id": "b"})), 401, "proof_refused"),
        (device(1, &"n".repeat(256), &json!({})), 400, "invalid_node_id"),
    ] {
        gateway.device(&enroll, &[], &body).await.problem(status, code);
    }
    let broken = Request::post(&enroll).header("content-type", "application/json");
    let broken = gateway.send(broken.body(Body::from("{")).unwrap(), "198.51.100.7:1").await;
    broken.problem(400, "malformed_json");
    assert_eq!(gateway.get(&format!("{PATH}/certificates")).await.json(), json!([]));
    let elsewhere = "/orgs/acme/formations/none/enroll";
    gateway.device(elsewhere, &[], &device(1, "a", &json!({}))).await.problem(401, "proof_refused");
}

#[tokio::test]
async fn a_source_of_malformed_enrollments_is_rate_limited() {
    let gateway = Gateway::with_formation("Open").await;
    let enroll = format!("{PATH}/enroll");
    let renew = format!("{PATH}/renew");
    let malformed = [
        (&enroll, json!({})),
        (&enroll, device(1, "a", &json!({"public_key": "xyz"}))),
        (&enroll, device(1, "a", &json!({"signature": "00"}))),
        (&renew, json!({})),
        (&renew, json!({"certificate": "xyz", "timestamp_ms": 1, "signature": ""})),
    ];
    for _ in 0..6 {
        for (path, body) in &malformed {
            assert!(gateway.device(path, &[], body).await.status.is_client_error());
        }
    }
    let well_formed = gateway.device(&enroll, &[], &device(1, "a", &json!({}))).await;
    well_formed.problem(429, "too_many_attempts");
}

#[tokio::test]
async fn devices_behind_a_load_balancer_are_rate_limited_individually() {
    let gateway = Gateway::with_acme_behind(&["198.51.100.7"]).await.and_formation("Open").await;
    let enroll = format!("{PATH}/enroll");
    let unsigned = device(1, "a", &json!({"signature": "00".repeat(64)}));
    let guesses = [("x-forwarded-for", "203.0.113.1")];
    let mut rejections = 0;
    while gateway.device(&enroll, &guesses, &unsigned).await.status != StatusCode::TOO_MANY_REQUESTS
    {
        rejections += 1;
        assert!(rejections < 1000, "the source was never rate limited");
    }
    let other = [("x-forwarded-for", "203.0.113.2")];
    let enrolled = gateway.device(&enroll, &other, &device(2, "b", &json!({}))).await;
    assert_eq!(enrolled.status, StatusCode::OK, "{}", enrolled.json());
    let audit = gateway.get("/orgs/acme/audit").await.json();
    let issued = audit.as_array().unwrap().iter().find(|one| one["action"] == "issue_certificate");
    assert_eq!(issued.unwrap()["actor"]["source"], "203.0.113.2");
}

#[tokio::test]
async fn a_strict_formations_devices_wait_for_an_operator() {
    let gateway = Gateway::with_formation("Strict").await;
    let enroll = format!("{PATH}/enroll");
    let waiting = gateway.device(&enroll, &[], &device(1, "a", &json!({"tier": "Edge"}))).await;
    assert_eq!(
        (waiting.status, &waiting.json()["decision"]),
        (StatusCode::ACCEPTED, &"Pending".into())
    );
    let listed = gateway.get(&format!("{PATH}/enrollments")).await.json();
    assert_eq!((&listed[0]["node_id"], &listed[0]["tier"]), (&"a".into(), &"Edge".into()));
    let request = format!("{PATH}/enrollments/{}", public(1));
    let approve = format!("{request}/approve");
    gateway.post(&approve, r#"{"permissions":1}"#).await.problem(422, "invalid_body");
    let other = gateway.post(&approve, r#"{"node_id":"b"}"#).await;
    other.problem(412, "precondition_failed");
    let approved = gateway.post(&approve, r#"{"node_id":"a","permissions":1}"#).await;
    assert_eq!(approved.json()["grounds"], "request");
    assert_eq!(approved.json()["tier"], "Endpoint");
    let enrolled = gateway.device(&enroll, &[], &device(1, "a", &json!({}))).await.json();
    assert_eq!(enrolled["certificate"], approved.json()["certificate"]);
    gateway.device(&enroll, &[], &device(2, "b", &json!({}))).await;
    let request = format!("{PATH}/enrollments/{}", public(2));
    gateway.post(&format!("{request}/deny"), r#"{"reason":"unknown"}"#).await.json();
    let denied = gateway.device(&enroll, &[], &device(2, "b", &json!({}))).await;
    assert!(
        denied.problem(403, "enrollment_denied")["detail"].as_str().unwrap().contains("unknown")
    );
}

#[tokio::test]
async fn certificates_are_issued_renewed_and_revoked() {
    let gateway = Gateway::with_formation("Controlled").await;
    // A certificate this short-lived is immediately due for renewal, because it is backdated by a minute.
    let body = json!({
        "node_id": "hq",
        "public_key": public(1),
        "tier": "Authority",
        "permissions": 15,
        "certificate_validity_ms": 20_000,
    });
    let issued = gateway.post(&format!("{PATH}/certificates"), &body.to_string()).await;
    assert_eq!(issued.status, StatusCode::CREATED);
    assert_eq!(issued.header("location"), format!("{PATH}/certificates/hq"));
    let issued = issued.json();
    assert_eq!(issued["permissions"], 15);
    let now = now_ms();
    let text = format!("peat-gateway renew acme/alpha {now} hq");
    let renew = json!({
        "certificate": issued["certificate"],
        "timestamp_ms": now,
        "signature": hex::encode(key(1).sign(text.as_bytes()).to_bytes()),
    });
    let renewed = gateway.device(&format!("{PATH}/renew"), &[], &renew).await.json();
    assert_eq!((&renewed["generation"], &renewed["peer_id"]), (&2.into(), &"hq".into()));
    assert!(renewed["renew_after"].as_u64().unwrap() < renewed["expires_at"].as_u64().unwrap());
    let soon = format!("{PATH}/certificates?expiring_within_ms=");
    assert_eq!(gateway.get(&format!("{soon}1000")).await.json(), json!([]));
    let month = 31_u64 * 24 * 3600 * 1000;
    assert_eq!(gateway.get(&format!("{soon}{month}")).await.json()[0]["peer_id"], "hq");

    let revoke = format!("{PATH}/certificates/hq/revoke");
    let revoked = gateway.post(&revoke, r#"{"reason":"stolen","eject":true}"#).await.json();
    assert_eq!((&revoked["revoked"], &revoked["others"]), (&true.into(), &0.into()));
    gateway.post(&revoke, "").await.problem(409, "certificate_revoked");
    let revocations = gateway.get(&format!("{PATH}/revocations")).await.json();
    assert_eq!(
        (&revocations[0]["reason"], &revocations[0]["public_key"]),
        (&"stolen".into(), &public(1).into())
    );
    gateway.device(&format!("{PATH}/renew"), &[], &renew).await.problem(409, "certificate_revoked");

    // An ejection intended for the first key doesn't affect the node ID's next key.
    let body = json!({"node_id": "hq", "public_key": public(2), "tier": "Endpoint"});
    gateway.post(&format!("{PATH}/certificates"), &body.to_string()).await;
    gateway.post(&revoke, r#"{"eject":true}"#).await.problem(409, "node_id_taken");
    let body = json!({"eject": true, "public_key": public(1)}).to_string();
    assert_eq!(gateway.post(&revoke, &body).await.json(), json!({"others": 0}));
    assert_eq!(gateway.get(&format!("{PATH}/certificates/hq")).await.json()["revoked"], false);
}

#[tokio::test]
async fn a_certificates_location_percent_encodes_the_node_id() {
    let gateway = Gateway::with_formation("Controlled").await;
    for (number, node, encoded) in [
        (1, "drone-1_a.b", "drone-1_a.b"),
        (2, "squad 2/drone?#", "squad%202%2Fdrone%3F%23"),
        (3, "é%41", "%C3%A9%2541"),
    ] {
        let body = json!({"node_id": node, "public_key": public(number), "tier": "Authority", "permissions": 15});
        let issued = gateway.post(&format!("{PATH}/certificates"), &body.to_string()).await;
        assert_eq!(issued.header("location"), format!("{PATH}/certificates/{encoded}"));
        assert_eq!(gateway.get(issued.header("location")).await.json()["peer_id"], node);
    }
}
