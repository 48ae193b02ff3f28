//! Client certificates, revocation lists and OCSP answers that OpenSSL made.

use peat_gateway_identity::certificate::{Checker, check_possession, read_chain};
use peat_gateway_identity::{Error, Fetcher, Identity};
use serde_json::{Value, json};

use crate::support::authority::{Authority, BY_ROOT, POLICY, SMART_CARD_LOGON};
use crate::support::{DAY_MS, MINUTE_MS, assert_says, now_ms};

fn checker(authority: &Authority, mut settings: Value) -> Result<Checker, Error> {
    if settings["authorities_pem"].is_null() {
        settings["authorities_pem"] = authority.files.read("root.crt").into();
    }
    rustls::crypto::ring::default_provider().install_default().ok();
    let client =
        reqwest::Client::builder().no_proxy().tls_certs_only([]).build().expect("a client");
    Checker::new(
        &serde_json::from_value(settings).expect("known settings"),
        Fetcher::new(client, |_| Ok(())),
    )
}

async fn verify(checker: &Checker, pem: &str, later_ms: u64) -> Result<Identity, Error> {
    checker.verify(&read_chain(pem)?, now_ms() + later_ms).await
}

/// Verifies with an empty cache.
async fn once(authority: &Authority, settings: Value, pem: &str) -> Result<Identity, Error> {
    verify(&checker(authority, settings)?, pem, 0).await
}

#[tokio::test]
async fn a_card_names_its_holder_who_alone_can_sign_for_it() {
    let Some(authority) = Authority::start().await else { return };
    let card = authority.issue_card("ann");
    let pasted = format!("\u{feff}{}", card.replace('\n', " \r\n  "));
    for (settings, name) in [
        (json!({}), "ann@example.com"),
        (json!({"name_from": "edipi"}), "1234567890"),
        (json!({"name_from": "common_name"}), "ann.1234567890"),
        (json!({"name_from": "subject"}), "CN=ann.1234567890,OU=pilots"),
        (json!({"name_from": "upn", "names": {"1234567890@MIL": "ann"}}), "ann"),
    ] {
        let holder = once(&authority, settings, &pasted).await.unwrap();
        assert_eq!((holder.name.as_str(), holder.groups), (name, vec!["pilots".to_owned()]));
    }
    assert_says(once(&authority, json!({"name_from": "dns"}), &card).await, "has no dns");
    let card = &read_chain(&card).unwrap()[0];
    check_possession(card, "this", &authority.sign("ann", "this")).unwrap();
    assert_says(check_possession(card, "this", &authority.sign("ann", "that")), "didn't sign");
    assert_says(check_possession(card, "this", &authority.sign("root", "this")), "didn't sign");
}

#[tokio::test]
async fn chain_time_purpose_and_policy_must_all_hold() {
    let (Some(authority), Some(namesake)) = (Authority::start().await, Authority::start().await)
    else {
        return;
    };
    let settings =
        json!({"policies": [POLICY], "purposes": [SMART_CARD_LOGON], "revocation": "best_effort"});
    let strict = checker(&authority, settings).unwrap();
    let (ann, card) = (authority.issue_card("ann"), authority.card("bob"));
    verify(&strict, &ann, 0).await.unwrap();
    assert_says(verify(&strict, &ann, 31 * DAY_MS).await, "expired");
    let foreign = namesake.issue_card("ann") + &namesake.files.read("root.crt");
    assert_says(verify(&strict, &foreign, 0).await, "no trusted authority");
    assert_eq!(namesake.requests(), 0, "an untrusted certificate's addresses aren't asked");
    assert_says(
        verify(&strict, &(authority.issue("bob", "ann", &card) + &ann), 0).await,
        "Refused",
    );
    for (right, wrong, words) in [
        ("clientAuth", "serverAuth", "purpose"),
        ("extendedKeyUsage", "#", "purpose"),
        (SMART_CARD_LOGON, "emailProtection", SMART_CARD_LOGON),
        ("digitalSignature", "keyAgreement", "signatures"),
        (POLICY, "1.2.3.4", "policy"),
    ] {
        assert_says(
            verify(&strict, &authority.issue("bob", "root", &card.replace(right, wrong)), 0).await,
            words,
        );
    }

    let below = |policy: &str| {
        let extensions = format!(
            "basicConstraints=CA:TRUE\ncertificatePolicies={policy}\ncrlDistributionPoints=URI:{}",
            authority.url
        );
        (authority.issue("branch", "root", &extensions), authority.issue("bob", "branch", &card))
    };
    let (branch, bob) = below("1.2.3.4");
    assert_says(verify(&strict, &(bob + &branch), 0).await, "policy");
    let (branch, bob) = below(POLICY);
    assert_says(verify(&strict, &bob, 0).await, "intermediates_pem");
    once(&authority, json!({"intermediates_pem": branch, "revocation": "off"}), &bob)
        .await
        .unwrap();
    let chain = bob + &branch;
    verify(&strict, &chain, 0).await.unwrap();
    authority.revoke("branch");
    assert_says(
        verify(&strict, &chain, 61 * MINUTE_MS).await,
        "CN=branch.1234567890,OU=pilots is revoked",
    );
}

