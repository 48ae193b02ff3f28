//! What a server responds, and the query of its URL, reach neither the log nor a support bundle (INV-7).

use std::sync::Arc;

use axum::http::{HeaderMap, StatusCode, Uri};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_host::redaction::{redact_urls, summarize};
use peat_gateway_keys::{
    Binding, GivenSecret, KeySource, Keyring, Login, SecretKind, TransitKey, Vault, VaultSettings,
};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use zeroize::Zeroizing;

use crate::support;
use crate::support::site::{self, Site};

/// Every mock server's error has this word.
const RESPONSE: &str = "ResponseCanary";
/// OAuth escapes it before it encodes the login.
const PASSWORD: &str = "password+canary";
const QUERY: &str = "query-canary";

/// Starts an HTTP server that rejects every request and quotes it, in the error formats of OAuth, Vault and S3.
async fn start_http() -> String {
    let reject = async |uri: Uri, headers: HeaderMap| {
        let sent = ["authorization", "x-vault-token"].map(|name| headers.get(name));
        let echo = format!("{RESPONSE} permission denied {sent:?} {uri}");
        let xml = format!("<Code>{RESPONSE}</Code><Message>{echo}</Message>");
        let body = json!({"error_description": echo, "errors": [echo], "s3": xml});
        (StatusCode::UNAUTHORIZED, axum::Json(body))
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("an address").to_string();
    let router = axum::Router::new().fallback(reject);
    tokio::spawn(async { axum::serve(listener, router).await });
    address
}

/// Starts a server that sends `greeting` on each connection, and `error` whenever it has received something.
async fn start_tcp(greeting: &'static str, error: Vec<u8>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("an address").to_string();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let error = error.clone();
            tokio::spawn(async move {
                client.write_all(greeting.as_bytes()).await?;
                while client.read(&mut [0; 4096]).await? > 0 {
                    client.write_all(&error).await?;
                }
                std::io::Result::Ok(())
            });
        }
    });
    address
}

