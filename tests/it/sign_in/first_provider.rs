//! Sign-in and a second organization, added to a running cluster as the manual says.

use serde_json::json;

use super::assert_response;
use super::command_line::{login, user_command};
use crate::support::browser::Browser;
use crate::support::cli::finish;
use crate::support::provider::{CLIENT_SECRET, Provider};
use crate::support::site::{Site, run};
use crate::support::{ports, root};

/// Returns the commands of the page's second step.
fn documented_commands() -> String {
    let page = std::fs::read_to_string(root().join("docs/operations/sign-in.md")).unwrap();
    let (_, rest) = page.split_once("```sh\n").expect("a code block");
    rest.split_once("```").expect("its end").0.to_owned()
}

#[test]
fn sign_in_and_a_second_organization_take_no_restart() {
    run(async || {
        let Some(provider) = Provider::start().await else { return };
        let site = Site::start(3, Vec::new()).await;
        let cluster = &site.cluster;
        let url = cluster.nodes[0].url();
        std::fs::write(site.operator.folder.join("client-secret"), CLIENT_SECRET).unwrap();
        let commands = documented_commands()
            .replace("https://gateway.example.com", &url)
            .replace("https://sso.example.com/realms/main", &provider.url)
            .replace("--client-id peat-gateway", "--client-id gateway")
            .replace("gateway-admins", "admins");
        site.operator.run(&commands);
        for node in 0..3 {
            let view = cluster.api(node).read("/access/idps/sso").await.to_string();
            assert!(view.contains(&format!("{url}/session/callback/sso")), "{node}: {view}");
        }
        let in_browser = async |url: &str| {
            assert_response(&Browser::new().visit(url, &[("login", "ann")]).await, 200, "terminal");
        };
        login(cluster, "--no-browser", in_browser).await.json();

        // The rest needs no admin token.
        let as_ann = |line: &str| finish(user_command(cluster, line));
        as_ann("org create globex").json();
        let create = format!(
            "idp create corp --org globex --issuer-url {} --client-id gateway --client-secret-file {}",
            provider.url,
            site.operator.folder.join("client-secret").display()
        );
        assert!(as_ann(&create).failed(4).contains("--outbound-allow"));
        let issuer = provider.url.trim_start_matches("http://");
        let (host, _) = issuer.split_once(':').expect("a port");
        as_ann(&format!("cluster settings --outbound-allow globex={host}")).json();
        as_ann(&create).json();
        let check = async |node: usize| {
            let api = cluster.api(node);
            api.read("/cluster/settings/security").await;
            api.create("/orgs/globex/idps/corp/check", &json!({})).await.to_string()
        };
        for node in 0..3 {
            let findings = check(node).await;
            assert!(!findings.contains("outbound policy"), "{node}: {findings}");
        }
        let sign_in = format!("{url}/session/login/globex:corp");
        assert_response(&Browser::new().visit(&sign_in, &[("login", "ann")]).await, 303, "");

        // Every node has a verifier with open connections by now.
        as_ann(&format!("cluster settings --outbound-allow globex={host}:{}", ports::free()))
            .json();
        for node in 0..3 {
            let findings = check(node).await;
            assert!(findings.contains("outbound policy"), "{node}: {findings}");
        }
    });
}
