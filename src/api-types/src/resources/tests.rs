//! Checks that a client reads what the server writes and the reverse, and that `Debug` hides secrets.

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;
use crate::{FormationSpec, SinkSpec};

const SECRET: &str = "hunter2";

/// Parses JSON both from text and from a tree, and asserts that serializing it yields the same JSON.
#[track_caller]
fn round_trip<T: Serialize + DeserializeOwned>(expected: &Value) -> T {
    let from_tree: T = serde_json::from_value(expected.clone()).expect("the tree is valid");
    let from_text: T = serde_json::from_str(&expected.to_string()).expect("the text is valid");
    assert_eq!(json!(from_tree), *expected);
    assert_eq!(json!(from_text), *expected);
    from_text
}

#[track_caller]
fn assert_redacted<T: Debug + DeserializeOwned + Serialize>(object: Value) {
    let value: T = serde_json::from_value(object).expect("the object is valid");
    assert!(json!(value).to_string().contains(SECRET), "the secret must be serialized");
    let debug = format!("{value:?}");
    assert!(!debug.contains(SECRET), "{debug}");
}

/// Returns `object` with the fields of `extra` added.
fn with(mut object: Value, extra: Value) -> Value {
    let Value::Object(extra) = extra else { panic!("expected an object") };
    object.as_object_mut().expect("the base is an object").extend(extra);
    object
}

fn stamp() -> Value {
    json!({ "revision": 7, "changed_by": "admin", "changed_at": 1000 })
}

fn certificate() -> Value {
    json!({
        "node_id": "drone-7", "peer_id": "drone-7", "fingerprint": "ab", "public_key": "abcd",
        "serial": u64::MAX, "generation": 1, "tier": "Edge", "permissions": 9, "issued_at": 1000,
        "valid_until": null, "expires_at": 0, "revoked": false, "revoked_at": null, "issuer": "ef",
        "grounds": "open", "issued_by": "admin", "certificate": "00",
    })
}

fn api_token() -> Value {
    let token = json!({
        "api_token_id": "acme:1", "name": "ci", "role": "viewer", "org_id": "acme", "app_id": null,
        "permissions": ["sinks:read"], "networks": [], "expires_at": 2000, "last_used_at": null,
        "previous_valid_until": null,
    });
    with(token, stamp())
}

fn enrollment_token() -> Value {
    json!({
        "token_id": "1", "org_id": "acme", "app_id": "alpha", "label": "drones", "max_uses": null,
        "uses": 0, "expires_at": null, "tier": "Endpoint", "permissions": 0,
        "certificate_validity_ms": null, "created_at": 1000, "created_by": "admin", "revoked": false,
    })
}

fn exchanged() -> Value {
    json!({
        "access_token": "00", "issued_token_type": "urn:example", "token_type": "N_A",
        "decision": { "Approved": { "tier": "Edge", "permissions": 1 } }, "audit_id": "01",
        "certificate": "00", "mesh_id": "AB", "authority_public_key": "ef", "valid_until": null,
        "expires_at": 0, "renew_after": null,
    })
}

/// A sink as a server without `unwrap_value` returns it.
fn old_sink() -> Value {
    json!({
        "name": null, "sink_id": "1", "org_id": "acme", "sink_type": { "Future": { "x": 1 } },
        "filter": { "app_ids": [], "collections": [] }, "order": "strict", "enabled": true,
        "created_at": 1000, "revision": 7, "changed_by": null, "changed_at": null,
    })
}

#[test]
fn flattened_responses_round_trip() {
    let device = json!({
        "org_id": "acme", "app_id": "alpha", "connected": false, "connected_since": null,
        "last_seen": null,
    });
    let device: DeviceView = round_trip(&with(device, certificate()));
    assert_eq!(device.certificate.rights.tier, TierName::Edge);
    round_trip::<ApiTokenView>(&api_token());
    round_trip::<TokenView>(&enrollment_token());
    round_trip::<ExchangedView>(&exchanged());
}

