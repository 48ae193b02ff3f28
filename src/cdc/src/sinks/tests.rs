//! Tests of sink settings validation. They don't need a server.

use peat_gateway_api_types::SinkType;
use peat_gateway_state::record::SinkKind;
use peat_gateway_state::version_gates::DELIVERY_FROM;
use serde_json::{Value, json};

use super::{Invalid, NodeSettings, Settings};

fn check(kind: &SinkKind, node: &NodeSettings) -> Result<(), Invalid> {
    Settings::read(kind)?.check(node, "acme")
}

fn stays_with_server(new: &SinkKind, old: &SinkKind) -> bool {
    Settings::read(new).unwrap().uses_only_servers_of(&Settings::read(old).unwrap())
}

fn described(kind: &str, settings: Value) -> SinkKind {
    Settings::from(serde_json::from_value::<SinkType>(json!({ kind: settings })).unwrap()).stored()
}

fn kafka(brokers: &str, tls: bool, sasl: &str) -> SinkKind {
    described("Kafka", json!({ "topic": "t", "brokers": brokers, "tls": tls, "sasl": sasl }))
}

fn redis(url: &str) -> SinkKind {
    described("Redis", json!({ "url": url, "stream": "s" }))
}

fn postgres(url: &str) -> SinkKind {
    described("Postgres", json!({ "url": url }))
}

fn webhook(url: &str) -> SinkKind {
    SinkKind::Webhook { url: url.to_owned() }
}

#[test]
fn webhooks_to_private_addresses_are_rejected_unless_allowed() {
    let allowed = NodeSettings { webhook_allow_private: true, ..NodeSettings::default() };
    for url in [
        "http://127.0.0.1/",
        "http://127.1/",
        "http://2130706433/",
        "http://0x7f.1/",
        "http://0177.0.0.1/",
        "http://localhost:8080/",
        "http://LOCALHOST./",
        "http://a.localhost/",
        "http://0.0.0.0/",
        "http://10.1.2.3/",
        "http://172.16.0.1/",
        "http://192.168.1.1/",
        "http://169.254.169.254/latest/meta-data/",
        "http://100.64.0.1/",
        "http://224.0.0.1/",
        "http://[::1]/",
        "http://[::]/",
        "http://[::ffff:127.0.0.1]/",
        "http://[64:ff9b::7f00:1]/",
        "http://[2002:7f00:1::]/",
        "http://[fe80::1]/",
        "http://[fc00::1]/",
        "http://[ff02::1]/",
    ] {
        let error = check(&webhook(url), &NodeSettings::default()).unwrap_err();
        assert_eq!(error.field, "url", "{url}");
        assert!(check(&webhook(url), &allowed).is_ok(), "{url}");
    }
    for url in ["https://example.com/a?b=c", "http://93.184.216.34:8080/", "http://[2606:4700::1]/"]
    {
        assert!(check(&webhook(url), &NodeSettings::default()).is_ok(), "{url}");
    }
}

#[test]
fn malformed_destinations_are_always_rejected() {
    let nats = |url: &str, prefix: &str| SinkKind::Nats {
        url: url.to_owned(),
        subject_prefix: prefix.to_owned(),
    };
    let long = format!("https://example.com/{}", "a".repeat(2048));
    for kind in [
        webhook(""),
        webhook("example.com"),
        webhook("ftp://example.com/"),
        webhook("file:///etc/passwd"),
        webhook("https://user:password@example.com/"),
        webhook("https://example.com/#fragment"),
        webhook(&long),
        described("Webhook", json!({ "url": "https://example.com/", "batch_max": 0 })),
        described(
            "Webhook",
            json!({ "url": "https://example.com/", "batch_max": 2, "format": "cloudevents_binary" }),
        ),
        described("File", json!({ "name": "a", "rotate_ms": 1 })),
        described("Kafka", json!({ "topic": "a b", "brokers": "a:1" })),
        described("Postgres", json!({ "url": "postgres://u@a/d", "schema": "a\"; DROP" })),
        kafka("", false, "PLAIN"),
        kafka("a", false, "PLAIN"),
        kafka("u:s3cret@a:1", false, "PLAIN"),
        redis("unix:///run/redis"),
        redis("rediss://a/#insecure"),
        redis("redis://a,redis://b"),
        postgres("postgres://u@%2Frun%2Fpostgresql/d"),
        postgres("postgres://u@a/d?host=/run"),
        postgres("postgres://u@a/d?password=s3cret"),
        nats("http://example.com:4222", "cdc"),
        nats("nats://user:password@example.com:4222", "cdc"),
        nats("nats://example.com:4222/path", "cdc"),
        nats("nats://a.example:4222,http://b.example:4222", "cdc"),
        nats("", ""),
        nats("", "a..b"),
        nats("", ".a"),
        nats("", "a.*"),
        nats("", "a.>"),
        nats("", "a b"),
        SinkKind::File { name: "../escape".to_owned() },
        SinkKind::File { name: String::new() },
    ] {
        let error =
            check(&kind, &NodeSettings { webhook_allow_private: true, ..NodeSettings::default() })
                .unwrap_err();
        assert!(!error.field.is_empty() && !error.why.contains("s3cret"), "{kind:?}: {error}");
    }
    let list = nats("nats://a.example:4222, nats://b.example:4222", "cdc");
    for kind in [nats("", "cdc"), nats("tls://10.0.0.1:4222", "a.b-c_d"), list] {
        assert!(check(&kind, &NodeSettings::default()).is_ok(), "{kind:?}");
    }
}

