//! A card under a cross-certificate signs in through a real nginx, and a locally trusted responder checks it.

use std::process::{Child, Command};

use reqwest::{Certificate, Client, Identity, Method};
use serde_json::json;

use super::{TIMEOUT, assert_response};
use crate::admission::signers::ca::{POLICY, TestCa};
use crate::support::browser::{Browser, Step};
use crate::support::certificates::CA;
use crate::support::cluster::Cluster;
use crate::support::{self, not_run, ports, root, wait_for};

/// The exit status of `.ci/server` if a server isn't installed.
const MISSING: i32 = 3;

struct Nginx(Child);

impl Nginx {
    /// Starts nginx with the `server` block from the setup page. It connects to the node from 127.0.0.2.
    async fn start(cluster: &Cluster, port: u16) -> Option<Self> {
        let page = std::fs::read_to_string(root().join("docs/operations/providers/cac-piv.md"));
        let page = page.expect("the setup page");
        let block = page.split("```nginx\n").nth(1).and_then(|rest| rest.split("```").next());
        let block = (block.expect("an nginx block"))
            .replace("listen 443", &format!("listen 127.0.0.1:{port}"))
            .replace("/etc/nginx/gateway", "node")
            .replace(
                "http://10.0.0.10:8080;",
                &(cluster.nodes[0].url() + "; proxy_bind 127.0.0.2;"),
            );
        std::fs::write(cluster.directory().join("settings"), block).expect("the settings");
        let mut command = Command::new(root().join(".ci/server"));
        command.arg("nginx").arg(cluster.directory()).args(["0", "0"]);
        let mut nginx = Self(command.spawn().expect(".ci/server starts"));
        let exit = wait_for("nginx to listen", TIMEOUT, || {
            std::future::ready(match nginx.0.try_wait().expect("the child's status") {
                Some(status) => Ok(Some(status)),
                None => std::net::TcpStream::connect(("127.0.0.1", port)).map(|_| None),
            })
        })
        .await;
        let Some(status) = exit else { return Some(nginx) };
        assert_eq!(status.code(), Some(MISSING), "nginx exited");
        not_run("client certificates behind nginx", "run tests/servers/install");
        None
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

#[test]
fn a_cross_certified_card_signs_in_through_nginx_and_its_header_counts_from_nobody_else() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let Some(authority) = TestCa::start().await else { return };
        let mut cluster = Cluster::prepare(1);
        cluster.set("PEAT_TRUSTED_PROXIES", "127.0.0.2");
        cluster.set("PEAT_CLIENT_CERTIFICATE_HEADER", "ssl-client-cert");
        cluster.start_all();
        let port = ports::free();
        let Some(_nginx) = Nginx::start(&cluster, port).await else { return };

        let constraints = format!(
            "basicConstraints=critical,CA:TRUE\ncertificatePolicies=1.2.3.1\npolicyMappings=1.2.3.1:{POLICY}
policyConstraints=critical,requireExplicitPolicy:0\ninhibitAnyPolicy=critical,0
nameConstraints=critical,permitted;email:example.com"
        );
        let cross = authority.issue("cross", "root", &constraints);
        for name in ["ann", "bob"] {
            authority.issue(name, "cross", &authority.card(name));
        }
        authority.issue("eve", "cross", &authority.card("eve").replace("example.com", "example.org"));
        authority.revoke("bob");
        authority.files.run(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout local.key \
             -out local.crt -subj /CN=Responder",
        );
        authority.respond(Some("-CA cross.crt -reqin question -rsigner local.crt -rkey local.key"));
        cluster.wait_ready().await;
        let api = cluster.api(0);
        let provider = json!({
            "idp_id": "cards", "kind": "certificate", "authorities_pem": authority.files.read("root.crt"),
            "intermediates_pem": cross, "policies": ["1.2.3.1"], "ocsp_url": authority.url,
            "revocation": "best_effort",
        });
        api.create("/access/idps", &provider).await;

        let server = std::fs::read(cluster.directory().join(CA)).unwrap();
        let client = || Client::builder().no_proxy().tls_certs_only([Certificate::from_pem(&server).unwrap()]);
        let login = Step::get(&format!("https://127.0.0.1:{port}/session/login/cards"));
        let sign_in = async |name: &str| {
            let files = ["crt", "key"].map(|kind| authority.files.read(&format!("{name}.{kind}")));
            let card = Identity::from_pem(files.concat().as_bytes()).unwrap();
            Browser::with(client().identity(card)).send(&login).await
        };
        // A response from an unknown signer isn't an outage, so even `best_effort` rejects the card.
        assert_response(&sign_in("bob").await, 503, "ocsp_responders_pem");
        let check = api.create("/access/idps/cards/check", &json!({})).await;
        assert_eq!(check["ok"], false, "{check}");
        let trusted = json!({"ocsp_responders_pem": authority.files.read("local.crt"), "revocation": "required"});
        api.send(Method::PATCH, "/access/idps/cards", Some(&trusted), &[]).await.unwrap();
        let check = api.create("/access/idps/cards/check", &json!({})).await;
        assert_eq!(check["ok"], true, "{check}");
        assert_response(&sign_in("ann").await, 303, "");
        assert_response(&sign_in("bob").await, 401, "is revoked");
        assert_response(&sign_in("eve").await, 401, "name constraints");

        // A certificate is public, so a client that sends the header itself must gain nothing.
        let header = authority.files.read("ann.crt").replace('\n', "%0A");
        for url in [format!("https://127.0.0.1:{port}"), cluster.nodes[0].url()] {
            let request = client().build().unwrap().post(format!("{url}/session/token/cards"));
            let response = request.header("ssl-client-cert", &header).send().await.unwrap();
            assert!(response.text().await.unwrap().contains("no client certificate"), "{url}");
        }

        // A node writes its denials when it stops.
        cluster.nodes[0].stop();
        cluster.nodes[0].start();
        cluster.wait_ready().await;
        let denied = api.read("/cluster/audit?result=refused&actor=bob").await.to_string();
        assert!(denied.contains("unverified certificate") && denied.contains("is revoked"), "{denied}");
    });
}
