//! Managing admission rules, and how they are evaluated.

use reqwest::Method;
use serde_json::json;

use super::{Fixture, RULES, expect, merged};
use crate::support::device::Device;

pub(super) async fn no_device_is_admitted_until_a_rule_allows_it(fixture: &Fixture) {
    let proof = json!({"token": fixture.token(&["pilot"]).await});
    expect(fixture.enroll("first", &proof).await, 403, "admission_denied");
    let short = json!({"claim_key": "realm_access.roles", "claim_value": "pilot", "tier": "Infrastructure", "permissions": 9});
    for (wrong, words) in [
        (json!({"claim_key": ""}), "name of a claim"),
        (json!({"claim_value": ""}), "blank"),
        (json!({"permissions": u32::MAX}), "invalid_permissions"),
        (json!({"effect": "deny"}), "can't have a tier"),
        (json!({"certificate_validity_ms": 30}), "milliseconds"),
    ] {
        expect(
            fixture.send(Method::POST, RULES, &merged(short.clone(), &wrong), &[]).await,
            400,
            words,
        );
    }
    let rule = fixture.api.create(RULES, &short).await;
    assert_eq!((&merged(rule.clone(), &short), &rule["priority"]), (&rule, &json!(100)));
    let path = format!("{RULES}/{}", rule["rule_id"].as_str().expect("an id"));
    assert_eq!(fixture.api.read(&path).await, rule);
    expect(
        fixture.send(Method::PUT, &path, &short, &[("if-match", "\"1\"")]).await,
        412,
        "revision",
    );
    expect(
        fixture.enroll("first", &proof).await,
        200,
        r#"{"tier":"Infrastructure","permissions":9}"#,
    );
    fixture.assert_attested("first", "oidc").await;
}

pub(super) async fn the_first_matching_rule_decides_and_simulation_shows_why(fixture: &Fixture) {
    let denial = fixture.rule("create --claim realm_access.roles=grounded --deny -o json").json();
    fixture.rule("create --claim realm_access.roles=pilot --formation depot --tier edge --priority 1 -o json").json();
    fixture
        .rule(r#"create --when {"not":{"claim":"country","equals":"XX"}} --priority 2 -o json"#)
        .json();
    assert!(fixture.rule("create --claim country!=XX").failed(2).contains("--when"));

    let token = fixture.token(&["pilot", "grounded"]).await;
    let simulate = format!("{RULES}/simulate");
    let tried = fixture.api.create(&simulate, &json!({"app_id": "field", "token": token})).await;
    let verdicts: Vec<_> =
        tried["rules"].as_array().expect("rules").iter().map(|rule| &rule["verdict"]).collect();
    assert_eq!(verdicts, ["other_formation", "claim_missing", "matches", "matches"]);
    assert_eq!(tried["rules"][1]["missing_claims"], json!(["country"]));
    assert_eq!((&tried["admitted"], &tried["rule_id"]), (&json!(false), &denial["rule_id"]));
    let shown = fixture
        .rule(&format!("simulate field --provider-token {}", fixture.save("grounded", &token)));
    assert!(
        shown.code == 1 && shown.stdout.contains("denied, because realm_access.roles"),
        "{shown:?}"
    );
    assert_eq!(
        fixture.rule(r#"simulate field --claims {"country":"NO"} -o json"#).json()["admitted"],
        true
    );
    let ended =
        json!({"app_id": "field", "token": fixture.provider.token(json!({"exp": 1})).await});
    expect(fixture.send(Method::POST, &simulate, &ended, &[]).await, 200, r#""rules":[]"#);

    let proof = json!({"token": token});
    expect(fixture.enroll("grounded", &proof).await, 403, "admission_denied");
    expect(fixture.enroll_in("depot", &Device::new("grounded"), &proof).await, 200, "Edge");
    let id = denial["rule_id"].as_str().expect("an id");
    fixture
        .rule(&format!(
            "replace {id} --claim realm_access.roles=grounded --deny --priority 200 -o json"
        ))
        .json();
    expect(fixture.enroll("grounded", &proof).await, 409, "proof_used");
    assert_eq!(fixture.rule(&format!("delete {id}")).code, 0);
    assert_eq!(fixture.rule("list -o json").json().as_array().map(Vec::len), Some(3));
}