#[test]
fn credentials_are_reused_only_for_the_same_servers() {
    let nats = |url: &str| SinkKind::Nats { url: url.to_owned(), subject_prefix: "cdc".to_owned() };
    let file = || SinkKind::File { name: "out".to_owned() };
    for (new, old) in [
        (webhook("https://a.example/new"), webhook("https://A.example:443/old")),
        (nats("nats://b:4222"), nats("nats://a:4222, nats://b:4222")),
        (nats(""), nats("")),
        (file(), file()),
        (kafka("b:1", true, "PLAIN"), kafka("a:1,b:1", true, "PLAIN")),
        (redis("redis://a/1"), redis("redis://a")),
        (postgres("postgres://a/new"), postgres("postgres://a/old")),
        (postgres("host=B connect_timeout=5"), postgres("postgres://a,b:5432/d")),
    ] {
        assert!(stays_with_server(&new, &old), "{new:?} {old:?}");
    }
    for (new, old) in [
        (webhook("http://a.example/"), webhook("https://a.example/")),
        (webhook("https://b.example/"), webhook("https://a.example/")),
        (nats("nats://a:4222,nats://c:4222"), nats("nats://a:4222,nats://b:4222")),
        (nats("nats://a:4222"), nats("")),
        (nats("nats://a:4222"), webhook("https://a.example/")),
        (webhook("https://a.example/"), file()),
        (kafka("a:1,b:1", true, "PLAIN"), kafka("a:1", true, "PLAIN")),
        (kafka("a:1", true, "PLAIN"), kafka("", true, "PLAIN")),
        (kafka("a:1", false, "PLAIN"), kafka("a:1", true, "PLAIN")),
        (kafka("a:1", false, "PLAIN"), kafka("a:1", false, "SCRAM-SHA-512")),
        (redis("redis://a:1"), redis("rediss://a:1")),
        (redis("redis://b"), redis("redis://a")),
        (postgres("postgres://b/d"), postgres("postgres://a/d")),
        (postgres("postgres://a/d"), postgres("postgres://a/d?sslmode=require")),
        (postgres("postgres://a,b/d"), postgres("postgres://a/d")),
        (postgres("postgres://a/d?host=b"), postgres("postgres://a/d")),
        (postgres("postgres://a/d?port=1"), postgres("postgres://a/d")),
        (postgres("postgres://a/d?hostaddr=192.0.2.1"), postgres("postgres://a/d")),
        (postgres("host=a sslmode=require"), postgres("host=a sslmode=verify-ca")),
        (postgres("host=a"), postgres("host=a channel_binding=require")),
        (
            postgres("host=a sslmode=verify-full sslrootcert=system"),
            postgres("host=a sslmode=verify-full"),
        ),
    ] {
        assert!(!stays_with_server(&new, &old), "{new:?} {old:?}");
    }
}

#[test]
fn settings_are_normalized_and_a_password_in_a_url_moves_to_the_credentials() {
    for (given, stored, password) in [
        (postgres(" postgres://u:p%40ss@a/d\r\n"), postgres("postgres://u@a/d"), Some("p@ss")),
        (postgres("postgres://u:p@s#,?@a/d"), postgres("postgres://u@a/d"), Some("p@s#,?")),
        (postgres("postgres://u:old@a/d?password=new"), postgres("postgres://u@a/d"), Some("new")),
        (
            postgres(r"host=a,::1 port=1 user=u@x password = 'p \'s' options='-c a=b'"),
            postgres("postgres://u%40x@a:1,[::1]:1/?options=-c%20a%3Db"),
            Some("p 's"),
        ),
        (webhook("https://u:p%2F@a.example/"), webhook("https://a.example/"), Some("p/")),
        (redis("redis://:pass@a:1"), redis("redis://a:1"), Some("pass")),
        (kafka("a:1; b:1,", false, "plain"), kafka("a:1,b:1", false, "PLAIN"), None),
        (webhook("https://a.example/ "), webhook("https://a.example/"), None),
    ] {
        let mut settings = Settings::read(&given).unwrap();
        let mut credentials = None;
        settings.kind_mut().normalize(&mut credentials);
        assert_eq!(settings.stored(), stored);
        assert_eq!(
            credentials.unwrap_or_default().password.as_ref().map(|text| text.expose()),
            password
        );
    }
}

