use std::sync::atomic::Ordering;

use peat_gateway_api_types::{SinkSpec, Start};
use peat_gateway_cdc::sinks::credentials::{SecretText, SinkCredentials};

use super::*;

const URL: &str = "https://example.com/hook";
/// The contents of a `.creds` file, JSON-escaped.
const CREDS: &str = "-----BEGIN NATS USER JWT-----\\neyJ0\\n------END NATS USER JWT------\\n\\n-----BEGIN USER NKEY \
                     SEED-----\\nSUAAAB\\n------END USER NKEY SEED------\\n";

fn sink(sink_type: &Value, credentials: Option<Value>) -> SinkSpec {
    spec(json!({ "sink_type": sink_type, "credentials": credentials, "start": Start::Now }))
}

pub(super) fn webhook(url: &str, credentials: Option<Value>) -> SinkSpec {
    sink(&json!({ "Webhook": { "url": url } }), credentials)
}

fn nats() -> Value {
    json!({ "Nats": { "url": "", "subject_prefix": "cdc" } })
}

fn bearer(token: &str) -> Value {
    json!({ "bearer_token": token })
}

async fn stored(cluster: &Memory, sink: &str) -> (SinkCredentials, u64) {
    let snapshot = cluster.read(Consistency::default(), READ_TIMEOUT).await.unwrap();
    let org = org_id("acme").unwrap();
    let id = peat_gateway_state::ids::SinkId::from_trusted(sink);
    let sealed = query::sink_credentials(snapshot.reader(), &org, &id).unwrap().unwrap();
    let version = sealed.record_version;
    let bound = binding([2; 16], &org, SecretKind::SinkCredentials, sink, version);
    let opened = keyring().open(&bound, &sealed.envelope).await.unwrap();
    (SinkCredentials::from_json(&opened).unwrap(), version)
}

#[tokio::test]
async fn a_webhook_gets_a_signing_secret_that_is_shown_once() {
    let (service, cluster) = service().await;
    let made = service.sinks.create(&call(), "acme", webhook(URL, None)).await.unwrap().value;
    let secret = made.signing_secret.unwrap();
    assert!(secret.expose().starts_with("whsec_"));
    let (credentials, version) = stored(&cluster, made.sink.sink_id.as_str()).await;
    assert_eq!((credentials.signing_secrets.first(), version), (Some(&secret), 1));
    assert!(standardwebhooks::Webhook::new(secret.expose()).is_ok());

    let given = json!({ "signing_secret": secret.expose() });
    let made = service.sinks.create(&call(), "acme", webhook(URL, Some(given))).await.unwrap();
    assert!(made.value.signing_secret.is_none());
}

#[tokio::test]
async fn a_retried_creation_shows_the_first_secret_again() {
    let (service, cluster) = service().await;
    let key = call_with_key("k");
    cluster.loses_responses.store(true, Ordering::Relaxed);
    assert_eq!(
        code_of(service.sinks.create(&key, "acme", webhook(URL, None)).await),
        "unknown_outcome"
    );
    cluster.loses_responses.store(false, Ordering::Relaxed);
    let again = service.sinks.create(&key, "acme", webhook(URL, None)).await.unwrap().value;
    let (credentials, _) = stored(&cluster, again.sink.sink_id.as_str()).await;
    assert_eq!(again.signing_secret.as_ref(), credentials.signing_secrets.first());
    assert!(again.signing_secret.is_some());
    let all = service.sinks.list(&call(), "acme", None, 10).await.unwrap().value;
    assert_eq!(all.items.len(), 1);
}

#[tokio::test]
async fn new_credentials_replace_the_old_but_keep_the_signing_secret() {
    let (service, cluster) = service().await;
    let made = service.sinks.create(&call(), "acme", webhook(URL, Some(bearer("one")))).await;
    let made = made.unwrap().value;
    let id = made.sink.sink_id.as_str();
    let changes = spec(json!({ "credentials": bearer("two") }));
    let changed = service.sinks.update(&call(), ("acme", id), None, changes).await.unwrap().value;
    assert!(changed.signing_secret.is_none());
    let (credentials, version) = stored(&cluster, id).await;
    assert_eq!(version, 2);
    assert_eq!(credentials.bearer_token.unwrap().expose(), "two");
    assert_eq!(credentials.signing_secrets.first(), made.signing_secret.as_ref());
}

#[tokio::test]
async fn a_hash_key_is_generated_when_hashing_starts_and_outlives_other_credentials() {
    let (service, cluster) = service().await;
    let made = service.sinks.create(&call(), "acme", webhook(URL, Some(bearer("one")))).await;
    let id = made.unwrap().value.sink.sink_id.as_str().to_owned();
    assert_eq!(stored(&cluster, &id).await.0.hash_key, None);
    let changes = spec(json!({ "redact": { "hash": ["email"] } }));
    service.sinks.update(&call(), ("acme", &id), None, changes).await.unwrap();
    let (first, _) = stored(&cluster, &id).await;
    assert!(first.hash_key.is_some());
    assert_eq!(first.bearer_token, Some(SecretText::new("one")));
    let changes = spec(json!({ "credentials": bearer("two") }));
    service.sinks.update(&call(), ("acme", &id), None, changes).await.unwrap();
    assert_eq!(stored(&cluster, &id).await.0.hash_key, first.hash_key);
}