/// Returns the name and the options of a sink for each protocol, whose server rejects it.
async fn rejected_sinks(http: &str) -> [(&'static str, String); 7] {
    let echo = format!("{RESPONSE} {PASSWORD}");
    // The client sends several commands at a time.
    let redis = start_tcp("", format!("-ERR {echo}\r\n").repeat(4).into_bytes()).await;
    let info = "INFO {\"headers\":true,\"max_payload\":1048576}\r\n";
    let nats = start_tcp(info, format!("-ERR '{echo}'\r\n").into_bytes()).await;
    let fields = format!("SFATAL\0C28P01\0M{echo}\0\0");
    let length = u32::try_from(fields.len() + 4).expect("a short message").to_be_bytes();
    let postgres = start_tcp("", [b"E", &length[..], fields.as_bytes()].concat()).await;
    // The sink's client sends its CONNECT, and gets a successful CONNACK and then a DISCONNECT with a reason string.
    let length = u8::try_from(echo.len()).expect("a short message");
    let packets = [0x20, 3, 0, 0, 0, 0xE0, length + 5, 0x87, length + 3, 0x1F, 0, length];
    let mqtt = start_tcp("", [&packets[..], echo.as_bytes()].concat()).await;
    let url = format!("'http://{http}/path?key={QUERY}'");
    [
        ("webhook", format!("--webhook {url}")),
        (
            "token",
            format!(
                "--kafka changes --brokers {http} --payload state --tls=false --oauth-token-url {url}"
            ),
        ),
        ("bucket", format!("--s3 s3://lake/peat --s3-endpoint http://{http} --rotate-after 1s")),
        ("redis", format!("--redis redis://{redis} --stream changes")),
        ("mqtt", format!("--mqtt mqtt://{mqtt}")),
        ("nats", format!("--nats changes --nats-url nats://{nats}")),
        ("postgres", format!("--postgres 'postgres://{postgres}/peat?sslmode=disable'")),
    ]
}

#[test]
fn responses_reach_only_a_sinks_status_and_secrets_and_queries_reach_nothing() {
    site::run(async || {
        let http = start_http().await;
        let settings = [
            ("PEAT_LOG", "debug,openraft=error"),
            ("PEAT_WEBHOOK_ALLOW_PRIVATE", "true"),
            ("PEAT_IDP_ALLOW_PRIVATE", "true"),
            ("PEAT_BACKUP_DIR", &format!("s3://lake/backups?endpoint=http://{http}")),
            ("AWS_ACCESS_KEY_ID", "node"),
            ("AWS_SECRET_ACCESS_KEY", PASSWORD),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ];
        let site =
            Site::start(1, settings.map(|(name, value)| (name, value.to_owned())).into()).await;
        let login = json!({"user": "client", "password": PASSWORD}).to_string();
        std::fs::write(site.operator.folder.join("login"), login).unwrap();
        let sinks = rejected_sinks(&http).await;
        let quotas = json!({"quotas": {"max_cdc_sinks": sinks.len()}});
        site.cluster.any().patch("/orgs/acme", &quotas).await;
        for (name, options) in &sinks {
            site.json(&format!("sink create --name {name} {options} --credentials-file login"));
        }
        site.json(&format!("audit forward set {} --credentials-file login", sinks[0].1));
        let mut device = site.join("unit", "");
        site.receives(&mut device, "units:1").await;
        let backup = site.cli("cluster backups --now");
        assert!(backup.stderr.contains("401") && !backup.stderr.contains(RESPONSE), "{backup:?}");

        let logins =
            [PASSWORD, "password%2Bcanary"].map(|one| STANDARD.encode(format!("client:{one}")));
        let secrets = [PASSWORD, QUERY, &logins[0], &logins[1]];
        for (name, _) in &sinks {
            let is_quoted = |status: &Value| {
                status["reason"].to_string().to_lowercase().contains(&RESPONSE.to_lowercase())
            };
            let reason =
                site.until(&format!("sink status {name}"), is_quoted).await["reason"].to_string();
            assert!(!secrets.iter().any(|secret| reason.contains(secret)), "{reason}");
        }
        let node = &site.cluster.nodes[0];
        node.wait_logged("failed to forward audit entries").await;
        node.wait_logged(&format!("could not get a token from http://{http}/path?[redacted]"))
            .await;
        let bundle = site.cli("support-bundle -");
        assert!(bundle.json().to_string().contains("could not get a token"));
        for text in [std::fs::read_to_string(&node.log).unwrap(), bundle.stdout] {
            for canary in secrets.into_iter().chain([RESPONSE]).map(str::to_lowercase) {
                assert_eq!(text.lines().find(|line| line.to_lowercase().contains(&canary)), None);
            }
        }
    });
}

#[test]
fn of_a_vault_response_only_a_known_error_is_reported() {
    support::runtime().block_on(async {
        let address = format!("http://{}", start_http().await);
        let login =
            Login::Token(GivenSecret { text: Zeroizing::new(PASSWORD.to_owned()), file: None });
        let vault =
            Vault::new(VaultSettings { address, namespace: None, ca: None, login }).unwrap();
        let key = TransitKey::new(Arc::new(vault), "transit", "one");
        let ring = Keyring::new(vec![KeySource::Vault(key)]);
        let binding = Binding {
            seal_domain: [1; 16],
            org: "acme",
            kind: SecretKind::Genesis,
            record: "field",
            version: 1,
        };
        let reported = format!("{:?} {:?}", ring.seal(&binding, b"secret").await, ring.problems());
        assert!(reported.contains("401 Unauthorized: permission denied"), "{reported}");
        assert!(!reported.contains(RESPONSE) && !reported.contains(PASSWORD), "{reported}");
    });
}

#[test]
fn a_summary_has_only_known_phrases_that_occur_as_whole_words() {
    let known = ["OOM", "permission denied"];
    assert_eq!(
        summarize("İ Permission denied: timed out, s3cret", &known),
        "permission denied, timed out"
    );
    assert_eq!(summarize("no room for s3cret", &known), "an unrecognized error");
}

#[test]
fn urls_lose_their_queries_and_users_and_other_text_is_kept() {
    for (text, expected) in [
        ("from https://a/b?k=v: failed", "from https://a/b?[redacted]: failed"),
        ("(https://u:p@a?bare) GET /b?k=v", "(https://[redacted]@a?[redacted]) GET /b?[redacted]"),
        ("nats://t@a:1,nats://u:p@b:2", "nats://[redacted]@a:1,nats://[redacted]@b:2"),
        ("is it https://a/@b? ask a@b: why?", "is it https://a/@b? ask a@b: why?"),
    ] {
        assert_eq!(redact_urls(text), expected);
        assert_eq!(redact_urls(expected), expected);
    }
}

#[test]
fn no_query_survives_in_any_message_and_json_stays_valid() {
    let characters: Vec<char> = "ab=&?@/:\\\"'<>(),. \n%é".chars().collect();
    for seed in 0..2000 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut noise = || String::from_iter((0..6).filter_map(|_| random.choice(&characters)));
        let url = format!("https://host/path?{}{QUERY}{}", noise(), noise());
        let url = reqwest::Url::parse(&url).unwrap();
        let message = format!("{} {url}{}", noise(), noise());
        assert!(!redact_urls(&message).contains(QUERY), "seed {seed}: {message}");
        let line =
            json!({"message": message, "quoted": format!("{message:?}"), "last": 1}).to_string();
        let redacted = redact_urls(&line);
        let parsed = serde_json::from_str::<Value>(&redacted);
        assert!(parsed.is_ok_and(|line| line["last"] == 1), "seed {seed}: {redacted}");
        assert!(!redacted.contains(QUERY), "seed {seed}: {redacted}");
    }
}
