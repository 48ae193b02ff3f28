//! SAML on three nodes, with xmlsec1 as the provider: fetched metadata, signed requests and encrypted assertions.

use std::io::Read;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::http::{HeaderMap, StatusCode};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::{Method, Url};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::{TIMEOUT, assert_response};
use crate::admission::signers::saml_provider::{
    AUDIENCE, ISSUER, SamlProvider, assertion, response,
};
use crate::support::api::ApiResponse;
use crate::support::browser::{Browser, Step};
use crate::support::cli::{CommandOutput, finish, text};
use crate::support::cluster::{ADMIN_TOKEN, Cluster, command};
use crate::support::{self, wait_for};

const PROVIDER: &str = "/orgs/acme/idps/corp";

#[test]
fn saml_follows_key_rollovers_on_both_sides() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let Some(old) = SamlProvider::new() else { return };
        let Some(new) = SamlProvider::new() else { return };
        let mut site = Site::start().await;
        site.the_providers_rollover_locks_nobody_out(&old, &new).await;
        site.a_session_ends_when_the_provider_specifies(&old).await;
        site.unusable_metadata_is_not_stored(&old).await;
        site.metadata_is_not_used_after_valid_until(&old).await;
        site.the_gateway_signs_decrypts_and_rotates_its_key(&old).await;
    });
}

/// A cluster with the provider `acme:corp`, and the server of that provider's metadata.
struct Site {
    cluster: Cluster,
    /// The server responds with 503 while this is `None`.
    published: Arc<Mutex<Option<String>>>,
    fetches: Arc<AtomicUsize>,
}

impl Site {
    async fn start() -> Self {
        let mut cluster = Cluster::prepare(3);
        cluster.set("PEAT_PUBLIC_URL", &cluster.nodes[0].url());
        cluster.set("PEAT_IDP_ALLOW_PRIVATE", "true");
        cluster.start_all();
        cluster.wait_ready().await;
        cluster.any().create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        let site = Self { cluster, published: Arc::default(), fetches: Arc::default() };

        let published = site.published.clone();
        let fetches = site.fetches.clone();
        let app = axum::Router::new().fallback(move |headers: HeaderMap| {
            let is_probe = headers["user-agent"] == "peat-gateway-probe";
            fetches.fetch_add(usize::from(!is_probe), Ordering::SeqCst);
            let xml = published.lock().expect("no panic under the lock").clone();
            std::future::ready(xml.ok_or(StatusCode::SERVICE_UNAVAILABLE))
        });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("its address");
        tokio::spawn(async move { axum::serve(listener, app).await });

        let insecure = "idp create corp --org acme --metadata-url http://provider.example/";
        assert!(site.run(insecure).stderr.contains("metadata_url must begin with https://"));
        site.run(&format!(
            "idp create corp --org acme --metadata-url http://{address}/metadata \
             --set entity_id={AUDIENCE} --set name_attribute=uid -o json"
        ))
        .json();
        site
    }

    async fn the_providers_rollover_locks_nobody_out(
        &mut self,
        old: &SamlProvider,
        new: &SamlProvider,
    ) {
        let created = self.cluster.any().read(PROVIDER).await;
        self.publish(Some(format!("\u{feff}{}", old.metadata())));
        self.assert_signs_in(0, old).await;
        self.publish(Some(new.metadata()));
        self.assert_signs_in(0, new).await;
        assert_eq!(self.cluster.any().read(PROVIDER).await, created);

        let before = self.fetches.load(Ordering::SeqCst);
        let started = Instant::now();
        for _ in 0..6 {
            assert_response(
                &self.sign_in(1, |xml| response(&old.sign(xml))).await,
                401,
                "signature",
            );
        }
        // One fetch every 10 s, and possibly one by the leader.
        let allowed = 2 + started.elapsed().as_secs() as usize / 10;
        assert!((1..=allowed).contains(&(self.fetches.load(Ordering::SeqCst) - before)));

        self.publish(None);
        self.cluster.nodes.iter_mut().for_each(|node| node.kill());
        self.cluster.start_all();
        self.cluster.wait_ready().await;
        for node in 0..3 {
            self.assert_signs_in(node, new).await;
        }
        self.assert_check_warns("the stored metadata is used");

        // A new leader refetches without being prompted by a request.
        let stored = async |site: &Self| {
            let entries = site.cluster.any().read("/orgs/acme/audit").await;
            entries.to_string().matches("fetched SAML metadata").count()
        };
        let before = stored(self).await;
        self.publish(Some(old.metadata()));
        let leader = self.cluster.leader().await;
        self.cluster.nodes[leader].stop();
        self.cluster.nodes[leader].start();
        self.cluster.wait_ready().await;
        wait_for("the leader's refresh", TIMEOUT, || async {
            let now = stored(self).await;
            if now > before { Ok(()) } else { Err(now) }
        })
        .await;
        assert_response(&self.sign_in(2, |xml| response(&new.sign(xml))).await, 401, "signature");
    }

