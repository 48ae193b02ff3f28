//! Servers that require TLS, a client certificate and a password. Wrong credentials are rejected, and
//! credentials never appear in output (INV-7).

use serde_json::json;

use super::{Fixture, Pacing, SIGNING_SECRET, run_paced};
use crate::support::certificates::TestCa;
use crate::support::deliveries::text;
use crate::support::ports;
use crate::support::sink_servers::{Kind, Server};
use crate::support::webhook::{Receiver, behind_tls};

const PASSWORD: &str = "c4nary-right";
const WRONG_PASSWORD: &str = "c4nary-wrong";

/// Starts a protected server, and returns the server with the options for its sinks.
async fn start(kind: Kind, authority: &TestCa) -> Option<(Server, Vec<String>)> {
    let server = Server::prepare(kind);
    let own = authority.sign(2100);
    let port = server.port;
    let controller = server.second_port;
    let internal = ports::free();
    server.write("ca.pem", &authority.pem);
    server.write("own.pem", &(own.key + &own.cert));
    let (settings, sinks) = match kind {
        Kind::Kafka => {
            let mechanisms = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];
            let users = [256, 512].map(|bits| format!("--add-scram SCRAM-SHA-{bits}=[name=peat,password={PASSWORD}]"));
            server.write("users", &users.join("\n"));
            let listener = "listener.name.sasl_ssl";
            let modules = "sasl.jaas.config=org.apache.kafka.common.security";
            let settings = format!(
                "listeners=SASL_SSL://127.0.0.1:{port},PLAINTEXT://127.0.0.1:{internal},CONTROLLER://127.0.0.1:{controller}
                 listener.security.protocol.map=SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
                 ssl.keystore.type=PEM\nssl.keystore.location=own.pem\nssl.truststore.type=PEM\nssl.truststore.location=ca.pem
                 sasl.enabled.mechanisms={}
                 {listener}.ssl.client.auth=required
                 {listener}.plain.{modules}.plain.PlainLoginModule required user_peat=\"{PASSWORD}\";
                 {listener}.scram-sha-256.{modules}.scram.ScramLoginModule required;
                 {listener}.scram-sha-512.{modules}.scram.ScramLoginModule required;",
                mechanisms.join(",")
            );
            (settings, mechanisms.map(|sasl| format!("--kafka t --brokers 127.0.0.1:{port} --sasl {sasl}")).into())
        }
        Kind::Nats => (
            format!(
                "tls {{ cert_file: own.pem, key_file: own.pem, ca_file: ca.pem, verify: true }}
                 authorization {{ user: peat, password: \"{PASSWORD}\" }}"
            ),
            vec![format!("--nats t --nats-url tls://127.0.0.1:{port}")],
        ),
        Kind::Redis => (
            format!(
                "port 0\ntls-port {port}\ntls-cert-file own.pem\ntls-key-file own.pem\ntls-ca-cert-file ca.pem
                 user default off\nuser peat on >{PASSWORD} ~t +eval +exists +xinfo +xrevrange +xadd +xtrim"
            ),
            vec![format!("--redis rediss://127.0.0.1:{port} --stream t")],
        ),
        Kind::Mqtt => {
            server.write("user", &format!("peat {PASSWORD}"));
            (
                "allow_anonymous false\npassword_file passwords\ncafile ca.pem\ncertfile own.pem\nkeyfile own.pem\n\
                 require_certificate true"
                    .to_owned(),
                vec![format!("--mqtt mqtts://127.0.0.1:{port}")],
            )
        }
        Kind::Postgres => {
            server.write("hba", "host all postgres all trust\nhostssl all peat all scram-sha-256 clientcert=verify-ca\n");
            let at = server.directory().display();
            (
                format!("ssl=on\nssl_cert_file='{at}/own.pem'\nssl_key_file='{at}/own.pem'\nssl_ca_file='{at}/ca.pem'\nhba_file='{at}/hba'"),
                vec![format!("--postgres postgres://127.0.0.1:{port}/postgres")],
            )
        }
    };
    let server = server.started(&settings).await?;
    if kind == Kind::Postgres {
        server.query(&[&format!(
            "CREATE USER peat PASSWORD '{PASSWORD}'; CREATE SCHEMA AUTHORIZATION peat"
        )]);
    }
    Some((server, sinks))
}

/// Delivers with the right credentials, and fails with each wrong variant; returns all of the
/// gateway's output.
async fn exercise_sink(
    fixture: &Fixture,
    authority: &TestCa,
    sink: &str,
    [right, wrong]: [String; 2],
) -> String {
    let own = authority.sign(2100);
    // Add a BOM and CRLF line endings, like a Windows editor.
    let saved = |name: &str, pem: &str| {
        fixture.file(name, &format!("\u{feff}{}", pem.replace('\n', "\r\n")))
    };
    let identity = format!(
        "--client-certificate {} --client-key {}",
        saved("cert", &own.cert),
        saved("key", &own.key)
    );
    let create = |login: &str, ca: &str, more: &str| {
        fixture.sink(&format!(
            "create {sink} --credentials-file {} --server-ca {} {more}",
            saved("login", login),
            saved("ca", ca)
        ))
    };
    let id = text(
        &create(&right, &authority.pem, &format!("{identity} --from-earliest")).json(),
        "sink_id",
    );
    fixture.wait_cursor(&id, 1, 0).await;
    let tested = format!("{identity} --test");
    // Without a CA bundle of its own, the sink uses the system trust store.
    let trusting = format!("create {sink} --credentials-file {} {tested}", saved("login", &right));
    fixture.sink(&format!("delete {}", text(&fixture.sink(&trusting).json(), "sink_id")));
    let rejections = [
        create(&wrong, &authority.pem, &tested).failed(1),
        create(&right, &TestCa::new("another").pem, &tested).failed(1),
        create(&right, &authority.pem, "--test").failed(1),
    ];
    println!("{sink}:\n{}", rejections.concat());
    assert!(
        ["auth", "password"].iter().any(|word| rejections[0].contains(word))
            && rejections[1].contains("certificate"),
        "{rejections:?}"
    );
    let output = ["get", "status", "attempts", "test"]
        .map(|verb| fixture.sink(&format!("{verb} {id}")).json().to_string());
    fixture.sink(&format!("delete {id}"));
    rejections.concat() + &output.concat()
}

#[test]
fn every_kind_of_sink_verifies_its_server_signs_in_and_never_shows_its_credentials() {
    // A trust bundle as the chart mounts it, under a name that isn't an OpenSSL hash.
    let authority = TestCa::new("sinks");
    let bundle = tempfile::tempdir().unwrap();
    std::fs::write(bundle.path().join("ca-bundle.pem"), &authority.pem).unwrap();
    let trust = [("SSL_CERT_DIR", bundle.path().to_str().unwrap())];
    run_paced(1, Pacing::Stock, &trust, async |fixture| {
        let receiver = Receiver::start().await;
        fixture.write(1, 1);
        receiver.trust(SIGNING_SECRET);
        let webhook = format!("--webhook {}", behind_tls(&receiver.url, &authority).await);
        let logins =
            [json!({ "signing_secret": SIGNING_SECRET, "bearer_token": PASSWORD }), json!({})];
        let mut output =
            exercise_sink(&fixture, &authority, &webhook, logins.map(|login| login.to_string()))
                .await;
        // The FIPS build rejects Postgres passwords. `fips::conversion` connects with only a certificate.
        let takes_passwords = |kind: &Kind| *kind != Kind::Postgres || !cfg!(feature = "fips");
        for kind in Kind::ALL.into_iter().filter(takes_passwords) {
            let Some((_server, sinks)) = start(kind, &authority).await else { continue };
            for sink in sinks {
                let logins = [PASSWORD, WRONG_PASSWORD]
                    .map(|password| json!({ "user": "peat", "password": password }).to_string());
                output += &exercise_sink(&fixture, &authority, &sink, logins).await;
            }
        }
        assert_eq!(fixture.sink("list").json(), json!([]), "a sink whose test failed was saved");
        if takes_passwords(&Kind::Postgres) {
            let url = format!("postgres://peat:{PASSWORD}@127.0.0.1:{}/d", ports::free());
            output += &fixture.sink(&format!("create --postgres {url}")).json().to_string();
        }
        output += &std::fs::read_to_string(&fixture.cluster.nodes[0].log).expect("the log");
        assert!(!output.contains("c4nary") && !output.contains("PRIVATE KEY"), "{output}");
    });
}
