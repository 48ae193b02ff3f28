//! The OpenID Connect flows: what the gateway sends, and which responses it accepts.

mod provider;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use peat_gateway_identity::oidc::{Attempt, Checker};
use peat_gateway_identity::{Error, Identity, PollResult, withheld};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use self::provider::{NOW_MS, NOW_S, Provider, SECRET, merged, new_key, new_key_pem};
use crate::support::assert_error_contains;

/// Normalization would append a slash.
const REDIRECT_URI: &str = "https://gateway.example";

async fn sign_in(checker: &Checker) -> Result<Identity, Error> {
    let [redirect_uri, state, nonce] = [REDIRECT_URI, "s", "n"].map(str::to_owned);
    let attempt = Attempt { redirect_uri, state, nonce, verifier: [7; 32] };
    checker.finish(&attempt, "code", None, NOW_MS).await.map(|(identity, _)| identity)
}

fn basic() -> String {
    format!("Basic {}", STANDARD.encode("gateway:s3%3Ac%26r+t"))
}

/// Claims that must reach admission rules unchanged, most of them with another type than the standard specifies.
fn unusual_claims() -> Value {
    json!({
        "amr": "pwd", "acr": 2, "auth_time": "yesterday", "email_verified": "1", "name": ["Ann", "A."],
        "address": "1 Main St", "locale": {"country": "US"}, "updated_at": "1700000000", "phone_number": 5,
        "scope": ["openid"], "original": [null, -1, 0.1, u64::MAX, {}],
    })
}

#[track_caller]
fn assert_has_unusual_claims(identity: Identity) {
    let claims = Value::from(identity.claims);
    assert_eq!(merged(claims.clone(), unusual_claims()), claims);
}

#[tokio::test]
async fn each_client_authentication_method_sends_only_its_own_credential() {
    let provider = Provider::start().await;
    let key = new_key_pem();
    let assertion_type = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
    for (method, secret, credentials) in [
        (None, None, json!({"client_id": "gateway"})),
        (None, Some(SECRET), json!({"authorization": basic()})),
        (
            Some("client_secret_post"),
            Some(SECRET),
            json!({"client_id": "gateway", "client_secret": SECRET}),
        ),
        (
            Some("private_key_jwt"),
            Some(&key),
            json!({"client_id": "gateway", "client_assertion_type": assertion_type}),
        ),
    ] {
        let checker = provider.checker_with(json!({"client_auth": method}), secret);
        provider.respond(200, provider.tokens(json!({})));
        sign_in(&checker).await.unwrap();
        provider.respond(200, provider.tokens(json!({"nonce": null})));
        checker.refresh("old", NOW_MS).await.unwrap().identity.unwrap().unwrap();
        provider.respond(200, json!({"active": true, "client_id": "gateway", "exp": NOW_S}));
        checker.introspect("opaque", NOW_MS).await.unwrap();

        let mut requests = provider.requests();
        for request in &mut requests {
            let assertion = request.as_object_mut().unwrap().remove("client_assertion");
            assert_eq!(assertion.is_some(), method == Some("private_key_jwt"));
        }
        let expected = [
            json!({
                "request": "POST /token", "grant_type": "authorization_code", "code": "code",
                "redirect_uri": REDIRECT_URI, "code_verifier": "07".repeat(32),
            }),
            json!({"request": "POST /token", "grant_type": "refresh_token", "refresh_token": "old"}),
            json!({"request": "POST /introspection", "token": "opaque", "token_type_hint": "access_token"}),
        ];
        assert_eq!(requests, expected.map(|form| merged(form, credentials.clone())));
    }
}