#[test]
fn urls_with_files_or_unencoded_passwords_are_rejected_with_a_remedy() {
    let nats = |url: &str| SinkKind::Nats { url: url.to_owned(), subject_prefix: "cdc".to_owned() };
    for (given, remedy) in [
        (postgres("postgres://u@a/d?sslrootcert=ca.pem"), "--server-ca"),
        (postgres("host=a sslkey=client.key"), "--client-key"),
        (postgres("host=a sslpassword=s3cret"), "decrypt"),
        (postgres("host=a passfile=passwords"), "in the URL"),
        (postgres("dbname=d"), "host=localhost"),
        (postgres("host=a sslrootcert=system sslmode=require"), "verify-full"),
        (postgres("host=a password=x s3cret"), "quotes"),
        (postgres("postgres://u:1/s3cret@a/d"), "percent-encode"),
        (postgres("postgres://u:x@y/s3cret@a/d"), "percent-encode"),
        (postgres("postgres://u@a/d?password=x&s3cret=y"), "percent-encode"),
        (postgres("postgres://a?password=s3cret@x"), "percent-encode"),
        (nats("nats://u:s3cret#x@a"), "percent-encode"),
        (nats("nats://u:1/s3cret@a"), "percent-encode"),
        (nats("nats://u:1?s3cret@a"), "percent-encode"),
        (webhook("https://u:/s3cret@a.example/"), "percent-encode"),
    ] {
        let mut settings = Settings::read(&given).unwrap();
        settings.kind_mut().normalize(&mut None);
        let why = settings.check(&NodeSettings::default(), "acme").unwrap_err().why;
        assert!(why.contains(remedy) && !why.contains("s3cret"), "{given:?}: {why}");
    }
}

#[test]
fn postgres_urls_keep_the_meaning_that_they_were_saved_with() {
    let verified = "postgres://u@a/d?sslmode=verify-full";
    for (saved, today) in [
        ("postgres://u@a/d?sslmode=require", verified),
        ("postgres://u@a/d?sslmode=VERIFY-CA", verified),
        (verified, verified),
        ("postgresql://u@[::1]:1/d", "postgresql://u@[::1]:1/d"),
        ("postgres://u@a:1/d@x", "postgres://u@a:1/d%40x"),
    ] {
        let kind = "Postgres".to_owned();
        let settings = json!({ "url": saved }).to_string();
        let stored = SinkKind::Described { kind, settings, version: DELIVERY_FROM };
        assert_eq!(Settings::json_of(&stored)["Postgres"]["url"], today);
        assert_eq!(Settings::read(&stored).unwrap().kind().version(), DELIVERY_FROM);
    }
    for url in ["postgres://u@a/d?sslmode=require", "postgres://u@a,b/d", "host=a"] {
        assert_eq!(Settings::json_of(&postgres(url))["Postgres"]["url"], url);
        assert_eq!(Settings::read(&postgres(url)).unwrap().kind().version(), 8);
    }
}

#[test]
fn a_stored_connection_keeps_its_transport_until_it_gets_another_server() {
    let secured = |new: SinkKind, old: SinkKind| {
        let mut settings = Settings::read(&new).unwrap();
        let result = settings.secure_by_default(Some(&Settings::read(&old).unwrap()));
        result.ok().map(|()| settings.stored() == Settings::read(&new).unwrap().stored())
    };
    let old = || postgres("postgres://u@a/d");
    assert_eq!(secured(postgres("postgres://u@a/other"), old()), Some(true));
    assert_eq!(secured(postgres("postgres://u@b/d"), old()), Some(false));
    assert_eq!(secured(old(), postgres("postgres://u@a/d?sslmode=verify-full")), Some(false));

    let plain = |brokers: &str| {
        let settings =
            serde_json::json!({"Kafka": {"topic": "t", "brokers": brokers, "sasl": "PLAIN"}});
        Settings::from(serde_json::from_value::<SinkType>(settings).unwrap()).stored()
    };
    assert_eq!(secured(plain("a:1"), plain("a:1")), Some(true));
    assert_eq!(secured(plain("b:1"), plain("a:1")), None);
}
