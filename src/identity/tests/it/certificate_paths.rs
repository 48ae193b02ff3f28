//! Compares path validation with `openssl verify`, on every combination of a set of certificates.

use std::process::Command;

use serde_json::json;

use crate::certificate::{checker, verify};
use crate::support::assert_error_contains;
use crate::support::ca::TestCa;

/// `1.2.3.1` is a policy of the root's PKI, and `1.2.3.2` is its equivalent in a cross-certified PKI.
const REQUIRED: &str = "1.2.3.1";

const CROSS_CERTIFICATES: [&str; 10] = [
    "certificatePolicies=critical,1.2.3.1\npolicyConstraints=critical,requireExplicitPolicy:0,inhibitPolicyMapping:0\ninhibitAnyPolicy=critical,0",
    "certificatePolicies=1.2.3.1\npolicyMappings=critical,1.2.3.1:1.2.3.2\npolicyConstraints=critical,requireExplicitPolicy:0",
    "certificatePolicies=2.5.29.32.0\npolicyMappings=1.2.3.1:1.2.3.2\ninhibitAnyPolicy=critical,1",
    "certificatePolicies=2.5.29.32.0\npolicyConstraints=requireExplicitPolicy:2,inhibitPolicyMapping:1",
    "certificatePolicies=1.2.3.3\npolicyConstraints=requireExplicitPolicy:3",
    "nameConstraints=critical,permitted;dirName:unit,permitted;email:.example.com,excluded;DNS:lab.example.com\n[unit]\nOU=PILOTS",
    "nameConstraints=critical,excluded;dirName:unit\n[unit]\nOU=pilots",
    "nameConstraints=critical,permitted;dirName:unit\n[unit]\nOU=cooks",
    "nameConstraints=critical,permitted;IP:10.0.0.0/255.0.0.0,permitted;URI:example.com,permitted;DNS:example.com,excluded;email:example.org",
    "certificatePolicies=2.5.29.32.0,1.2.3.1\npolicyMappings=1.2.3.1:1.2.3.2\ninhibitAnyPolicy=critical,1",
];
const ISSUING_CAS: [&str; 6] = [
    "certificatePolicies=1.2.3.1",
    "certificatePolicies=1.2.3.2,1.2.3.3",
    "certificatePolicies=2.5.29.32.0",
    "certificatePolicies=1.2.3.1\npolicyMappings=1.2.3.1:1.2.3.2",
    "certificatePolicies=1.2.3.1\n1.2.3.9=critical,DER:0500",
    "certificatePolicies=1.2.3.1\nextendedKeyUsage=serverAuth",
];
const CARDS: [&str; 6] = [
    "certificatePolicies=1.2.3.1\nsubjectAltName=email:ann@HQ.example.com,DNS:hq.example.com,IP:10.1.2.3,URI:spiffe://example.com/ann",
    "certificatePolicies=1.2.3.2\nsubjectAltName=email:ann@example.com,IP:11.0.0.1",
    "certificatePolicies=1.2.3.3\nsubjectAltName=DNS:one.LAB.example.com",
    "subjectAltName=email:ann@example.org",
    "subjectAltName=DNS:notexample.com\npolicyConstraints=requireExplicitPolicy:0",
    "subjectAltName=URI:spiffe://hq.example.com/ann",
];

/// Issues certificates `NAME0.crt`, `NAME1.crt`, … with the same subject and key.
fn variants(authority: &TestCa, name: &str, issuer: &str, all: &str, each: &[&str]) -> Vec<String> {
    authority.issue(name, issuer, all);
    let issue = |(number, own)| {
        authority.files.write("extensions", format!("{all}\n{own}\n"));
        authority.files.run(&format!(
            "openssl ca -batch -notext -config ca.cnf -cert {issuer}.crt -keyfile {issuer}.key \
             -extfile extensions -in request -out {name}{number}.crt"
        ));
        authority.files.read(&format!("{name}{number}.crt"))
    };
    each.iter().enumerate().map(issue).collect()
}