#[tokio::test]
async fn nonstandard_token_responses_and_id_tokens_are_accepted() {
    let provider = Provider::start().await;
    let checker = provider.checker();
    for (members, claims) in [
        (json!({"expires_in": "3600", "scope": ["openid"], "refresh_token": false}), json!({})),
        (json!({"token_type": null, "access_token": null}), json!({"groups": null})),
        (json!({"token_type": "N_A"}), json!({"iss": format!("{}/", provider.url), "iat": null})),
        (json!({}), json!({"aud": ["other", 1, "gateway"], "azp": ""})),
        (json!({}), json!({"exp": NOW_S as f64 - 59.5, "azp": "gateway"})),
        (json!({}), json!({"exp": i64::MAX})),
    ] {
        provider.respond(201, merged(provider.tokens(claims), members));
        assert_eq!(sign_in(&checker).await.unwrap().name, "ann@example.com");
    }
    provider.respond(200, provider.tokens(unusual_claims()));
    assert_has_unusual_claims(sign_in(&checker).await.unwrap());

    let checker = provider.checker_with(json!({"subject_claim": "upn"}), None);
    provider.respond(200, provider.tokens(json!({"sub": null, "upn": "ann@corp"})));
    assert_eq!(sign_in(&checker).await.unwrap().subject, "ann@corp");
}

#[tokio::test]
async fn an_id_token_must_be_current_and_for_this_client_and_sign_in() {
    let provider = Provider::start().await;
    provider.state().discovery["userinfo_endpoint"] = Value::Null;
    let checker = provider.checker_with(json!({"audiences": ["api"]}), None);
    for (claims, words) in [
        (json!({"iss": "https://other.example"}), "issuer"),
        (json!({"aud": "api"}), "add gateway to `aud`"),
        (json!({"aud": null}), "add gateway to `aud`"),
        (json!({"aud": ["gateway", "other"], "azp": "other"}), "another client"),
        (json!({"nonce": "other"}), "another sign-in"),
        (json!({"nonce": null}), "another sign-in"),
        (json!({"exp": NOW_S - 60}), "expired 60 s ago"),
        (json!({"iat": NOW_S + 61}), "becomes valid"),
        (json!({"sub": null}), "no subject"),
    ] {
        provider.respond(200, provider.tokens(claims));
        let result = sign_in(&checker).await;
        assert!(matches!(&result, Err(Error::Rejected(why)) if why.contains(words)), "{result:?}");
    }
}

#[tokio::test]
async fn an_id_token_needs_the_signature_of_a_current_key() {
    let provider = Provider::start().await;
    let checker = provider.checker();
    let old = provider.id_token(json!({}));
    provider.respond(200, json!({"id_token": old}));
    sign_in(&checker).await.unwrap();
    provider.state().key = new_key();
    provider.respond(200, provider.tokens(json!({})));
    sign_in(&checker).await.unwrap();

    let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
    let unsigned = format!("{header}.{}.", old.split('.').nth(1).unwrap());
    for (token, words) in [(&*old, "signature"), (&unsigned, "algorithm"), ("", "missing")] {
        provider.respond(200, json!({"id_token": token}));
        assert_error_contains(sign_in(&checker).await, words);
    }
}

#[tokio::test]
async fn errors_show_who_is_at_fault_and_never_the_secret() {
    let provider = Provider::start().await;
    let checker = provider.checker();
    let error = |code| json!({"error": code, "error_description": SECRET}).to_string();
    for (status, body, at_sign_in, at_refresh) in [
        (400, error("invalid_grant"), "Rejected", "Rejected"),
        (200, error("invalid_grant"), "returned invalid_grant", "Rejected"),
        (401, error("invalid_client"), "Misconfigured", "Misconfigured"),
        (400, error("server_error"), "Rejected", "Unavailable"),
        (400, error(SECRET), "an unrecognized error", "Unavailable"),
        (403, "{}".to_owned(), "Rejected", "Unavailable"),
        (429, error("invalid_grant"), "Unavailable", "Unavailable"),
        (502, String::new(), "Unavailable", "Unavailable"),
        (200, SECRET.to_owned(), "without JSON", "Misconfigured"),
        (200, " ".repeat(512 << 10) + "{}", "more than 524288 bytes", "Misconfigured"),
    ] {
        provider.respond(status, &body);
        provider.respond(status, &body);
        let results = (sign_in(&checker).await, checker.refresh("old", NOW_MS).await.map(drop));
        assert!(!format!("{results:?}").contains(SECRET), "{results:?}");
        assert_error_contains(results.0, at_sign_in);
        assert_error_contains(results.1, at_refresh);
    }
}

