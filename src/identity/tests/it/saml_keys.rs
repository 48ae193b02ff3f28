//! Tests of the gateway's SAML keys: xmlsec1 and OpenSSL verify its requests and encrypt its assertions.

use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_identity::Identity;
use peat_gateway_identity::saml::{Checker, Rejection, update_keys};
use serde_json::json;
use zeroize::Zeroizing;

use crate::support::saml_provider::{AUDIENCE, SamlProvider, assertion, response};
use crate::support::{DAY_MS, WorkDir, assert_error_contains, now_ms};

const ACS_URL: &str = "https://gateway.example/callback";
const OAEP: &str = "rsa-oaep-mgf1p";

static KEYS: LazyLock<Zeroizing<String>> = LazyLock::new(|| {
    update_keys(None, &["old".to_owned(), "new".to_owned()], now_ms()).expect("keys")
});

fn checker(provider: &SamlProvider, entity_id: &str, keys: &[&str]) -> Checker {
    let settings = json!({
        "metadata_xml": provider.metadata(), "key_names": keys,
        "sign_requests": true, "assertion_encryption": "required", "name_id_format": "urn:format",
    });
    let settings = serde_json::from_value(settings).expect("settings");
    Checker::new(&settings, entity_id, ACS_URL).expect("valid").with_keys(&KEYS).expect("valid")
}

fn read(checker: &Checker, xml: &str) -> Result<Identity, Rejection> {
    checker.read(&STANDARD.encode(xml), Some("_request"), now_ms())
}

/// Replaces the last `CipherValue`, which holds the data, with what `change` makes of it.
fn with_data(xml: &str, change: impl FnOnce(&mut Vec<u8>)) -> String {
    let (before, rest) = xml.rsplit_once("<CipherValue>").expect("a value");
    let (value, after) = rest.split_once('<').expect("an end tag");
    let mut data = STANDARD.decode(value.split_whitespace().collect::<String>()).expect("base64");
    change(&mut data);
    format!("{before}<CipherValue>{}<{after}", STANDARD.encode(data))
}

#[test]
fn requests_are_signed_with_the_first_key_in_both_bindings() {
    let Some(provider) = SamlProvider::new() else { return };
    let checker = checker(&provider, "urn:a&b<c>\"d'\té", &["old", "new"]);
    let certificate = checker.certificate_pem(Some("old")).unwrap();
    let url = checker.begin("_request", "a b&c", now_ms()).unwrap();
    assert!(url.starts_with("https://provider.example/sso?a=1&b=2&SAMLRequest="), "{url}");
    provider.verify_redirected(&url, &certificate);
    let request = STANDARD.decode(checker.request_form("_request", now_ms()).unwrap().request);
    let request = String::from_utf8(request.unwrap()).unwrap();
    provider.verify_posted(request.as_bytes(), &certificate);
    assert!(request.contains("</ds:Signature><samlp:NameIDPolicy "), "{request}");

    let later = checker.check(now_ms() + 3640 * DAY_MS);
    assert!(later.iter().filter_map(|one| one.as_warning()).any(|text| text.contains("rotate it")));
}

#[test]
fn an_encrypted_assertion_needs_a_signature_on_it_or_on_the_response() {
    let Some(provider) = SamlProvider::new() else { return };
    let Some(other) = SamlProvider::new() else { return };
    let both = checker(&provider, AUDIENCE, &["old", "new"]);
    let [old, new] = ["old", "new"].map(|name| both.certificate_pem(Some(name)).unwrap());
    let plain = assertion("_one", ACS_URL, "_request");
    let signed = response(&provider.sign(&plain));
    for cipher in
        ["aes128-cbc", "aes192-cbc", "aes256-cbc", "aes128-gcm", "aes192-gcm", "aes256-gcm"]
    {
        let ann = read(&both, &provider.encrypt(&signed, &new, cipher, OAEP)).unwrap();
        assert_eq!(ann.groups, ["pilots", "R&D"], "{cipher}");
    }
    let encrypt = |xml: &str| provider.encrypt(xml, &old, "aes256-cbc", OAEP);
    // The plaintext then uses a prefix that only the response declares.
    let declaration = r#"Assertion xmlns:saml="urn:oasis:names:tc:SAML:2.0:assertion""#;
    let inheriting = encrypt(&signed.replace(declaration, "Assertion"));
    let unsigned = encrypt(&response(&plain));
    let sealed = encrypt(&signed);
    for xml in [&inheriting, &sealed, &provider.sign(&sealed), &provider.sign(&unsigned)] {
        assert_eq!(read(&both, xml).unwrap().name, "ann@example.com");
    }

    assert_eq!(read(&both, &unsigned), Err(Rejection::Undecryptable));
    assert_eq!(
        read(&both, &encrypt(&response(&other.sign(&plain)))),
        Err(Rejection::Undecryptable)
    );
    assert_eq!(read(&both, &other.sign(&unsigned)), Err(Rejection::UnknownKey));
    let forged = with_data(&provider.sign(&unsigned), |data| data[0] ^= 1);
    assert_eq!(read(&both, &forged), Err(Rejection::UnknownKey));
    let beside =
        provider.sign(&unsigned).replace("</samlp:Status>", &format!("</samlp:Status>{plain}"));
    assert_error_contains(read(&both, &beside), "exactly one Assertion");
    assert_error_contains(read(&both, &signed), "isn't encrypted");
    let weak = provider.encrypt(&signed, &new, "aes256-cbc", "rsa-1_5");
    assert_error_contains(read(&both, &weak), "use RSA-OAEP");
    let rotated = checker(&provider, AUDIENCE, &["new"]);
    assert_error_contains(read(&rotated, &provider.sign(&sealed)), "current certificate");
}

