use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::SpecUsage::{Create, File, Update};
use super::*;

fn names(schema: &Object) -> BTreeSet<String> {
    schema.properties.keys().cloned().collect()
}

#[test]
fn field_is_documented_only_where_it_is_allowed() {
    let body = names(&<SinkSpec>::schema_for(Create));
    let patch = names(&<SinkSpec>::schema_for(Update));
    assert!(body.contains("redact") && patch.contains("redact"));
    assert!(body.contains("start") && !patch.contains("start"));
}

#[test]
fn required_field_is_never_null() {
    let fields = &json!(<SinkSpec>::schema_for(File))["properties"];
    assert_eq!(fields["name"]["type"], "string");
    assert_eq!(fields["sink_type"]["$ref"], "#/components/schemas/SinkType");
    assert_eq!(fields["enabled"]["type"], json!(["boolean", "null"]));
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
    // A file that omits `device_time` keeps the stored value, so `apply` always has one.
    assert_resets_every_field::<SinkSpec>(&["name", "sink_type", "credentials", "device_time"]);
    assert_resets_every_field::<FormationSpec>(&[]);
}