    async fn unusable_metadata_is_not_stored(&self, provider: &SamlProvider) {
        for (xml, words) in [
            ("<html>Maintenance</html>".to_owned(), "exactly one EntityDescriptor"),
            (provider.metadata().replace(ISSUER, "urn:other"), "its entity ID changed"),
            (valid_until(provider, OffsetDateTime::UNIX_EPOCH), "it expired at 1970"),
        ] {
            self.publish(Some(xml));
            self.assert_check_warns(words);
        }
        self.assert_signs_in(0, provider).await;
    }

    async fn metadata_is_not_used_after_valid_until(&self, provider: &SamlProvider) {
        wait_for("short-lived metadata to be stored", TIMEOUT, || async {
            let soon = OffsetDateTime::now_utc() + Duration::from_secs(1);
            self.publish(Some(valid_until(provider, soon)));
            let report = self.run("idp check corp --org acme").stdout;
            if report.contains("ok     fetched SAML metadata") { Ok(()) } else { Err(report) }
        })
        .await;
        self.publish(Some("<html>Maintenance</html>".to_owned()));
        wait_for("the metadata to expire", TIMEOUT, || async {
            let begun = self.begin(1).await;
            if begun.body.contains("provider_unavailable") { Ok(()) } else { Err(begun) }
        })
        .await;
        self.run("idp check corp --org acme").failed(1);
        self.publish(Some(provider.metadata()));
        self.assert_signs_in(2, provider).await;
    }

