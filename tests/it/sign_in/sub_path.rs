//! Signing in through a proxy that serves the gateway below a path.

use super::{Fixture, assert_response};
use crate::support::browser::{Browser, Step};
use crate::support::ports;
use crate::support::reverse_proxy::{PROXIES, ReverseProxy};

#[test]
fn a_sign_in_below_a_path_returns_to_its_page() {
    let port = ports::free();
    let url = ReverseProxy::url_at(port);
    let settings = [("PEAT_PUBLIC_URL", url.as_str()), ("PEAT_TRUSTED_PROXIES", "127.0.0.1")];
    Fixture::run_with(1, &settings, async |fixture| {
        for kind in PROXIES {
            let proxy = ReverseProxy::start(kind, port, fixture.cluster.nodes[0].http_port).await;
            let mut browser = Browser::with(proxy.client());
            let methods = browser.send(&Step::get(&format!("{url}/session/methods"))).await.json();
            let login = methods["providers"][0]["login_url"].as_str().unwrap();
            let response =
                browser.visit(&format!("{login}?return_to=/_/orgs"), &[("login", "ann")]).await;
            assert_eq!(response.header("location"), Some("/peat/_/orgs"), "{kind}: {response:?}");
            assert_response(&browser.send(&Step::get(&format!("{url}/session"))).await, 200, "ann");
        }
    });
}