#[test]
fn every_corruption_of_an_unsigned_ciphertext_gets_the_same_rejection() {
    let Some(provider) = SamlProvider::new() else { return };
    let checker = checker(&provider, AUDIENCE, &["new"]);
    let signed = response(&provider.sign(&assertion("_one", ACS_URL, "_request")));
    for cipher in ["aes128-cbc", "aes128-gcm"] {
        let xml = provider.encrypt(&signed, &checker.certificate_pem(None).unwrap(), cipher, OAEP);
        // With CBC, the 17th byte from the end changes the padding count.
        let padding = (1..32)
            .map(|bits| with_data(&xml, |data| *data.iter_mut().nth_back(16).unwrap() ^= bits));
        let content = [0, 3, 16, 900].map(|at| with_data(&xml, |data| data[at] ^= 1));
        let lengths =
            [0, 11, 16, 27, 28, 32, 33].map(|length| with_data(&xml, |data| data.truncate(length)));
        for corrupt in padding.chain(content).chain(lengths) {
            assert_eq!(read(&checker, &corrupt), Err(Rejection::Undecryptable), "{corrupt}");
        }
    }
}

/// Okta's layout, with the OAEP parameters of XML Encryption 1.1, which xmlsec1 1.2 lacks.
#[test]
fn the_key_may_be_next_to_the_data_and_use_sha_256() {
    let Some(provider) = SamlProvider::new() else { return };
    let Some(files) = WorkDir::with(&["openssl"]) else { return };
    let checker = checker(&provider, AUDIENCE, &["new"]);
    let signed = provider.sign(&assertion("_one", ACS_URL, "_request"));
    files.write("gateway", checker.certificate_pem(None).unwrap());
    files.write("key", [7; 32]);
    files.write("plain", format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>{signed}"));
    let key = "07".repeat(32);
    let iv = "00".repeat(16);
    let data = files.run(&format!("openssl enc -aes-256-cbc -K {key} -iv {iv} -in plain"));
    let data = STANDARD.encode([vec![0; 16], data].concat());
    let wrapped = STANDARD.encode(files.run(
        "openssl pkeyutl -encrypt -certin -inkey gateway -in key -pkeyopt rsa_padding_mode:oaep \
         -pkeyopt rsa_oaep_md:sha256 -pkeyopt rsa_mgf1_md:sha512 -pkeyopt rsa_oaep_label:616263",
    ));
    let xml = response(&format!(
        r##"<saml:EncryptedAssertion xmlns:e="http://www.w3.org/2001/04/xmlenc#" xmlns:ds="http://www.w3.org/2000/09/xmldsig#">
<e:EncryptedData><e:EncryptionMethod Algorithm="http://www.w3.org/2001/04/xmlenc#aes256-cbc"/>
<ds:KeyInfo><ds:RetrievalMethod Type="http://www.w3.org/2001/04/xmlenc#EncryptedKey" URI="#_key"/></ds:KeyInfo>
<e:CipherData><e:CipherValue>{data}</e:CipherValue></e:CipherData></e:EncryptedData>
<e:EncryptedKey Id="_key"><e:EncryptionMethod Algorithm="http://www.w3.org/2009/xmlenc11#rsa-oaep">
<e:OAEPparams>YWJj</e:OAEPparams><ds:DigestMethod Algorithm="http://www.w3.org/2001/04/xmlenc#sha256"/>
<MGF xmlns="http://www.w3.org/2009/xmlenc11#" Algorithm="http://www.w3.org/2009/xmlenc11#mgf1sha512"/></e:EncryptionMethod>
<e:CipherData><e:CipherValue>{wrapped}</e:CipherValue></e:CipherData></e:EncryptedKey></saml:EncryptedAssertion>"##
    ));
    assert_eq!(read(&checker, &xml).unwrap().name, "ann@example.com");
}
