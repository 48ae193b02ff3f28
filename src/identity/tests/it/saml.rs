//! Tests with SAML responses signed by xmlsec1, both unmodified and rearranged.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use peat_gateway_identity::saml::{Checker, Settings};
use peat_gateway_identity::{Error, Identity};

use crate::support::saml_provider::{
    AUDIENCE, ISSUER, SamlProvider, assertion, response, with_template,
};
use crate::support::{DAY_MS, MINUTE_MS, assert_error_contains, now_ms};

const ACS_URL: &str = "https://gateway.example/answer";

fn checker(metadata: &str, name_attribute: Option<&str>) -> Result<Checker, Error> {
    let settings = serde_json::json!({"metadata_xml": metadata, "name_attribute": name_attribute});
    let settings: Settings =
        serde_json::from_value(settings).expect("the other settings have defaults");
    Ok(Checker::new(&settings, AUDIENCE, ACS_URL)?)
}

fn plain() -> String {
    assertion("_one", ACS_URL, "_asked")
}

fn finish(provider: &SamlProvider, xml: &str) -> Result<Identity, Error> {
    checker(&provider.metadata(), None)?.finish(&STANDARD.encode(xml), "_asked", now_ms())
}

/// Returns the first element with the given name, including its tags.
fn element(xml: &str, name: &str) -> String {
    let start = format!("<{name}");
    let end = format!("</{name}>");
    let inside = xml.split_once(&start).and_then(|(_, rest)| rest.split_once(&end));
    format!("{start}{}{end}", inside.expect("the element is there").0)
}

#[test]
fn another_node_accepts_the_response_to_a_request() {
    let Some(provider) = SamlProvider::new() else { return };
    let [first, second] = [(); 2].map(|()| checker(&provider.metadata(), None).unwrap());
    let begun = first.begin("_asked", "/a?b&c", now_ms()).unwrap();
    let url = reqwest::Url::parse(&begun).unwrap();
    let query: std::collections::HashMap<_, _> = url.query_pairs().collect();
    assert_eq!((&*query["b"], &*query["RelayState"]), ("2", "/a?b&c"));
    let request =
        saml_rs::binding::deflate_raw_decode(&STANDARD.decode(&*query["SAMLRequest"]).unwrap());
    let request =
        saml_rs::xml::dom::parse(str::from_utf8(&request.unwrap()).unwrap()).unwrap().root;
    let [acs_url, id] =
        ["AssertionConsumerServiceURL", "ID"].map(|name| request.attr(name).unwrap());
    let saml_response = STANDARD.encode(response(&provider.sign(&assertion("_one", acs_url, id))));

    let ann = second.finish(&saml_response, "_asked", now_ms()).unwrap();
    assert_eq!(ann.name, "ann@example.com");
    assert_eq!(ann.groups, ["pilots", "R&D"]);
    assert_error_contains(
        second.finish(&saml_response, "_other", now_ms()),
        "this browser's request",
    );
    second.verify(&saml_response, ann.valid_until_ms - 1).unwrap();
    assert_error_contains(second.verify(&saml_response, ann.valid_until_ms), "expired");
    assert_error_contains(
        second.verify(&saml_response, now_ms() - 5 * MINUTE_MS),
        "check the clocks",
    );
    let ours = saml_rs::metadata::SpMetadata::from_xml(&first.metadata()).unwrap();
    assert_eq!(ours.get_entity_id(), Some(AUDIENCE));
}