#[tokio::test]
async fn the_outbound_policy_applies_to_every_endpoint() {
    let provider = Provider::start().await;
    let deny = |name: &str| {
        provider.state().discovery[name] = format!("{}/denied", provider.url).into();
        provider.checker()
    };
    provider.respond(200, provider.tokens(json!({"groups": null})));
    let errors = [
        sign_in(&deny("userinfo_endpoint")).await.err(),
        sign_in(&deny("token_endpoint")).await.err(),
        deny("token_endpoint").refresh("old", NOW_MS).await.err(),
        deny("token_endpoint").poll_device_code("code", NOW_MS).await.err(),
        deny("device_authorization_endpoint").begin_device_code().await.err(),
        deny("introspection_endpoint").introspect("opaque", NOW_MS).await.err(),
    ];
    assert_eq!(errors.to_vec(), vec![Some(Error::Misconfigured("denied".to_owned())); 6]);
    assert_eq!(provider.requests().len(), 1);
}

#[tokio::test]
async fn a_rotated_refresh_token_is_kept_without_a_usable_id_token() {
    let provider = Provider::start().await;
    for (id_token, is_valid) in [("", None), ("malformed", Some(false))] {
        provider.respond(
            200,
            json!({"refresh_token": "new", "refresh_expires_in": 9, "id_token": id_token}),
        );
        let refreshed = provider.checker().refresh("old", NOW_MS).await.unwrap();
        assert_eq!(refreshed.tokens.refresh_token.unwrap().as_str(), "new");
        assert_eq!(refreshed.tokens.refresh_expires_in_s, Some(9));
        assert_eq!(refreshed.identity.map(|identity| identity.is_ok()), is_valid);
    }
}

