//! Conditions on claims.

use peat_gateway_identity::Claims;
use peat_gateway_identity::rules::Truth::{False, True, Unknown};
use peat_gateway_identity::rules::{Condition, RuleCondition};
use proptest::prelude::{ProptestConfig, Strategy, prop_assert_eq, prop_oneof, proptest};
use proptest::test_runner::RngSeed;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::support::assert_error_contains;

fn condition(written: &Value) -> Result<Condition, String> {
    let written = RuleCondition::deserialize(written).map_err(|error| error.to_string())?;
    written.compile().map_err(|error| error.to_string())
}

#[test]
fn claims_are_found_by_path_and_compared_as_text_or_number() {
    let claims = json!({
        "realm_access": {"roles": ["pilot", "medic"]}, "https://example.com/app": {"a.b": 7},
        "email": "ann@example.com", "verified": true, "level": ["10"], "nothing": null, "groups": [],
    });
    let pilot = json!({"claim": "realm_access.roles", "equals": "pilot"});
    let lost = json!({"claim": "x.y", "equals": 1});
    for (written, truth) in [
        (json!({"claim": "realm_access.roles", "one_of": ["cook", "medic"]}), True),
        (json!({"claim": "realm_access.roles", "one_of": ["Pilot", "pil"]}), False),
        (json!({"claim": "https://example.com/app.a.b", "equals": "7"}), True),
        (json!({"claim": "verified", "equals": "true"}), True),
        (json!({"claim": "email", "ends_with": "@example.com"}), True),
        (json!({"claim": "email", "starts_with": "example"}), False),
        (json!({"claim": "level", "at_least": 10}), True),
        (json!({"claim": "level", "at_most": 9}), False),
        (json!({"claim": "email", "present": true}), True),
        (json!({"not": {"claim": "groups", "equals": "guests"}}), True),
        (json!({"not": {"claim": "email", "at_least": 1}}), Unknown),
        (json!({"not": {"claim": "nothing", "present": true}}), Unknown),
        (json!({"not": {"claim": "realm_access", "equals": "pilot"}}), Unknown),
        (json!({"not": lost}), Unknown),
        (json!({"all": [pilot, lost]}), Unknown),
        (json!({"any": [pilot, lost]}), True),
    ] {
        assert_eq!(
            condition(&written).unwrap().evaluate(claims.as_object().unwrap()),
            truth,
            "{written}"
        );
    }
    let nested = condition(&json!({"all": [pilot, {"any": [lost, {"not": lost}]}]})).unwrap();
    assert_eq!(
        nested.to_string(),
        r#"realm_access.roles is "pilot" and (x.y is "1" or not (x.y is "1"))"#
    );
    assert_eq!(nested.missing_claims(claims.as_object().unwrap()), ["x.y"]);
}

#[test]
fn a_condition_that_could_match_by_mistake_is_rejected() {
    let valid = json!({"claim": "a", "equals": "b"});
    for (written, words) in [
        (json!({}), "expected one of"),
        (json!({"all": []}), "at least one"),
        (json!({"any": [valid, {"claim": "a"}]}), "any[1]: expected"),
        (json!({"claim": "a", "equals": "b", "not": valid}), "expected one of"),
        (json!({"claim": "a", "at_least": 1, "at_most": 2}), "expected one of"),
        (json!({"claim": "a", "starts_with": ""}), "blank"),
        (json!({"claim": "a", "one_of": []}), "blank"),
        (json!({"claim": " ", "equals": "b"}), "name of a claim"),
        (json!({"claim": "a", "present": false}), "must be true"),
        (json!({"claim": "a", "equal": "b"}), "unknown field"),
        ((0..8).fold(valid, |inner, _| json!({"not": inner})), "nest"),
    ] {
        assert_error_contains(condition(&written), words);
    }
}

fn conditions() -> impl Strategy<Value = Value> {
    ("[abc]", 0..2)
        .prop_map(|(claim, value)| json!({"claim": claim, "equals": value}))
        .prop_recursive(5, 24, 2, |inner| {
            prop_oneof![
                inner.clone().prop_map(|inner| json!({"not": inner})),
                ("all|any", inner.clone(), inner)
                    .prop_map(|(word, left, right)| json!({word: [left, right]})),
            ]
        })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_condition_is_met_by_leaving_a_claim_out(written in conditions(), values in [0..2, 0..2, 0..2], hidden in "[abc]") {
        let condition = condition(&written).unwrap();
        let mut claims: Claims = ["a", "b", "c"].into_iter().zip(values).map(|(name, value)| (name.into(), json!(value))).collect();
        let with_all = condition.evaluate(&claims);
        claims.remove(&hidden);
        if condition.evaluate(&claims) == True {
            prop_assert_eq!(with_all, True);
        }
    }
}