#[test]
fn revocation_has_a_certificate_only_if_the_server_sent_one() {
    let without: RevokedView = round_trip(&json!({ "others": 2 }));
    assert!(without.certificate.is_none());
    let complete: RevokedView = round_trip(&with(certificate(), json!({ "others": 2 })));
    assert!(complete.certificate.is_some());
}

#[test]
fn provider_settings_hold_only_the_fields_of_its_kind() {
    let provider = json!({
        "idp_id": "sso", "provider": "sso", "kind": "oidc", "display_name": "SSO", "enabled": true,
        "used_for": [], "has_secret": false, "from_configuration": false,
        "urls": { "login": "https://gateway.example/login" }, "created_at": 1000, "client_id": "peat",
    });
    let provider: ProviderView = round_trip(&with(provider, stamp()));
    assert_eq!(json!(provider.settings), json!({ "client_id": "peat" }));
}

#[test]
fn event_content_keeps_its_digits_next_to_flattened_fields() {
    let patches = r#"[{"value":18446744073709551617}]"#;
    let dead_letter = json!({
        "sequence": 3, "event_id": "ab", "app_id": "alpha", "document_id": "tracks:1",
        "state": "refused", "attempts": 1, "answer": "400", "set_aside_at": 1000, "refused_at": 1000,
        "answer_headers": [],
        "event": {
            "event_id": "ab", "sequence": 3, "document_sequence": 1, "org_id": "acme",
            "app_id": "alpha", "document_id": "tracks:1", "kind": "change", "change_hash": "cd",
            "actor_id": "ef", "timestamp_ms": 1000, "patches": "PATCHES",
        },
    });
    round_trip::<OpenedLetterView>(&dead_letter);
    let text = dead_letter.to_string().replace("\"PATCHES\"", patches);
    let parsed: OpenedLetterView = serde_json::from_str(&text).unwrap();
    assert_eq!(parsed.event.patches.get(), patches);
}

#[test]
fn responses_parse_without_the_fields_that_the_server_omits() {
    round_trip::<HealthView>(&json!({ "status": "ok", "version": "1.0.0" }));
    round_trip::<ReportView>(
        &json!({ "intact": false, "entries": 1, "broken_at": 2, "fault": "wrong_head" }),
    );
    round_trip::<Problem>(&json!({
        "type": "urn:peat-gateway:problem:not_found", "title": "Not Found", "status": 404,
        "detail": "no such sink", "code": "not_found", "request_id": "1",
    }));
    round_trip::<ForwardingAnswer>(&json!({ "forwarding": null }));
    round_trip::<Redeemed>(&json!({ "status": "slow_down" }));
}

#[test]
fn responses_of_older_and_newer_servers_parse() {
    let sink: SinkView = serde_json::from_value(with(old_sink(), json!({ "future": 1 }))).unwrap();
    assert!(!sink.unwrap_value);
    assert_eq!((sink.payload, sink.redact), (PayloadView::Patches, None));
    let credentials = json!({ "mesh_id": "AB", "gateway_id": "cd", "credentials": "ZWY=" });
    let credentials: CredentialsView = serde_json::from_value(credentials).unwrap();
    assert!(credentials.shared_key.is_empty() && credentials.mesh_addresses.is_empty());
}

#[test]
fn requests_omit_the_fields_that_are_not_set() {
    let empty = json!({});
    round_trip::<ApiTokenRotation>(&empty);
    round_trip::<Choice>(&empty);
    round_trip::<Credentials>(&empty);
    round_trip::<DenialBody>(&empty);
    round_trip::<FormationSpec>(&empty);
    round_trip::<OrganizationPatch>(&empty);
    round_trip::<ProviderBody>(&empty);
    round_trip::<QuotasPatch>(&empty);
    round_trip::<Removal>(&empty);
    round_trip::<RevocationBody>(&empty);
    round_trip::<SettingsPatch>(&empty);
    round_trip::<SinkSpec>(&empty);
    round_trip::<UpgradeOrder>(&empty);
    round_trip::<CertificateBody>(&json!({ "node_id": "a", "public_key": "ab", "tier": "Edge" }));
    round_trip::<RedriveBody>(&json!({ "which": { "all": true } }));
}