#[tokio::test]
async fn a_sink_that_moves_to_another_server_needs_its_credentials_again() {
    let (service, _) = service().await;
    let made = service.sinks.create(&call(), "acme", webhook(URL, Some(bearer("one")))).await;
    let id = made.unwrap().value.sink.sink_id.as_str().to_owned();
    let to = |url: &str| spec::<SinkSpec>(json!({ "sink_type": { "Webhook": { "url": url } } }));
    let same =
        service.sinks.update(&call(), ("acme", &id), None, to("https://example.com/b")).await;
    assert!(same.is_ok());
    let moved = service.sinks.update(&call(), ("acme", &id), None, to("https://evil.test/")).await;
    assert_eq!(code_of(moved), "credentials_required");
    let mut given = to("https://other.example/hook");
    given.credentials = Some(spec(bearer("two")));
    assert!(service.sinks.update(&call(), ("acme", &id), None, given).await.is_ok());
    let other = spec(json!({ "sink_type": nats() }));
    let other = service.sinks.update(&call(), ("acme", &id), None, other).await.unwrap_err();
    assert!(["sink_type_immutable", "credentials_required"].contains(&other.code.as_ref()));
}

#[tokio::test]
async fn a_sink_is_paused_resumed_watched_and_deleted() {
    let (service, _) = service().await;
    let made = service.sinks.create(&call(), "acme", webhook(URL, None)).await.unwrap().value;
    let id = made.sink.sink_id.as_str();
    let pause = spec::<SinkSpec>(json!({ "enabled": false }));
    let paused = service.sinks.update(&call(), ("acme", id), Some(made.sink.revision), pause).await;
    assert!(!paused.unwrap().value.sink.enabled);
    let resume = spec::<SinkSpec>(json!({ "enabled": true }));
    let late =
        service.sinks.update(&call(), ("acme", id), Some(made.sink.revision), resume.clone()).await;
    assert_eq!(code_of(late), "precondition_failed");
    assert!(
        service.sinks.update(&call(), ("acme", id), None, resume).await.unwrap().value.sink.enabled
    );
    let progress = service.sinks.progress(&call(), "acme", id).await.unwrap().value;
    assert_eq!((progress.head, progress.lag), (0, 0));
    service.sinks.delete(&call(), "acme", id, None).await.unwrap();
    assert_eq!(code_of(service.sinks.get(&call(), "acme", id).await), "not_found");
    assert_eq!(code_of(service.sinks.get(&call(), "acme", "../x").await), "not_found");
}