#[tokio::test]
async fn policies_mappings_and_name_constraints_get_the_same_verdicts_as_from_openssl() {
    let Some(authority) = TestCa::start().await else { return };
    let is_ca = "basicConstraints=critical,CA:TRUE";
    let crosses = variants(&authority, "cross", "root", is_ca, &CROSS_CERTIFICATES);
    let issuers = variants(&authority, "issuing", "cross", is_ca, &ISSUING_CAS);
    let cards = variants(&authority, "card", "issuing", "extendedKeyUsage=clientAuth", &CARDS);
    let site = |policies: &[&str]| {
        let settings = json!({"policies": policies, "name_from": "subject", "revocation": "off"});
        checker(&authority, settings).unwrap()
    };
    let mut verdicts = [0, 0];
    for (site, options) in [
        (site(&[]), vec!["-policy", "2.5.29.32.0"]),
        (site(&[REQUIRED]), vec!["-explicit_policy", "-policy", REQUIRED]),
    ] {
        for (cross, issuer) in
            (0..crosses.len()).flat_map(|a| (0..issuers.len()).map(move |b| (a, b)))
        {
            let above = format!("{}{}", issuers[issuer], crosses[cross]);
            authority.files.write("above", &above);
            let openssl = Command::new("openssl")
                .args("verify -CAfile root.crt -untrusted above -purpose sslclient".split(' '))
                .args(&options)
                .args((0..cards.len()).map(|card| format!("card{card}.crt")))
                .current_dir(authority.files.path(""))
                .output();
            let accepted = String::from_utf8(openssl.unwrap().stdout).unwrap();
            for (card, pem) in cards.iter().enumerate() {
                let own = verify(&site, &format!("{pem}{above}"), 0).await.map(drop);
                // OpenSSL 3.0 loses a mapping of a policy that a CA asserts only through anyPolicy, if the next CA
                // also asserts only anyPolicy. RFC 5280 §6.1.3 (d) (2) keeps it.
                let is_known_difference = (cross, issuer, card) == (2, 2, 1);
                let expected =
                    is_known_difference || accepted.contains(&format!("card{card}.crt: OK"));
                assert_eq!(own.is_ok(), expected, "{options:?} {cross} {issuer} {card}: {own:?}");
                verdicts[usize::from(expected)] += 1;
            }
        }
    }
    assert!(verdicts.iter().all(|count| *count > 50), "{verdicts:?}");

    // One valid path is enough, even if an invalid one is found first.
    let strict = site(&[REQUIRED]);
    let chain = format!("{}{}{}", cards[0], issuers[0], crosses[6]);
    assert_error_contains(verify(&strict, &chain, 0).await, "outside the name constraints");
    verify(&strict, &(chain + &crosses[0]), 0).await.unwrap();
    for (extensions, words) in [
        ("basicConstraints=critical,CA:TRUE,pathlen:0", "longer than"),
        ("basicConstraints=critical,CA:FALSE", "isn't a CA"),
        ("basicConstraints=critical,CA:TRUE\nkeyUsage=cRLSign", "certificate signing"),
        ("basicConstraints=critical,CA:TRUE\n2.5.29.30=critical,DER:0500", "malformed extension"),
    ] {
        let cross = authority.issue("cross", "root", extensions);
        let issuer = authority.issue("issuing", "cross", is_ca);
        let card = authority.issue("card", "issuing", "extendedKeyUsage=clientAuth");
        assert_error_contains(verify(&site(&[]), &(card + &issuer + &cross), 0).await, words);
    }
}

#[tokio::test]
async fn a_trusted_certificate_that_is_not_a_ca_identifies_only_its_own_holder() {
    let Some(authority) = TestCa::start().await else { return };
    authority.files.run(
        "openssl req -x509 -key root.key -out root.crt -subj /CN=ann -config /dev/null \
         -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth",
    );
    let site = checker(&authority, json!({"name_from": "subject", "revocation": "off"})).unwrap();
    assert_eq!(verify(&site, &authority.files.read("root.crt"), 0).await.unwrap().name, "CN=ann");
    assert_error_contains(verify(&site, &authority.issue_card("bob"), 0).await, "isn't a CA");
}