#[test]
fn patches_keep_the_values_that_reset_a_field() {
    round_trip::<SinkSpec>(&json!({ "name": "", "attempts_max": 0, "unwrap_value": false }));
    round_trip::<SinkSpec>(&json!({ "payload": "patches", "redact": { "drop": [], "hash": [] } }));
    round_trip::<FormationSpec>(
        &json!({ "static_peers": [], "enrollment": { "certificate_validity_ms": 0 } }),
    );
    round_trip::<SettingsPatch>(&json!({ "journal_retention_ms": 0 }));
    let provider: ProviderBody = round_trip(&json!({ "enabled": false, "audience": null }));
    assert_eq!(provider.settings.get("audience"), Some(&Value::Null));
}

#[test]
fn default_request_equals_what_the_server_assumes_for_omitted_fields() {
    let token: TokenBody = serde_json::from_value(json!({ "app_id": "", "label": "" })).unwrap();
    assert_eq!(token.tier, TierName::Endpoint);
    assert_eq!(json!(token), json!(TokenBody::default()));
    let rewrap: RewrapOrder = serde_json::from_value(json!({})).unwrap();
    assert_eq!(rewrap.rows_per_second, REWRAP_ROWS_PER_SECOND_DEFAULT);
}

#[test]
fn debug_output_of_requests_hides_secrets() {
    let device = json!({ "public_key": "ab", "node_id": "a", "signature": SECRET });
    assert_redacted::<EnrollBody>(with(
        device.clone(),
        json!({ "timestamp_ms": 1, "token": SECRET, "assertion": SECRET, "device_code": SECRET }),
    ));
    assert_redacted::<ExchangeForm>(with(
        device,
        json!({
            "timestamp_ms": "1", "grant_type": "", "subject_token": SECRET, "actor_token": SECRET,
            "device_code": SECRET,
        }),
    ));
    assert_redacted::<RenewBody>(
        json!({ "certificate": "00", "timestamp_ms": 1, "signature": SECRET }),
    );
    assert_redacted::<FormationSpec>(
        json!({ "app_id": "alpha", "genesis": SECRET, "shared_key": SECRET }),
    );
    assert_redacted::<ProviderBody>(json!({ "client_secret": SECRET }));
    assert_redacted::<RedeemBody>(
        json!({ "ticket": SECRET, "answer": SECRET, "device_code": SECRET }),
    );
    assert_redacted::<SimulationBody>(
        json!({ "app_id": "alpha", "token": SECRET, "assertion": SECRET }),
    );
    assert_redacted::<SinkSpec>(
        json!({ "credentials": { "password": SECRET, "headers": { "x-key": SECRET } } }),
    );
}

#[test]
fn debug_output_of_responses_hides_secrets() {
    assert_redacted::<ApiTokenView>(with(api_token(), json!({ "secret": SECRET })));
    assert_redacted::<TokenView>(with(enrollment_token(), json!({ "token": SECRET })));
    assert_redacted::<TokenView>(with(enrollment_token(), json!({ "join": SECRET })));
    assert_redacted::<ExchangedView>(with(exchanged(), json!({ "formation_secret": SECRET })));
    assert_redacted::<SinkView>(with(old_sink(), json!({ "signing_secret": SECRET })));
    assert_redacted::<ForwardingAnswer>(json!({ "signing_secret": SECRET }));
    assert_redacted::<CredentialsView>(
        json!({ "mesh_id": "AB", "gateway_id": "cd", "credentials": SECRET, "shared_key": SECRET }),
    );
    assert_redacted::<TerminalSignIn>(json!({ "url": SECRET, "state": SECRET, "ticket": SECRET }));
    assert_redacted::<Redeemed>(
        json!({ "status": "signed_in", "token": SECRET, "name": "ada", "expires_at": 1 }),
    );
}

#[test]
fn permissions_survive_the_mesh_format_and_unknown_bits_are_rejected() {
    for permissions in 0..16 {
        let mesh = Rights::permissions_to_mesh(permissions).unwrap();
        assert_eq!(Rights::permissions_from_mesh(mesh), permissions);
    }
    assert_eq!(Rights::permissions_to_mesh(16), None);
}