#[tokio::test]
async fn user_info_completes_a_sparse_id_token_of_the_same_subject() {
    let provider = Provider::start().await;
    let checker = provider.checker();
    let sparse = provider.tokens(json!({"groups": null}));
    let with_info = async |status, body: &str| {
        provider.respond(200, &sparse);
        provider.respond(status, body);
        sign_in(&checker).await
    };
    let info = json!({"sub": "ann", "email": "ann@example.com", "groups": ["cooks"]});
    let info = merged(info, unusual_claims()).to_string();
    let identity = with_info(200, &info).await.unwrap();
    assert_eq!(identity.groups, ["cooks"]);
    assert_has_unusual_claims(identity);
    let request = json!({"request": "GET /userinfo", "authorization": "Bearer access"});
    assert_eq!(provider.requests()[1], request);

    for (status, body) in [(401, ""), (403, &info), (200, "a.signed.response")] {
        assert!(withheld::contains(&with_info(status, body).await.unwrap().claims, "groups"));
    }
    assert_error_contains(with_info(200, r#"{"sub": "bob"}"#).await, "different subject");
    assert_error_contains(with_info(200, "{}").await, "different subject");
    assert_error_contains(with_info(503, "").await, "Unavailable");
    provider.respond(200, merged(sparse, json!({"access_token": "two\nlines"})));
    assert_error_contains(sign_in(&checker).await, "Misconfigured");
}

#[tokio::test]
async fn introspection_accepts_only_active_bearer_tokens() {
    let provider = Provider::start().await;
    let checker = provider.checker();
    let introspect = async |changes| {
        let active = json!({"active": true, "client_id": "gateway", "exp": NOW_S as f64 + 0.5});
        provider.respond(200, merged(merged(active, unusual_claims()), changes));
        checker.introspect("opaque", NOW_MS).await
    };
    for kind in [None, Some("BEARER"), Some("access_token")] {
        assert_has_unusual_claims(introspect(json!({"token_type": kind})).await.unwrap());
    }
    for (changes, words) in [
        (json!({"active": false}), "not an active"),
        (json!({"active": "true"}), "not an active"),
        (json!({"active": null}), "not an active"),
        (json!({"token_type": "refresh_token"}), "not an active"),
        (json!({"aud": "other"}), "audience"),
    ] {
        assert_error_contains(introspect(changes).await, words);
    }
}

#[tokio::test]
async fn the_device_flow_adds_pkce_on_demand_and_polls_once_per_call() {
    let provider = Provider::start().await;
    let checker = provider.checker_with(json!({"acr_values": ["high"]}), Some(SECRET));
    provider.respond(400, json!({"error": "invalid_request"}));
    let response = json!({
        "device_code": "a.b", "user_code": "ABCD", "expires_in": "900",
        "verification_uri": "idp.example/device", "verification_url": "other",
    });
    provider.respond(200, response);
    let code = checker.begin_device_code().await.unwrap();
    assert_eq!((&*code.user_code, &*code.verification_uri), ("ABCD", "idp.example/device"));
    assert_eq!((code.expires_in, code.interval), (900, 5));

    let poll = async |status, body: Value| {
        provider.respond(status, body);
        checker.poll_device_code(&code.device_code, NOW_MS).await
    };
    assert_eq!(poll(400, json!({"error": "authorization_pending"})).await, Ok(PollResult::Pending));
    assert_eq!(poll(200, json!({"error": "slow_down"})).await, Ok(PollResult::SlowDown));
    assert_error_contains(poll(503, json!({})).await, "Unavailable");
    assert_error_contains(poll(400, json!({"error": "expired_token"})).await, "expired_token");
    let done = poll(200, provider.tokens(json!({"nonce": null, "acr": "high"}))).await.unwrap();
    assert_eq!(done.map(|identity| identity.subject), PollResult::Done("ann".to_owned()));

    let requests = provider.requests();
    let plain = json!({
        "request": "POST /device_authorization", "authorization": basic(), "client_id": "gateway",
        "scope": "openid profile email", "acr_values": "high",
    });
    let verifier = requests[2]["code_verifier"].as_str().unwrap();
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(verifier));
    let pkce = json!({"code_challenge": challenge, "code_challenge_method": "S256"});
    assert_eq!(requests[..2], [plain.clone(), merged(plain, pkce)]);
    let polled = json!({
        "request": "POST /token", "authorization": basic(), "client_id": "gateway", "device_code": "a.b",
        "grant_type": "urn:ietf:params:oauth:grant-type:device_code", "code_verifier": verifier,
    });
    assert_eq!(requests[2..], vec![polled; 5]);
}

#[tokio::test]
async fn the_device_flow_tries_other_methods_until_the_client_is_accepted() {
    let provider = Provider::start().await;
    provider.state().discovery["access_token_issuer"] = "AD FS".into();
    provider.state().discovery["token_endpoint_auth_methods_supported"] =
        json!(["client_secret_basic", "client_secret_post"]);
    provider.respond(400, json!({"error": "invalid_client"}));
    provider.respond(400, json!({"error": "unauthorized_client"}));
    provider.respond(200, json!({}));
    assert_error_contains(provider.checker().begin_device_code().await, "not return a device code");
    let sent =
        |request: &Value| ["authorization", "client_secret"].map(|name| request[name].is_string());
    let sent: Vec<_> = provider.requests().iter().map(sent).collect();
    assert_eq!(sent, [[true, false], [false, true], [false, false]]);
}

#[tokio::test]
async fn logout_works_in_both_directions() {
    let provider = Provider::start().await;
    let checker = provider.checker_with(json!({"provider_logout": true}), None);
    let query = "client_id=gateway&post_logout_redirect_uri=https%3A%2F%2Fgateway.example";
    let page = format!("{}/end_session?{query}", provider.url);
    let token = provider.id_token(unusual_claims());
    let too_long = "x".repeat(8 << 10);
    for (hint, url) in [(&token, format!("{page}&id_token_hint={token}")), (&too_long, page)] {
        assert_eq!(checker.logout_url(Some(hint), REDIRECT_URI).await, Ok(Some(url)));
    }

    let events = json!({"http://schemas.openid.net/event/backchannel-logout": {}});
    let verify = async |audience| {
        let claims =
            json!({"events": events, "sid": "1", "sub": null, "nonce": null, "aud": audience});
        checker.verify_logout(&provider.id_token(claims), NOW_MS).await
    };
    assert_eq!(verify("gateway").await.unwrap().session.unwrap(), "1");
    assert_error_contains(verify("other").await, "audience");
    assert_error_contains(checker.verify_logout(&token, NOW_MS).await, "logout event");
}
