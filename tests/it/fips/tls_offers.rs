//! What each client of the FIPS build offers in its hello, and what its servers accept.

use std::process::{Command, Stdio};
use std::time::Duration;

use rustls::server::Acceptor;
use rustls::{CipherSuite, NamedGroup};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::LazyConfigAcceptor;

use super::run;
use crate::support::certificates::{CA, CERT, KEY};
use crate::support::cli::{self, text};
use crate::support::cluster::Cluster;
use crate::support::{self, ports};

const TIMEOUT: Duration = Duration::from_secs(60);
const APPROVED_SUITES: [CipherSuite; 6] = [
    CipherSuite::TLS13_AES_128_GCM_SHA256,
    CipherSuite::TLS13_AES_256_GCM_SHA384,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
    CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
];

/// What a protocol exchanges before TLS.
#[derive(Clone, Copy)]
enum Prelude {
    None,
    Nats,
    Postgres,
}

/// A server that reads one hello, and closes.
struct Listener {
    address: String,
    offer: JoinHandle<(Vec<CipherSuite>, Vec<NamedGroup>)>,
}

impl Listener {
    async fn start(prelude: Prelude) -> Self {
        let address = format!("127.0.0.1:{}", ports::free());
        let listener = TcpListener::bind(&address).await.expect("a free port");
        let offer = tokio::spawn(async move {
            loop {
                // A probe of reachability connects without a hello.
                if let Ok(offer) = read_offer(&listener, prelude).await {
                    return offer;
                }
            }
        });
        Self { address, offer }
    }

    async fn assert_only_approved(self, client: &str) {
        let offer = tokio::time::timeout(TIMEOUT, self.offer).await;
        let offer = offer.unwrap_or_else(|_| panic!("{client} sent no hello"));
        let (mut suites, groups) = offer.expect("the listener doesn't panic");
        suites.retain(|suite| *suite != CipherSuite::TLS_EMPTY_RENEGOTIATION_INFO_SCSV);
        suites.sort_by_key(|suite| u16::from(*suite));
        assert_eq!(suites, APPROVED_SUITES, "{client}");
        assert_eq!(groups, [NamedGroup::secp256r1, NamedGroup::secp384r1], "{client}");
    }
}

async fn read_offer(
    listener: &TcpListener,
    prelude: Prelude,
) -> std::io::Result<(Vec<CipherSuite>, Vec<NamedGroup>)> {
    let (mut client, _) = listener.accept().await?;
    match prelude {
        Prelude::None => {}
        Prelude::Nats => client.write_all(b"INFO {\"tls_required\":true}\r\n").await?,
        Prelude::Postgres => {
            client.read_u64().await?;
            client.write_all(b"S").await?;
        }
    }
    let handshake = LazyConfigAcceptor::new(Acceptor::default(), client).await?;
    let hello = handshake.client_hello();
    Ok((hello.cipher_suites().to_vec(), hello.named_groups().unwrap_or_default().to_vec()))
}

#[test]
fn sinks_and_identity_providers_are_offered_only_approved_suites_and_groups() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.set("PEAT_WEBHOOK_ALLOW_PRIVATE", "true");
        cluster.start_all();
        cluster.wait_ready().await;
        cluster.any().create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        let login = cluster.directory().join("login");
        std::fs::write(&login, r#"{"user": "peat", "password": "secret"}"#).unwrap();
        let bucket = format!("--s3 s3://lake --credentials-file {} --s3-endpoint", text(&login));
        for (prelude, options) in [
            (Prelude::None, "--webhook https://SERVER"),
            (Prelude::None, "--kafka events --tls --brokers SERVER"),
            (Prelude::None, "--mqtt mqtts://SERVER"),
            (Prelude::None, "--redis rediss://SERVER --stream events"),
            (Prelude::None, &format!("{bucket} https://SERVER")),
            (Prelude::Nats, "--nats events --nats-url tls://SERVER"),
            (Prelude::Postgres, "--postgres postgres://peat@SERVER/peat?sslmode=require"),
        ] {
            let listener = Listener::start(prelude).await;
            let sink = options.replace("SERVER", &listener.address);
            run(&cluster, &format!("sink create --org acme --test {sink}")).failed(1);
            listener.assert_only_approved(options).await;
        }

        let listener = Listener::start(Prelude::None).await;
        let issuer = format!("https://{}", listener.address);
        run(&cluster, &format!("idp create sso --issuer-url {issuer} --client-id peat")).json();
        run(&cluster, "idp check sso").failed(1);
        listener.assert_only_approved("OpenID Connect").await;

        let listener = Listener::start(Prelude::None).await;
        let url = format!("https://{}", listener.address);
        assert_ne!(cli::run(&["org", "list", "--retries", "0", "--url", &url]).code, 0);
        listener.assert_only_approved("the CLI").await;
    });
}