#[tokio::test]
async fn a_site_that_is_cut_off_goes_by_earlier_answers_until_the_grace_ends() {
    let Some(authority) = Authority::start().await else { return };
    let [ann, bob, new] = ["ann", "bob", "new"].map(|name| authority.issue_card(name));
    let site = checker(&authority, json!({"offline_grace_ms": 2 * DAY_MS})).unwrap();
    tokio::try_join!(verify(&site, &ann, 0), verify(&site, &ann, 0), verify(&site, &bob, 0))
        .unwrap();
    verify(&site, &ann, MINUTE_MS).await.unwrap();
    assert_eq!(authority.requests(), 2);
    authority.revoke("bob");
    assert_says(verify(&site, &bob, 6 * MINUTE_MS).await, "Refused");

    authority.respond(None);
    for _ in 0..3 {
        verify(&site, &ann, 2 * DAY_MS).await.unwrap();
    }
    assert_eq!(authority.requests(), 4, "a responder that is down isn't asked at each request");
    assert_says(verify(&site, &ann, 4 * DAY_MS).await, "Unavailable");
    assert_says(verify(&site, &bob, 4 * DAY_MS).await, "Refused");
    assert_says(verify(&site, &new, 0).await, "Unavailable");
    once(&authority, json!({"revocation": "best_effort"}), &new).await.unwrap();
    authority.respond(Some(BY_ROOT));
    verify(&site, &new, MINUTE_MS).await.unwrap();
    assert_says(verify(&site, &new, 4 * DAY_MS).await, "out of date");
}

#[tokio::test]
async fn an_ocsp_answer_counts_only_from_an_appointed_responder_and_for_its_certificate() {
    let Some(authority) = Authority::start().await else { return };
    let ann = authority.issue_card("ann");
    authority.issue("responder", "root", "extendedKeyUsage=OCSPSigning");
    authority.issue("pretender", "ann", "extendedKeyUsage=OCSPSigning");
    for (options, words) in [
        ("-reqin question -rsigner ann.crt -rkey ann.key", "signed neither"),
        ("-reqin question -rsigner pretender.crt -rkey pretender.key", "signed neither"),
        (
            "-issuer root.crt -cert responder.crt -rsigner root.crt -rkey root.key",
            "another certificate",
        ),
    ] {
        authority.respond(Some(options));
        assert_says(once(&authority, json!({}), &ann).await, words);
    }
    once(&authority, json!({"crl_urls": [authority.url]}), &ann).await.expect("the list stands in");
    authority.respond(Some("-reqin question -rsigner responder.crt -rkey responder.key"));
    once(&authority, json!({}), &ann).await.unwrap();
    authority.files.write("index", "");
    assert_says(once(&authority, json!({}), &ann).await, "doesn't know");
}

#[tokio::test]
async fn lists_count_for_their_issuer_scope_and_time_and_faults_are_named() {
    let (Some(authority), Some(namesake)) = (Authority::start().await, Authority::start().await)
    else {
        return;
    };
    let without_responder = |name| {
        authority.issue(name, "root", &authority.card(name).replace("authorityInfoAccess", "#"))
    };
    let [ann, bob] = ["ann", "bob"].map(without_responder);
    authority.revoke("bob");
    for settings in [
        json!({"crls_pem": authority.list("")}),
        json!({"crl_urls": [authority.url]}),
        json!({"ocsp_url": authority.url}),
    ] {
        let site = checker(&authority, settings).unwrap();
        verify(&site, &ann, 0).await.unwrap();
        assert_says(verify(&site, &bob, 0).await, "refused: CN=bob");
        assert_says(verify(&site, &ann, 2 * DAY_MS).await, "out of date");
        assert!(site.check(now_ms()).await.iter().all(|finding| finding.ok));
    }
    for (settings, words) in [
        (json!({}), "no source of revocation"),
        (json!({"crl_urls": [namesake.url]}), "isn't signed by an authority"),
        (json!({"crls_pem": namesake.list("")}), "crls_pem can't be used"),
        (json!({"crls_pem": authority.list("-crlexts only_authorities")}), "says nothing"),
        (json!({"authorities_pem": "root.crt"}), "expected PEM"),
        (json!({"authorities_pem": authority.files.read("root.key")}), "private key"),
        (json!({"policies": ["1.2.99999999999"]}), "dotted numbers"),
        (json!({"ocsp_url": "responder"}), "http(s) URL"),
    ] {
        assert_says(once(&authority, settings, &ann).await, words);
    }
    authority.respond(None);
    let site =
        checker(&authority, json!({"crls_pem": authority.list(""), "ocsp_url": authority.url}))
            .unwrap();
    let findings = site.check(now_ms() + 61 * DAY_MS).await;
    assert_eq!(
        findings.iter().map(|finding| finding.ok).collect::<Vec<_>>(),
        [false; 3],
        "{findings:?}"
    );
}
