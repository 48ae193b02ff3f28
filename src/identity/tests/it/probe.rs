//! The causes that health probes report.

use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use peat_gateway_identity::probe::{self, Cause};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection};
use serde_json::{from_value, json};

use crate::fetcher;

/// Starts a server that passes each connection to `serve`, and returns its URL.
fn server(serve: fn(TcpStream)) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("https://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || listener.incoming().map_while(Result::ok).for_each(serve));
    url
}

fn present_self_signed_certificate(mut stream: TcpStream) {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    let config = ServerConfig::builder_with_provider(peat_gateway_crypto::tls::provider());
    let config =
        config.with_safe_default_protocol_versions().expect("the defaults").with_no_client_auth();
    let config = config.with_single_cert(vec![own.cert.der().clone()], key).expect("its key");
    let mut connection = ServerConnection::new(Arc::new(config)).expect("a connection");
    connection.complete_io(&mut stream).ok();
}

#[tokio::test]
async fn probes_distinguish_untrusted_unreachable_and_misconfigured_servers() {
    let untrusted = server(present_self_signed_certificate);
    let closing = server(drop);
    for (url, cause) in [
        (untrusted, Cause::Untrusted),
        (closing, Cause::Unreachable),
        ("not a URL".to_owned(), Cause::Misconfigured),
    ] {
        let settings = from_value(json!({"metadata_url": url})).unwrap();
        let failure = probe::check_saml(&settings, fetcher()).await.unwrap_err();
        assert_eq!(failure.cause, cause, "{failure}");
        if cfg!(feature = "oidc") {
            let settings = from_value(json!({"issuer_url": url, "client_id": "gateway"})).unwrap();
            let failure = probe::check_oidc(&settings, fetcher()).await.unwrap_err();
            assert_eq!(failure.cause, cause, "{failure}");
        }
    }
}