#[test]
fn every_encoding_of_an_assertion_yields_the_same_hash_and_identity() {
    let Some(provider) = SamlProvider::new() else { return };
    let plain = plain();
    let signed = provider.sign(&plain);
    let ann = checker(&provider.metadata(), None)
        .unwrap()
        .verify(&URL_SAFE_NO_PAD.encode(&signed), now_ms())
        .unwrap();
    for spelling in [
        response(&signed),
        provider.sign(&response(&plain)),
        provider.sign(&response(&signed)),
        signed.replace('\n', "\r\n"),
        signed.replace("ann@example.com", "ann@example.co<!-- -->m"),
        signed.replace("ann@example.com", "ann@example.co<![CDATA[m]]>"),
        signed.replace("<saml:Attribute ", r#"<saml:Attribute xmlns:Name="urn:other" "#),
    ] {
        assert_eq!(finish(&provider, &spelling).as_ref(), Ok(&ann), "{spelling}");
    }
    let next = finish(&provider, &provider.sign(&plain.replace("_one", "_two"))).unwrap();
    assert_ne!(next.proof_hash, ann.proof_hash);
}

/// The attacks are from Somorovsky et al., "On Breaking SAML" (2012), and their later variants.
#[test]
fn wrapped_signatures_are_rejected() {
    let Some(provider) = SamlProvider::new() else { return };
    let plain = plain();
    let signed = provider.sign(&plain);
    let saml_response = provider.sign(&response(&plain));
    let empty_response = provider.sign(&response(""));
    finish(&provider, &response(&signed)).unwrap();
    let [signature, outer, of_empty] =
        [&signed, &saml_response, &empty_response].map(|xml| element(xml, "ds:Signature"));
    let with =
        |xml: &str, more: &str| xml.replacen("</saml:Issuer>", &format!("</saml:Issuer>{more}"), 1);
    let holding = |signature: &str, more: &str| {
        signature.replace("</ds:Signature>", &format!("{more}</ds:Signature>"))
    };
    let extension = |xml: &str| format!("<samlp:Extensions>{xml}</samlp:Extensions>");
    for (id, response_id) in [("_one", "_response"), ("_forged", "_other")] {
        let forged = plain.replace("ann@", "root@").replace("_one", id);
        let forged_response = response(&forged).replace("_response", response_id);
        let object = format!("<ds:Object>{plain}</ds:Object>");
        for (form, xml) in [
            (
                "response inside its signature",
                with(&forged_response, &holding(&outer, &response(&plain))),
            ),
            ("response beside its signature", with(&forged_response, &(response(&plain) + &outer))),
            ("forged one first", response(&format!("{forged}{signed}"))),
            ("forged one last", response(&format!("{signed}{forged}"))),
            ("signed one inside", response(&with(&forged, &signed))),
            ("signature moved", response(&(with(&forged, &signature) + &plain))),
            ("inside the signature", response(&with(&forged, &holding(&signature, &plain)))),
            ("inside an object", response(&with(&forged, &holding(&signature, &object)))),
            ("inside extensions", with(&forged_response, &extension(&signed))),
            ("forged one inside the signature", response(&holding(&signed, &forged))),
            (
                "empty response inside extensions",
                with(&forged_response, &extension(&empty_response)),
            ),
            (
                "empty response inside its signature",
                with(&forged_response, &holding(&of_empty, &response(""))),
            ),
            ("second root", format!("{saml_response}{forged_response}")),
            ("changed after signing", response(&with(&forged, &signature))),
        ] {
            let result = finish(&provider, &xml);
            assert!(matches!(result, Err(Error::Rejected(_))), "{form}, {id}: {result:?}");
        }
    }
    let two_ids = signed.replace(" ID=", r#" saml:ID="_other" ID="#);
    assert_error_contains(finish(&provider, &two_ids), "two attributes");
    assert_error_contains(
        finish(&provider, &holding(&signed, &element(&signed, "ds:SignedInfo"))),
        "one SignedInfo",
    );
    assert_error_contains(
        finish(&provider, &format!("<!DOCTYPE a [<!ENTITY b \"c\">]>{signed}")),
        "DOCTYPE",
    );
}

#[test]
fn a_signed_assertion_is_rejected_unless_all_its_fields_are_valid() {
    let Some(provider) = SamlProvider::new() else { return };
    let restriction = element(&plain(), "saml:AudienceRestriction");
    let transform = r#"<ds:Transform Algorithm="http://www.w3.org/2001/10/xml-exc-c14n#"/>"#;
    let without_subject = r#"<ds:Transform Algorithm="http://www.w3.org/TR/1999/REC-xpath-19991116">
        <ds:XPath>not(ancestor-or-self::saml:Subject)</ds:XPath></ds:Transform>"#;
    for (right, wrong, words) in [
        (ISSUER, "urn:other", "its issuer"),
        (AUDIENCE, "urn:other", "another service"),
        (&restriction, "", "another service"),
        (ACS_URL, "https://other.example/", "recipient"),
        ("cm:bearer", "cm:holder-of-key", "no bearer"),
        (r#"InResponseTo="_asked""#, "", "this browser's request"),
        ("NotOnOrAfter", "Address", "no NotOnOrAfter"),
        ("</saml:Conditions>", "<saml:Condition/></saml:Conditions>", "a condition"),
        ("AuthnStatement", "Statement", "no AuthnStatement"),
        ("ann@example.com", " ", "is empty"),
        ("2001/04/xmldsig-more#rsa-sha256", "2000/09/xmldsig#rsa-sha1", "SignatureMethod"),
        ("2001/04/xmlenc#sha256", "2000/09/xmldsig#sha1", "DigestMethod"),
        (transform, without_subject, "Transform"),
    ] {
        let signed = provider.fill_in(&with_template(&plain()).replace(right, wrong));
        assert_error_contains(finish(&provider, &response(&signed)), words);
    }
    assert_error_contains(finish(&provider, &response(&plain())), "isn't signed");
    assert_error_contains(
        finish(&provider, &response("<saml:EncryptedAssertion/>")),
        "disable encryption",
    );
    assert_error_contains(
        finish(&provider, &response("").replace("Success", "RequestDenied")),
        "RequestDenied",
    );
    assert_error_contains(finish(&provider, &"<a>".repeat(10_000)), "depth");
}

#[test]
fn only_keys_in_the_metadata_are_trusted_and_two_may_overlap() {
    let Some(old) = SamlProvider::new() else { return };
    let Some(new) = SamlProvider::new() else { return };
    let signed = new.sign(&plain());
    assert_error_contains(finish(&old, &signed), "isn't the provider's");
    assert_error_contains(
        finish(&old, &signed.replace(&element(&signed, "ds:KeyInfo"), "")),
        "isn't the provider's",
    );
    let new_key = element(&new.metadata(), "KeyDescriptor");
    let both = old.metadata().replace("</KeyDescriptor>", &format!("</KeyDescriptor>{new_key}"));
    let both = checker(&format!("\u{feff}\r\n{both}"), Some("uid")).unwrap();
    for signed in [signed, old.sign(&plain())] {
        assert_eq!(both.verify(&STANDARD.encode(signed), now_ms()).unwrap().name, "ann");
    }
    assert!(both.check(now_ms()).iter().all(|finding| finding.ok));
    assert!(
        both.check(now_ms() + 3 * DAY_MS)
            .iter()
            .any(|finding| !finding.ok && finding.text.contains("expired"))
    );
    assert_error_contains(
        checker(&old.metadata().replace("signing", "encryption"), None),
        "no signing certificate",
    );
    assert_error_contains(
        checker(&old.metadata().replace("https://", "javascript:"), None),
        "isn't an http(s) URL",
    );
    assert_error_contains(checker(&both.metadata(), None), "IDPSSODescriptor");
}

#[test]
fn the_subject_is_stable_without_a_name_id() {
    const SID: &str = "http://schemas.microsoft.com/ws/2008/06/identity/claims/primarysid";
    let Some(provider) = SamlProvider::new() else { return };
    let read = |xml: &str, mut settings: serde_json::Value| {
        settings["metadata_xml"] = provider.metadata().into();
        let checker = Checker::new(&serde_json::from_value(settings).unwrap(), AUDIENCE, ACS_URL)?;
        checker.verify(&STANDARD.encode(provider.sign(xml)), now_ms())
    };
    let with = |xml: &str, name: &str| {
        let value = "<saml:AttributeValue>S-1</saml:AttributeValue>";
        let added =
            format!(r#"<saml:Attribute Name="{name}">{value}</saml:Attribute></saml:AttributeS"#);
        xml.replace("</saml:AttributeS", &added)
    };
    let by = |subject: Option<&str>| serde_json::json!({"name_attribute": "uid", "subject_attribute": subject});
    let name_id = element(&plain(), "saml:NameID");
    let without = plain().replace(&name_id, "");
    for (xml, attribute, subject) in [
        (with(&plain(), SID), None, "ann@example.com"),
        (without.clone(), None, "ann"),
        (with(&without, SID), None, "S-1"),
        (with(&without, "guid"), Some("guid"), "S-1"),
        (with(&plain(), "guid"), Some(" guid "), "S-1"),
    ] {
        let ann = read(&xml, by(attribute)).unwrap();
        assert_eq!((&*ann.name, &*ann.subject), ("ann", subject), "{xml}");
    }
    assert_error_contains(read(&without, serde_json::json!({})), "no NameID: set name_attribute");
    assert_error_contains(read(&plain(), by(Some("guid"))), "change subject_attribute");
    assert_error_contains(read(&plain(), by(Some("groups"))), "exactly one value");
    assert_error_contains(
        read(&plain().replace(&name_id, &name_id.repeat(2)), by(None)),
        "one NameID",
    );
    assert_error_contains(read(&plain().replace("NameID", "EncryptedID"), by(None)), "EncryptedID");

    let claim = "session_not_on_or_after_ms";
    let until = |time: &str| {
        plain().replace("AuthnInstant", &format!(r#"SessionNotOnOrAfter="{time}" AuthnInstant"#))
    };
    assert!(!read(&with(&plain(), claim), by(None)).unwrap().claims.contains_key(claim));
    let limited = read(&until("2100-01-01T00:00:00Z"), by(None)).unwrap();
    assert_eq!(limited.claims[claim], 4_102_444_800_000_u64);
    assert_error_contains(read(&until("2020-01-01T00:00:00Z"), by(None)), "has expired");
}

#[test]
fn the_check_warns_about_later_failures() {
    let Some(provider) = SamlProvider::new() else { return };
    let asking =
        r#"<IDPSSODescriptor WantAuthnRequestsSigned="true" validUntil="2020-01-01T00:00:00" "#;
    for (issuer, expected) in [
        (ISSUER, &["no successor", "set metadata_url", "set sign_requests", "to 2020-01-01"][..]),
        ("http://fs.example/adfs/services/trust", &["primarysid", "no NameID", "claims/Group"]),
        ("https://sts.windows.net/tenant/", &["objectidentifier", "claims/groups", "150"]),
    ] {
        let metadata =
            provider.metadata().replace(ISSUER, issuer).replace("<IDPSSODescriptor ", asking);
        let findings = checker(&metadata, None).unwrap().check(now_ms());
        assert!(findings.iter().all(|finding| finding.ok), "{findings:?}");
        for words in expected {
            let mut warnings = findings.iter().filter_map(|finding| finding.as_warning());
            assert!(warnings.any(|text| text.contains(words)), "{words}: {findings:?}");
        }
    }
}
