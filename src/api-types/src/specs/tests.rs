use std::collections::BTreeSet;

use serde_json::{Value, json};
use utoipa::PartialSchema;

use super::SpecUsage::{Create, File, Response, Update};
use super::*;
use crate::{FormationBody, FormationPatch, FormationView, SinkBody, SinkPatch, SinkView};

fn names(schema: &Value) -> BTreeSet<String> {
    schema["properties"].as_object().unwrap().keys().cloned().collect()
}

fn assert_accepts<S: Spec, Released: PartialSchema>(usage: SpecUsage) {
    let spec = S::schema_for(usage);
    let released = json!(Released::schema());
    let missing = &names(&released) - &names(&spec);
    assert!(missing.is_empty(), "{usage:?} doesn't allow {missing:?}");
    assert_eq!(spec["required"], released.get("required").cloned().unwrap_or_else(|| json!([])));
}

#[test]
fn spec_accepts_every_released_request() {
    assert_accepts::<SinkSpec, SinkBody>(Create);
    assert_accepts::<SinkSpec, SinkPatch>(Update);
    assert_accepts::<FormationSpec, FormationBody>(Create);
    assert_accepts::<FormationSpec, FormationPatch>(Update);
}

#[test]
fn required_field_is_never_null() {
    let fields = &<SinkSpec>::schema_for(File)["properties"];
    assert_eq!(fields["name"]["type"], "string");
    assert_eq!(fields["sink_type"]["$ref"], "#/components/schemas/SinkType");
    assert_eq!(fields["enabled"]["type"], json!(["boolean", "null"]));
}

#[test]
fn response_never_has_a_secret_of_the_request() {
    assert!(!names(&<SinkSpec>::schema_for(Response)).contains("credentials"));
    let formation = names(&FormationSpec::schema_for(Response));
    assert!(!formation.contains("genesis") && !formation.contains("shared_key"));
}

#[test]
fn error_names_the_field_that_is_missing_or_not_allowed() {
    let check = |spec: Value, usage| {
        let spec: FormationSpec = serde_json::from_value(spec).unwrap();
        spec.check(usage).map_err(|error| error.to_string())
    };
    assert_eq!(check(json!({ "app_id": "a", "genesis": "x" }), Create), Ok(()));
    assert_eq!(check(json!({}), Update), Ok(()));
    assert_eq!(check(json!({}), File).unwrap_err(), "missing field `app_id`");
    assert!(check(json!({ "app_id": "a" }), Update).unwrap_err().contains("`app_id` can't"));
    let error = check(json!({ "app_id": "a", "genesis": "secret" }), File).unwrap_err();
    assert!(error.starts_with("`genesis`") && !error.contains("secret"), "{error}");
}

/// Otherwise, removing a field from a file would never take effect.
fn assert_resets_every_field<S: Spec + Default>(always_sent: &[&str]) {
    let mut normalized = S::default();
    let mut reset = S::resets();
    normalized.normalize();
    let mut covered = normalized.fields_for(Update);
    covered.extend(reset.fields_for(Update));
    let managed = &names(&S::schema_for(File)) & &names(&S::schema_for(Update));
    for name in managed.iter().filter(|name| !always_sent.contains(&name.as_str())) {
        assert!(covered.contains_key(name), "{name} has neither a default nor a reset value");
    }
    reset.normalize();
    assert_eq!(json!(reset), json!(normalized), "a reset value must be the default");
}

#[test]
fn update_can_reset_every_field_that_a_file_can_omit() {
    assert_resets_every_field::<SinkSpec>(&["name", "sink_type", "credentials"]);
    assert_resets_every_field::<FormationSpec>(&[]);
}

#[test]
fn resource_has_the_json_of_the_released_view() {
    let sink = json!({
        "name": null, "sink_id": "s", "org_id": "o", "sink_type": { "Future": {} },
        "filter": { "app_ids": [], "collections": [] }, "order": "strict", "unwrap_value": false,
        "payload": "patches", "enabled": true, "created_at": 1, "revision": 2, "changed_by": null, "changed_at": null,
    });
    assert_eq!(json!(serde_json::from_value::<SinkView>(sink.clone()).unwrap()), sink);
    assert_eq!(json!(serde_json::from_value::<SinkResource>(sink.clone()).unwrap()), sink);
    let formation = json!({
        "org_id": "o", "app_id": "a", "mesh_id": "m", "enrollment_policy": "Open", "status": "active",
        "static_peers": [], "mesh_port": null, "shared_port": false, "mesh_addresses": [], "documents": 0,
        "enrollment": { "certificate_validity_ms": 0, "shares_secret": true, "mesh_access": "secret" },
        "created_at": 1, "revision": 2, "changed_by": null, "changed_at": null,
    });
    let view: FormationView = serde_json::from_value(formation.clone()).unwrap();
    let resource: FormationResource = serde_json::from_value(formation.clone()).unwrap();
    assert_eq!([json!(view), json!(resource)], [formation.clone(), formation]);
}
