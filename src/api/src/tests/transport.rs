//! Which requests are accepted, depending on TLS, source address and proxies.

use super::access::{protected, request};
use super::*;

/// Returns settings that reject plain HTTP from remote clients and trust proxies in `10.0.0.0/8`.
fn strict() -> ApiSettings {
    ApiSettings {
        trusted_proxies: ["10.0.0.0/8".parse().unwrap()].into_iter().collect(),
        allow_plain_http: false,
        ..settings(Access::Tokens(Tokens::new([TOKEN])))
    }
}

#[tokio::test]
async fn every_non_public_route_rejects_plain_http_from_a_remote_client() {
    let gateway = Gateway::with(strict());
    let bearer = format!("Bearer {TOKEN}");
    let headers = [("authorization", bearer.as_str())];
    let devices = auth::DEVICES.iter().map(|path| ("POST", *path));
    let protected = protected();
    for (method, path) in
        protected.iter().map(|(method, path)| (method.as_str(), path.as_str())).chain(devices)
    {
        let request = request(method, &path.replace(['{', '}'], ""), &headers);
        let rejected = gateway.send(request, "192.0.2.1:1000").await;
        let problem = rejected.problem(403, "insecure_transport");
        for setting in ["PEAT_TLS_CERT", "PEAT_TRUSTED_PROXIES", "PEAT_ALLOW_PLAIN_HTTP"] {
            assert!(problem["detail"].as_str().unwrap().contains(setting), "{problem}");
        }
    }
    for path in auth::PUBLIC {
        let response = gateway.send(request("GET", path, &[]), "192.0.2.1:1000").await;
        assert_eq!(response.status, StatusCode::OK, "{path}");
    }
}

#[tokio::test]
async fn a_request_is_accepted_from_loopback_or_a_trusted_proxy_that_terminated_tls() {
    let gateway = Gateway::with(strict());
    let bearer = format!("Bearer {TOKEN}");
    let client = ("x-forwarded-for", "198.51.100.7");
    let https = ("x-forwarded-proto", "https");
    let http = ("x-forwarded-proto", "http");
    for (from, forwarded, status) in [
        ("127.0.0.1:1000", vec![], 200),
        ("10.1.2.3:1000", vec![client, https], 200),
        ("10.1.2.3:1000", vec![client, http], 403),
        ("10.1.2.3:1000", vec![client], 403),
        ("10.1.2.3:1000", vec![], 403),
        ("192.0.2.1:1000", vec![client, https], 403),
        // A proxy on this machine that is not configured as trusted.
        ("127.0.0.1:1000", vec![client, https], 403),
    ] {
        let headers = [&[("authorization", bearer.as_str())][..], &forwarded].concat();
        let response = gateway.send(request("GET", "/orgs", &headers), from).await;
        assert_eq!(response.status.as_u16(), status, "{from} {forwarded:?}");
    }
}

#[tokio::test]
async fn a_request_over_tls_is_accepted_from_any_source() {
    peat_gateway_crypto::tls::install_provider();
    let files = tls::Files::new();
    let authority = reqwest::Certificate::from_pem(files.write(2100).pem().as_bytes()).unwrap();
    let client = reqwest::Client::builder().no_proxy().tls_certs_only([authority]).build().unwrap();
    for certificate in [None, Some(files.load())] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let scheme = if certificate.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}/orgs", listener.local_addr().unwrap());
        let settings = ApiSettings { certificate, ..strict() };
        let shutdown = CancellationToken::new();
        let serving = tokio::spawn(serve(listener, service().0, settings, shutdown.clone()));
        // The forwarding header makes this loopback request count as coming from another machine.
        let request = client.get(url).header("x-forwarded-for", "192.0.2.1").bearer_auth(TOKEN);
        let status = request.send().await.unwrap().status();
        assert_eq!(status, if scheme == "https" { 200 } else { 403 });
        shutdown.cancel();
        serving.await.unwrap();
    }
}
