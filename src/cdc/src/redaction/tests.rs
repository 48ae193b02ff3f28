//! Examples of field paths, hashes and malformed input.

use super::*;

/// The output of `printf Ada | openssl dgst -sha256 -hmac key`.
const ADA: &str = "c066342b76c7754f806a2b2f779b085c499fe3e4b9d920f9620c8f10911f6dbe";

fn redaction(drop: &[&str], hash: &[&str]) -> Redaction {
    let list = |fields: &[&str]| fields.iter().map(|field| (*field).to_owned()).collect();
    Redaction { drop: list(drop), hash: list(hash) }
}

pub(super) fn redactor(drop: &[&str], hash: &[&str]) -> Redactor {
    Redactor::keeping(&[], &redaction(drop, hash), Some(&SecretText::new("key")))
        .expect("valid fields")
}

fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).expect("JSON is UTF-8").replace(ADA, "#")
}

#[test]
fn fields_are_redacted_and_everything_else_keeps_its_bytes() {
    let redactor = redactor(&[" ssn ", r"a\.b", "by_id . * . pin", r"\*"], &["crew.name"]);
    for (document, expected) in [
        (r#"{"z":1.10,"ssn":1,"a":1e2,"é":"\u00e9\""}"#, r#"{"z":1.10,"a":1e2,"é":"\u00e9\""}"#),
        (r#"{"ssn":1,"s\u0073n":2,"x":{"ssn":3},"ssn":4}"#, r#"{"x":{"ssn":3}}"#),
        (r#"{"a.b":1,"a":{"b":2},"*":3}"#, r#"{"a":{"b":2}}"#),
        (r#"{"by_id":{"7":{"pin":1,"n":2},"8":3}}"#, r#"{"by_id":{"7":{"n":2},"8":3}}"#),
        (
            r#"[{"crew":[[{"name":"Ada"}],{"name":null},5],"crew":{"name":"\u0041da"}}]"#,
            r##"[{"crew":[[{"name":"#"}],{"name":null},5],"crew":{"name":"#"}}]"##,
        ),
    ] {
        assert_eq!(text(redactor.document(document.as_bytes())), expected);
    }
}

#[test]
fn only_kept_fields_remain_and_are_redacted_too() {
    let keep = ["id", "crew.name", "by_id.*.n", "all"].map(str::to_owned);
    let redactor = Redactor::keeping(
        &keep,
        &redaction(&["all.pin"], &["crew.name"]),
        Some(&SecretText::new("key")),
    );
    for (document, expected) in [
        (r#"{"id":1.10,"ssn":1,"all":{"a":[1],"pin":2}}"#, r#"{"id":1.10,"all":{"a":[1]}}"#),
        (r#"{"crew":[{"name":"Ada","age":3},"Bob"]}"#, r##"{"crew":[{"name":"#"},null]}"##),
        (
            r#"{"by_id":{"7":{"n":1,"m":2}},"crew":"secret"}"#,
            r#"{"by_id":{"7":{"n":1}},"crew":null}"#,
        ),
        (r#""secret""#, "null"),
    ] {
        assert_eq!(text(redactor.as_ref().unwrap().document(document.as_bytes())), expected);
    }
}

#[test]
fn a_wrapper_whose_content_cannot_be_parsed_is_withheld() {
    let redactor = redactor(&["ssn"], &[]);
    for content in [r#"{"ssn":"111-22","speed":NaN}"#, r#" [{"ssn":"111-22""#] {
        let document = serde_json::json!({ "value": content }).to_string();
        assert_eq!(text(redactor.document(document.as_bytes())), "null");
    }
    assert_eq!(text(redactor.document(br#"{"value":"plain"}"#)), r#"{"value":"plain"}"#);
}

#[test]
fn dropping_wins_over_hashing() {
    let document = redactor(&["a"], &["*"]).document(br#"{"a":1,"b":"Ada"}"#);
    assert_eq!(text(document), r##"{"b":"#"}"##);
}

#[test]
fn equal_values_have_one_canonical_form() {
    for (json, expected) in [
        ("[1e2,100.00,1.10,-0.0,0.05,5E-2,-12.5e+1,0e9]", "[100,100,1.1,0,0.05,0.05,-125,0]"),
        ("[1e40,10.0e39,1.5e-40,true,null]", "[1e40,1e40,15e-41,true,null]"),
        ("123456789012345678901234567891", "123456789012345678901234567891"),
        (r#" { "b" : 1, "a": "\u00e9\/\n", "b": [ ] } "#, r#"{"a":"é/\n","b":[]}"#),
    ] {
        assert_eq!(Node::parse(json.as_bytes()).unwrap().canonical(), expected);
    }
    let redactor = redactor(&[], &["a"]);
    let hash = |document: &str| redactor.document(document.as_bytes());
    assert_eq!(hash(r#"{"a":{"y":1.0,"x":2}}"#), hash(r#"{"a":"{\"x\":2,\"y\":1}"}"#));
}

#[test]
fn unparsable_input_is_withheld() {
    let redactor = redactor(&["ssn"], &[]);
    let deep = format!("{}1{}", "[".repeat(100_000), "]".repeat(100_000));
    for json in ["", r#"{"ssn":1"#, r#"{"ssn":1} 2"#, r#"{"\ud800":1}"#, &deep] {
        assert_eq!(text(redactor.document(json.as_bytes())), "null");
        assert_eq!(text(redactor.patches(json.as_bytes(), json.as_bytes())), "[]");
        assert_eq!(redactor.versions(json), "[]");
    }
    let unknown = br#"[{"action":"move","path":[],"to":{"ssn":1}}]"#;
    assert_eq!(
        text(redactor.patches(unknown, br#"{"ssn":1,"n":2}"#)),
        r#"[{"action":"put","path":[],"value":{"n":2}}]"#
    );
}

#[test]
fn versions_and_whole_document_patches_are_redacted() {
    let redactor = redactor(&["ssn", "heads", "path"], &["name"]);
    assert_eq!(
        redactor.versions(r#"[{"heads":["a"],"content":{"ssn":1,"n":1.10}},{"content":null}]"#),
        r#"[{"heads":["a"],"content":{"n":1.10}},{"content":null}]"#
    );
    let patches =
        br#"[{"action":"conflict","path":[],"stored_in":"data","value":{"name":"Ada","ssn":1}}]"#;
    assert_eq!(
        text(redactor.patches(patches, b"{}")),
        r##"[{"action":"conflict","path":[],"stored_in":"data","value":{"name":"#"}}]"##
    );
}

#[test]
fn marks_are_removed_because_automerge_may_attribute_them_to_another_text() {
    let patches = br#"[{"action":"mark","path":["note"],"marks":[{"name":"link","value":"Ada"}]}]"#;
    assert_eq!(text(redactor(&["bio"], &[]).patches(patches, b"{}")), "[]");
}

#[test]
fn a_hash_follows_its_element_when_a_later_patch_moves_it() {
    let patches = br#"[{"action":"splice_text","path":["crew",1,"name",2],"value":"a"},
        {"action":"delete","path":["crew",0],"length":1}]"#;
    assert_eq!(
        text(redactor(&[], &["crew.name"]).patches(patches, br#"{"crew":[{"name":"Ada"}]}"#)),
        concat!(
            r#"[{"action":"delete","path":["crew",0],"length":1},"#,
            r##"{"action":"put","path":["crew",0,"name"],"value":"#"}]"##
        )
    );
}

#[test]
fn a_long_key_above_many_hashes_does_not_multiply_the_output() {
    let key = "k".repeat(100_000);
    let after = format!(r#"{{"{key}":[{}]}}"#, [r#"{"a":1}"#; 1000].join(","));
    let patches = format!(
        r#"[{{"action":"put","path":["{key}",0,"a"],"value":1}},{{"action":"delete","path":["{key}",0],"length":1}}]"#
    );
    let redacted = redactor(&[], &["*.a"]).patches(patches.as_bytes(), after.as_bytes());
    assert!(redacted.len() < 300_000, "{} bytes", redacted.len());
}

#[test]
fn invalid_fields_are_rejected() {
    let long = "a".repeat(257);
    for field in ["", " ", "a..b", "a.", r"a\", "ssn*", "crew[0].name", "a,b", "$.a", &long] {
        assert!(validate(&[], &redaction(&[field], &[])).is_err(), "{field}");
    }
    assert!(validate(&[], &redaction(&["a.b"], &[" a . b"])).is_err());
    assert!(validate(&[], &redaction(&["a"; 129], &[])).is_err());
    assert_eq!(text(redactor(&["a"; 128], &[]).document(br#"{"a":1}"#)), "{}");
    assert!(Redactor::keeping(&[], &redaction(&[], &["a"]), None).is_err());
    assert!(Redactor::keeping(&[], &redaction(&["a"], &[]), None).is_ok());
}