#[tokio::test]
async fn invalid_credentials_are_rejected_with_a_field_pointer() {
    let (service, _) = service().await;
    let given = |json: &str| serde_json::from_str::<Value>(json).unwrap();
    let web = json!({ "Webhook": { "url": URL } });
    let nats = nats();
    let file = json!({ "File": { "name": "a" } });
    let short = r#"{"signing_secret":"whsec_c2hvcnQ="}"#;
    let cases = [
        (&web, r#"{"user":"u:v","password":"p"}"#, "/credentials/user"),
        (&web, r#"{"token":"t"}"#, "/credentials/token"),
        (&web, short, "/credentials/signing_secret"),
        (&web, r#"{"signing_secret":"c2hvcnQ="}"#, "/credentials/signing_secret"),
        (&web, r#"{"bearer_token":""}"#, "/credentials/bearer_token"),
        (&web, r#"{"bearer_token":"a\r\nb"}"#, "/credentials/bearer_token"),
        (&web, r#"{"headers":{"Host":"a"}}"#, "/credentials/headers"),
        (&web, r#"{"headers":{"webhook-id":"a"}}"#, "/credentials/headers"),
        (&web, r#"{"headers":{"a b":"a"}}"#, "/credentials/headers"),
        (&web, r#"{"headers":{"a":"b\nc"}}"#, "/credentials/headers"),
        (&web, r#"{"bearer_token":"t","headers":{"authorization":"x"}}"#, "/credentials/headers"),
        (&nats, r#"{"signing_secret":"x"}"#, "/credentials/signing_secret"),
        (&nats, r#"{"user":"u"}"#, "/credentials/user"),
        (&nats, r#"{"user":"u","password":"p","token":"t"}"#, "/credentials"),
        (&nats, r#"{"headers":{"a":"b"}}"#, "/credentials/headers"),
        (&nats, r#"{"creds":"SUAAAB"}"#, "/credentials/creds"),
        (&nats, r#"{"token":"'t'"}"#, "/credentials/token"),
        (&web, r#"{"ca":"/etc/ca.pem"}"#, "/credentials/ca"),
        (&file, r#"{"token":"t"}"#, "/credentials/token"),
    ];
    for (kind, json, pointer) in cases {
        let new = sink(kind, Some(given(json)));
        let error = service.sinks.create(&call(), "acme", new).await.unwrap_err();
        assert_eq!(error.pointer.as_deref(), Some(pointer), "{json}");
        assert_eq!(error.code, "invalid_credentials");
    }
    let creds = format!(r#"{{"creds":"{CREDS}"}}"#);
    for (kind, json) in [
        (&web, r#"{"bearer_token":"t","headers":{"X-Key":"v"}}"#),
        (&nats, r#"{"user":"u","password":"p"}"#),
        (&nats, creds.as_str()),
        (&file, "{}"),
    ] {
        service.sinks.create(&call(), "acme", sink(kind, Some(given(json)))).await.unwrap();
        let credentials = crate::sinks::sink_credentials(spec(given(json)));
        assert_eq!(SinkCredentials::from_json(&credentials.encode()).unwrap(), credentials);
        assert!(!format!("{credentials:?}").contains("\"u\""));
    }
    assert!(serde_json::from_str::<SinkCredentials>(r#"{"unknown":"x"}"#).is_err());
}

#[test]
fn credentials_are_encoded_in_the_format_that_delivery_reads() {
    let credentials = SinkCredentials {
        signing_secrets: vec![SecretText::new("whsec_x")],
        headers: [("X-Team".to_owned(), SecretText::new("blue"))].into(),
        bearer_token: Some(SecretText::new("t")),
        ..SinkCredentials::default()
    };
    let sealed = String::from_utf8(credentials.encode().to_vec()).unwrap();
    let expected = r#"{"signing_secrets":["whsec_x"],"bearer":"t","headers":{"X-Team":"blue"}}"#;
    assert_eq!(sealed, expected);
}

#[tokio::test]
async fn credentials_cannot_be_removed() {
    let (service, _) = service().await;
    let new = sink(&nats(), Some(json!({ "token": "t" })));
    let made = service.sinks.create(&call(), "acme", new).await.unwrap().value;
    let none = spec(json!({ "credentials": {} }));
    let id = made.sink.sink_id.as_str();
    let rejected = service.sinks.update(&call(), ("acme", id), None, none).await;
    assert_eq!(code_of(rejected), "invalid_credentials");
}

#[tokio::test]
async fn editor_and_shell_artifacts_in_credentials_are_normalized_before_encryption() {
    let (service, cluster) = service().await;
    let given = |token: &str| webhook(URL, Some(bearer(token)));
    let made =
        service.sinks.create(&call(), "acme", given("\u{feff}Bearer t \r\n")).await.unwrap().value;
    let (credentials, _) = stored(&cluster, made.sink.sink_id.as_str()).await;
    assert_eq!(credentials.bearer_token.unwrap().expose(), "t");

    let file: String = serde_json::from_str(&format!("\"{CREDS}\"")).unwrap();
    let new = sink(&nats(), Some(json!({ "creds": file.trim_end() })));
    let made = service.sinks.create(&call(), "acme", new).await.unwrap().value;
    let (credentials, _) = stored(&cluster, made.sink.sink_id.as_str()).await;
    assert_eq!(credentials.creds.unwrap().expose(), file);
}

#[tokio::test]
async fn filter_that_can_never_match_is_rejected_with_the_reason() {
    let (service, _) = service().await;
    let filter =
        |app: &str, collection: &str| json!({ "app_ids": [app], "collections": [collection] });
    let create = async |filter| {
        let mut new = webhook(URL, None);
        new.filter = Some(spec(filter));
        service.sinks.create(&call(), "acme", new).await
    };
    let rejected = create(filter("alpha", "units")).await.unwrap_err();
    assert_eq!(rejected.pointer.as_deref(), Some("/filter/app_ids/0"));
    assert!(rejected.detail.contains("no formation 'alpha'"), "{}", rejected.detail);

    let alpha = new_formation("alpha", EnrollmentPolicy::Open);
    service.formations.create(&call(), "acme", alpha).await.unwrap();
    let rejected = create(filter("alpha", "units:1")).await.unwrap_err();
    assert_eq!(rejected.pointer.as_deref(), Some("/filter/collections/0"));
    let made = create(filter("alpha", "units")).await.unwrap().value;

    // A sink can still be updated after a formation in its filter is deleted.
    service.formations.delete(&call(), "acme", "alpha", None).await.unwrap();
    let id = made.sink.sink_id.as_str();
    let changes = |filter: Value| spec(json!({ "filter": filter }));
    let kept = changes(filter("alpha", "tracks"));
    assert!(service.sinks.update(&call(), ("acme", id), None, kept).await.is_ok());
    let other = changes(filter("beta", "tracks"));
    let rejected = service.sinks.update(&call(), ("acme", id), None, other).await;
    assert_eq!(code_of(rejected), "invalid_filter");
}
