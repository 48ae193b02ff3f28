//! A Kafka sink authenticates with OAUTHBEARER and tokens from Keycloak, which the broker verifies.

use std::time::Duration;

use serde_json::{Value, json};

use super::{Keycloak, SECRET};
use crate::support::cluster::Cluster;
use crate::support::device_fleet::DeviceFleet;
use crate::support::sink_servers::{Kind, Server};
use crate::support::{cli, ports, wait_for};

const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) async fn run(keycloak: &Keycloak, cluster: &Cluster) {
    let config = json!({ "included.custom.audience": "kafka", "access.token.claim": "true" });
    let audience = json!({ "name": "kafka", "protocol": "openid-connect", "protocolMapper": "oidc-audience-mapper", "config": config });
    let client = json!({ "clientId": "sink", "secret": SECRET, "serviceAccountsEnabled": true, "protocolMappers": [audience] });
    keycloak.administer("/gw/clients", client).await;
    let endpoints = format!("{}/realms/gw/protocol/openid-connect", keycloak.url);

    let kafka = Server::prepare(Kind::Kafka);
    let secured = ports::free();
    kafka.write(
        "java-options",
        &format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={endpoints}/certs"),
    );
    let listeners = format!("PLAINTEXT://127.0.0.1:{},TOKENS://127.0.0.1:{secured}", kafka.port);
    let prefix = "listener.name.tokens.oauthbearer.sasl";
    let package = "org.apache.kafka.common.security.oauthbearer";
    let settings = format!(
        "listeners={listeners},CONTROLLER://127.0.0.1:{}
         advertised.listeners={listeners}
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,TOKENS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
         sasl.enabled.mechanisms=OAUTHBEARER
         sasl.oauthbearer.jwks.endpoint.url={endpoints}/certs
         sasl.oauthbearer.expected.audience=kafka
         {prefix}.jaas.config={package}.OAuthBearerLoginModule required;
         {prefix}.server.callback.handler.class={package}.OAuthBearerValidatorCallbackHandler",
        kafka.second_port
    );
    let Some(kafka) = kafka.started(&settings).await else { return };

    let api = cluster.any();
    let url = cluster.nodes[0].url();
    let field = DeviceFleet::start(&api, 1, 0, 1).await;
    let file = cluster.directory().join("client");
    let sink = |line: &str| {
        cli::run(
            &format!("sink {line} --org acme -o json --url {url}").split(' ').collect::<Vec<_>>(),
        )
    };
    let create = |secret: &str| {
        std::fs::write(&file, json!({ "user": "sink", "password": secret }).to_string())
            .expect("the credentials");
        let options = format!(
            "--tls=false --oauth-token-url {endpoints}/token --credentials-file {}",
            file.display()
        );
        sink(&format!(
            "create --name tokens --kafka changes --brokers 127.0.0.1:{secured} {options} --payload state --test"
        ))
    };
    let denied = create("not-the-secret").failed(1);
    assert!(denied.contains("Invalid client") && !denied.contains("not-the-secret"), "{denied}");
    wait_for("the broker", TIMEOUT, || async {
        let output = create(SECRET);
        if output.code == 0 { Ok(()) } else { Err(output) }
    })
    .await;
    field.put("units:1", 1);
    wait_for("the delivery", TIMEOUT, || async {
        let cursor: Value = sink("cursor tokens").json();
        if cursor["acknowledged"] == 1 { Ok(()) } else { Err(cursor) }
    })
    .await;
    assert!(kafka.query(&["-t", "changes"]).contains("units:1"));
    assert_eq!(sink("verify tokens").json()["comparison"]["equal"], 1);
}
