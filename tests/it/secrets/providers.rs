//! Identity provider secrets, and the secrets exchanged while a user signs in.

use reqwest::Method;
use serde_json::json;

use super::canary::Canary;
use super::recorded_cluster::RecordedCluster;
use crate::support::browser::Browser;
use crate::support::ports;
use crate::support::provider::{CLIENT_SECRET, Provider};

impl RecordedCluster {
    /// Adds a provider to the platform and to the organization, and signs a user in by browser and by access token.
    pub async fn sign_in_through_provider(&mut self) {
        let provider = Provider::start().await;
        // If the provider can't run, still search for the stored secrets.
        let absent = || format!("http://127.0.0.1:{}", ports::free());
        let issuer = provider.as_ref().map_or_else(absent, |provider| provider.url.clone());
        let file = self.file("client-secret", CLIENT_SECRET);
        for owner in ["", "--org acme"] {
            let client = format!("--client-id gateway --client-secret-file {file}");
            self.run_ok(&format!("idp create corp {owner} --issuer-url {issuer} {client}")).await;
        }
        self.canaries.push(Canary::sealed("a provider's client secret", CLIENT_SECRET));
        self.ids.push(("idp_id", "corp".to_owned()));
        self.ids.push(("provider", "acme:corp".to_owned()));
        self.ids.push(("crl_id", "00".repeat(32)));
        let scim = self.run_ok("scim enable corp --org acme").await;
        let random = scim["secret"].as_str().and_then(|token| token.rsplit('_').nth(1));
        let canary = Canary::unstored("a SCIM token", random.expect("a part before the checksum"));
        self.canaries.push(canary.shown_by(&["scim enable"]));
        let Some(provider) = provider else { return };
        self.run_ok("idp check corp").await;

        provider.control("people", json!({"refresh": true})).await;
        let mut browser = Browser::new();
        let login = format!("{}/session/login/acme:corp", self.cluster.nodes[0].url());
        let callback = browser.until_callback(&login, &[("login", "ann")]).await;
        let ticket = browser.cookies.iter().find(|(name, _)| name.contains("peat-login"));
        self.canaries.push(Canary::unstored("a sign-in's ticket", ticket.expect("its cookie").1));
        assert_eq!(browser.send(&callback).await.status, 303);
        let session = browser
            .cookies
            .iter()
            .find(|(name, _)| name.starts_with("__Host-peat-") && !name.contains("login"));
        self.canaries.push(Canary::unstored("a person's session", session.expect("a session").1));
        let refresh_token = provider.control("refresh-token", json!({})).await;
        let refresh_token = refresh_token.as_str().expect("the provider issued one");
        self.canaries.push(Canary::sealed("a refresh token", refresh_token));

        let token = provider.token(json!({})).await;
        let bearer = [("authorization", &*format!("Bearer {token}"))];
        let shown = self
            .cluster
            .any()
            .send(Method::GET, "/session", None, &bearer)
            .await
            .expect("a response");
        assert_eq!(shown.status, 200);
        self.responses.push(("GET /session".to_owned(), shown.body));
        self.canaries.push(Canary::unstored(
            "an access token",
            token.rsplit('.').next().expect("a signature"),
        ));
    }
}