#[test]
fn peers_key_services_and_collectors_are_offered_only_approved_suites_and_groups() {
    let arn = "arn:aws:kms:us-east-2:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab";
    let kms = [
        ("AWS_ENDPOINT_URL", "https://SERVER"),
        ("PEAT_KMS_KEY_ARN", arn),
        ("PEAT_KEY_PROVIDER", "aws-kms"),
        ("AWS_ACCESS_KEY_ID", "peat"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    let vault = [
        ("PEAT_VAULT_ADDR", "https://SERVER"),
        ("PEAT_VAULT_TOKEN", "token"),
        ("PEAT_KEY_PROVIDER", "vault"),
    ];
    let traces = |protocol| {
        [
            ("OTEL_EXPORTER_OTLP_ENDPOINT", "https://SERVER"),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", protocol),
            ("OTEL_TRACES_SAMPLER", "always_on"),
        ]
    };
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let join = [("PEAT_JOIN", "SERVER")];
        let clients: [&[_]; 5] = [&join, &kms, &vault, &traces("grpc"), &traces("http/protobuf")];
        for settings in clients {
            let listener = Listener::start(Prelude::None).await;
            let mut cluster = Cluster::prepare(1);
            if settings == join {
                cluster.nodes[0].unset("PEAT_INITIAL_PEERS");
            }
            for (name, value) in settings {
                cluster.set(name, &value.replace("SERVER", &listener.address));
            }
            cluster.start_all();
            if settings[0].0.starts_with("OTEL") {
                cluster.wait_ready().await;
                cluster.any().read("/orgs").await;
            }
            listener.assert_only_approved(&format!("{settings:?}")).await;
        }
    });
}

#[test]
fn the_api_and_the_peer_listener_accept_only_approved_suites_and_groups() {
    let _exclusive = support::exclusive();
    let mut cluster = Cluster::prepare(1);
    let [ca, cert, key] = [CA, CERT, KEY].map(|name| cluster.directory().join(name));
    cluster.set("PEAT_TLS_CERT", text(&cert));
    cluster.set("PEAT_TLS_KEY", text(&key));
    cluster.start_all();
    let connects = |port: u16, options: &str| {
        let mut client = Command::new("openssl");
        client.args(["s_client", "-connect", &format!("127.0.0.1:{port}"), "-verify_return_error"]);
        client.args(["-CAfile", text(&ca), "-cert", text(&cert), "-key", text(&key)]);
        client.args(options.split(' ')).stdin(Stdio::null());
        cli::finish(client).code == 0
    };
    let node = &cluster.nodes[0];
    for port in [node.http_port, node.peer_port] {
        support::runtime().block_on(support::wait_for("the listener", TIMEOUT, || {
            std::future::ready(connects(port, "-tls1_3").then_some(()).ok_or("no handshake"))
        }));
        for (options, is_accepted) in [
            ("-groups P-256", true),
            ("-groups X25519:P-384", true),
            ("-tls1_2 -cipher ECDHE+AESGCM", true),
            ("-tls1_3 -groups X25519", false),
            ("-tls1_3 -ciphersuites TLS_CHACHA20_POLY1305_SHA256", false),
            ("-tls1_2 -cipher ECDHE+CHACHA20", false),
        ] {
            assert_eq!(connects(port, options), is_accepted, "{options} on port {port}");
        }
    }
}
