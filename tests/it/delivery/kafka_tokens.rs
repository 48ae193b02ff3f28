//! A Kafka sink requests its token for an audience, sends SASL extensions, and replaces a token that the broker rejects.

use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::run_scenario;
use crate::support::ports;
use crate::support::sink_servers::{Kind, Server};

type Log = Arc<Mutex<Vec<u8>>>;

fn has(log: &Log, part: &str) -> bool {
    String::from_utf8_lossy(&log.lock().expect("no panic under the lock")).contains(part)
}

/// Starts a token endpoint whose first token has expired, although the response says otherwise. Logs the requests.
async fn start_issuer(log: Log) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/token", listener.local_addr().expect("an address"));
    let issue = async move |form: String| {
        let exp = if has(&log, "grant_type") { 4_000_000_000_u64 } else { 2 };
        log.lock().expect("no panic under the lock").extend(form.bytes());
        let parts = [json!({ "alg": "none" }), json!({ "sub": "sink", "iat": 1, "exp": exp })];
        let token =
            String::from_iter(parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string()) + "."));
        axum::Json(json!({ "access_token": token, "expires_in": 36_000 }))
    };
    tokio::spawn(async { axum::serve(listener, axum::Router::new().fallback(issue)).await });
    url
}

/// Starts a relay to a port that logs what clients send, and returns its address.
async fn start_relay(port: u16, log: Log) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("an address").to_string();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let Ok(server) = TcpStream::connect(("127.0.0.1", port)).await else { continue };
            let (mut from_client, mut to_client) = client.into_split();
            let (mut from_server, mut to_server) = server.into_split();
            tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });
            let log = Arc::clone(&log);
            let mut buffer = vec![0; 4096];
            tokio::spawn(async move {
                while let Ok(count @ 1..) = from_client.read(&mut buffer).await {
                    log.lock().expect("no panic under the lock").extend(&buffer[..count]);
                    to_server.write_all(&buffer[..count]).await.ok();
                }
            });
        }
    });
    address
}

#[test]
fn a_rejected_token_is_replaced_and_has_its_audience_and_extensions() {
    run_scenario(1, async |fixture| {
        let kafka = Server::prepare(Kind::Kafka);
        let secured = ports::free();
        let listeners =
            format!("PLAINTEXT://127.0.0.1:{},TOKENS://127.0.0.1:{secured}", kafka.port);
        let module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
        let settings = format!(
            "listeners={listeners},CONTROLLER://127.0.0.1:{}
             advertised.listeners={listeners}
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,TOKENS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
             sasl.enabled.mechanisms=OAUTHBEARER
             listener.name.tokens.oauthbearer.sasl.jaas.config={module} required unsecuredLoginStringClaim_sub=\"broker\";",
            kafka.second_port
        );
        let Some(kafka) = kafka.started(&settings).await else { return };
        let forms = Log::default();
        let sent = Log::default();
        let issuer = start_issuer(Arc::clone(&forms)).await;
        let broker = start_relay(secured, Arc::clone(&sent)).await;
        let login =
            fixture.file("login", &json!({ "user": "sink", "password": "secret" }).to_string());
        let create = format!(
            "--kafka changes --brokers {broker} --tls=false --oauth-token-url {issuer} --credentials-file {login} --payload state \
             --oauth-audience api://kafka --oauth-extension logicalCluster=lkc-1 --oauth-extension identityPoolId=pool-1"
        );
        assert!(
            fixture
                .sink(&format!("create {create} --oauth-extension auth=x"))
                .failed(4)
                .contains("oauth_extensions")
        );
        let sink = &fixture.create_with(&create);
        fixture.write(1, 1);
        fixture.wait_cursor(sink, 1, 0).await;
        assert!(kafka.query(&["-t", "changes"]).contains("sensors:0"));
        assert!(has(&forms, "&audience=api%3A%2F%2Fkafka"));
        assert!(has(&sent, "\x01identityPoolId=pool-1\x01logicalCluster=lkc-1\x01"));
        assert_eq!(fixture.sink(&format!("verify {sink}")).json()["comparison"]["equal"], 1);
    });
}