    async fn the_gateway_signs_decrypts_and_rotates_its_key(&self, provider: &SamlProvider) {
        let update = |options: &str| {
            self.run(&format!("idp update corp --org acme -o json {options}")).json()
        };
        let encrypted_for = async |node, certificate: &str| {
            let encrypt = |xml: &str| {
                let signed = response(&provider.sign(xml));
                provider.encrypt(&signed, certificate, "aes256-cbc", "rsa-oaep-mgf1p")
            };
            self.sign_in(node, encrypt).await
        };
        assert_response(&self.public("certificate", "").await, 404, "set sign_requests");
        let updated = update("--set sign_requests=true --set assertion_encryption=required");
        assert_eq!(updated["has_secret"], false);
        let first = self.public("certificate", "").await.body;
        provider.verify_redirected(string(&self.begin(1).await.json()["url"]), &first);
        assert_response(&encrypted_for(2, &first).await, 201, "ann");
        let plaintext = self.sign_in(0, |xml| response(&provider.sign(xml))).await;
        assert_response(&plaintext, 401, "isn't encrypted");

        update(r#"--set key_names=["default","next"] --set request_binding=post"#);
        assert_eq!(self.public("certificate", "?key=default").await.body, first);
        let second = self.public("certificate", "?key=next").await.body;
        let metadata = self.public("metadata", "").await.body;
        let count = |pem: &str| metadata.matches(pem.lines().nth(1).expect("a line")).count();
        assert_eq!([count(&first), count(&second)], [1, 2], "{metadata}");
        provider.verify_posted(&self.request(&self.begin(1).await.json()).await, &first);
        assert_response(&encrypted_for(1, &first).await, 201, "ann");
        assert_response(&encrypted_for(2, &second).await, 201, "ann");
        self.assert_check_warns("rotation is in progress");

        update(r#"--set key_names=["next"]"#);
        provider.verify_posted(&self.request(&self.begin(2).await.json()).await, &second);
        let started = Instant::now();
        assert_response(&encrypted_for(0, &first).await, 401, "can't be decrypted");
        assert!(started.elapsed() >= Duration::from_millis(500), "the rejection is delayed");
        assert_response(&self.public("request", "?id=_x&state=%22%3E").await, 400, "sign in again");

        let file = self.cluster.directory().join("acme.yaml");
        let exported = self.run("export --org acme").stdout;
        assert!(
            exported.contains("metadata_url") && !exported.contains("client_secret"),
            "{exported}"
        );
        std::fs::write(&file, exported.replace("required", "optional")).expect("a file");
        let applied = self.run(&format!("apply -f {}", text(&file)));
        assert_eq!(applied.code, 0, "{}", applied.stderr);
        self.assert_signs_in(1, provider).await;
        assert_response(&encrypted_for(1, &second).await, 201, "ann");
        // Besides the audit log's, the key is the only secret, so a key rotation would cover it.
        self.cluster.wait_recovery_logs().await;
        let in_use = self.cluster.any().read("/cluster/keys/in-use").await;
        assert!(in_use.as_object().expect("counts").values().any(|count| count.as_u64() > Some(1)));
    }

    async fn a_session_ends_when_the_provider_specifies(&self, provider: &SamlProvider) {
        let now_s = OffsetDateTime::now_utc().unix_timestamp();
        // Nothing can revalidate the session, so it lasts an hour at most.
        for (requested_s, expected_s) in [(600, 600..=600), (36_000, 3600..=3720)] {
            let end = OffsetDateTime::from_unix_timestamp(now_s + requested_s).expect("a time");
            let end = end.format(&Rfc3339).expect("a timestamp");
            let limited = format!(r#"SessionNotOnOrAfter="{end}" AuthnInstant"#);
            let respond =
                |xml: &str| response(&provider.sign(&xml.replace("AuthnInstant", &limited)));
            let token = super::lifecycle::field(&self.sign_in(0, respond).await, "token");
            let who = super::lifecycle::whoami(&self.cluster.api(1), &token).await.json();
            let lifetime_s = who["expires_at"].as_i64().expect("a time") / 1000 - now_s;
            assert!(expected_s.contains(&lifetime_s), "{who}");
        }
    }

    fn publish(&self, metadata: Option<String>) {
        *self.published.lock().expect("no panic under the lock") = metadata;
    }

    fn run(&self, line: &str) -> CommandOutput {
        let mut command = command();
        command.args(line.split_whitespace()).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
        command.env("PEAT_URL", self.cluster.nodes[0].url());
        // The metadata server needs a thread while the command runs.
        tokio::task::block_in_place(|| finish(command))
    }

    fn assert_check_warns(&self, words: &str) {
        let report = self.run("idp check corp --org acme -o json").json();
        let findings = report["findings"].as_array().expect("a list");
        let mut texts = findings.iter().map(|finding| string(&finding["text"]));
        assert!(texts.any(|text| text.starts_with("warning") && text.contains(words)), "{report}");
    }

    /// Reads one of the provider's public routes without credentials.
    async fn public(&self, route: &str, query: &str) -> ApiResponse {
        let url = format!("{}/session/{route}/acme:corp{query}", self.cluster.nodes[1].url());
        Browser::new().send(&Step::get(&url)).await
    }

    async fn post(&self, node: usize, route: &str, body: Value) -> ApiResponse {
        let api = self.cluster.api(node);
        let path = format!("/session/{route}/acme:corp");
        api.send(Method::POST, &path, Some(&body), &[]).await.expect("a response")
    }

    async fn begin(&self, node: usize) -> ApiResponse {
        self.post(node, "login", json!({"port": 9})).await
    }

    /// Returns the XML that a browser would carry to the provider.
    async fn request(&self, begun: &Value) -> Vec<u8> {
        let url: Url = string(&begun["url"]).parse().expect("a URL");
        if let Some((_, deflated)) = url.query_pairs().find(|(name, _)| name == "SAMLRequest") {
            let deflated = STANDARD.decode(&*deflated).expect("base64");
            let mut xml = Vec::new();
            flate2::read::DeflateDecoder::new(&deflated[..])
                .read_to_end(&mut xml)
                .expect("DEFLATE");
            return xml;
        }
        assert!(url.as_str().starts_with(&self.cluster.nodes[0].url()), "{url}");
        let page = Browser::new().send(&Step::get(url.as_str())).await;
        let script = STANDARD.encode(Sha256::digest(between(&page.body, "<script>", "</script>")));
        let policy = page.header("content-security-policy").expect("a policy");
        assert!(policy.contains(&format!("script-src 'sha256-{script}';")), "{policy}");
        assert_response(&page, 200, r#"action="https://provider.example:443/post?a=1&amp;b='2'""#);
        assert_response(&page, 200, string(&begun["state"]));
        STANDARD.decode(between(&page.body, r#""SAMLRequest" value=""#, "\"")).expect("base64")
    }

    /// Signs in as `login` does. `respond` turns an assertion without a `NameID` into the provider's response.
    async fn sign_in(&self, node: usize, respond: impl FnOnce(&str) -> String) -> ApiResponse {
        let begun = self.begin(node).await;
        assert_response(&begun, 200, "ticket");
        let begun = begun.json();
        let request = String::from_utf8(self.request(&begun).await).expect("UTF-8");
        let [id, recipient] =
            [" ID=\"", "ServiceURL=\""].map(|start| between(&request, start, "\""));
        let assertion = assertion(&format!("_for{id}"), recipient, id);
        let xml = respond(&assertion.replace("<saml:NameID>ann@example.com</saml:NameID>", ""));
        let form = form_urlencoded::Serializer::new(String::new())
            .append_pair("SAMLResponse", &STANDARD.encode(xml))
            .append_pair("RelayState", string(&begun["state"]))
            .finish();
        self.post(node, "token", json!({"ticket": begun["ticket"], "answer": form})).await
    }

    async fn assert_signs_in(&self, node: usize, provider: &SamlProvider) {
        assert_response(&self.sign_in(node, |xml| response(&provider.sign(xml))).await, 201, "ann");
    }
}

fn valid_until(provider: &SamlProvider, time: OffsetDateTime) -> String {
    let time = time.format(&Rfc3339).expect("a timestamp");
    provider.metadata().replace(" entityID=", &format!(r#" validUntil="{time}" entityID="#))
}

fn between<'t>(text: &'t str, start: &str, end: &str) -> &'t str {
    let inside = text.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    inside.unwrap_or_else(|| panic!("no {start} in {text}")).0
}

fn string(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("not a string: {value}"))
}
