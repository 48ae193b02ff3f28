//! Ending access works during a move and after it.

use serde_json::{Value, json};

use super::{call, site, text, token};
use crate::support::cluster::ADMIN_TOKEN;
use crate::support::ports;
use crate::support::runbook::OperatorShell;
use crate::support::site::{Site, run};

/// Restores a snapshot of the organization, starts a node on it, and returns its shell and its receipt.
async fn target(site: &Site, name: &str) -> (OperatorShell, impl Sized + use<>, String) {
    site.operator.run(&format!(
        "peat-gateway org move start acme {name}.snapshot --yes; peat-gateway snapshot restore {name}.snapshot --data-dir {name}"
    ));
    let bind = format!("127.0.0.1:{}", ports::free());
    let shell = OperatorShell {
        folder: site.operator.folder.clone(),
        url: format!("http://{bind}"),
        bind,
        variables: Vec::new(),
    };
    let node = shell.serve(&format!("peat-gateway serve --data-dir {name}")).await;
    let receipt = text(&shell.run("peat-gateway org move status acme -o json").json()["receipt"]);
    (shell, node, receipt)
}

#[test]
fn a_token_that_is_revoked_during_a_move_works_on_neither_cluster() {
    run(async || {
        let site = site().await;
        let leaked = token(&site, "document-reader").await;
        let kept = token(&site, "org-viewer").await;
        let code = async |token: &str| {
            call(&site, token, "GET /orgs/acme", Value::Null).await["code"].clone()
        };
        let (_, _early_node, early) = target(&site, "early").await;
        site.operator.run("peat-gateway api-token delete document-reader --org acme");
        assert_eq!(
            [code(&leaked).await, code(&kept).await],
            [json!("unauthenticated"), Value::Null]
        );
        let outdated =
            site.cli(&format!("org move hand-over acme --receipt {early} --yes")).failed(4);
        assert!(outdated.contains("revoked"), "{outdated}");

        let (shell, _node, receipt) = target(&site, "fresh").await;
        let handed =
            site.cli(&format!("org move hand-over acme --receipt {receipt} --yes -o json")).json();
        shell.run(&format!(
            "peat-gateway org move accept acme --release-code {}",
            text(&handed["release_code"])
        ));
        shell.run(&format!("peat-gateway org get acme --token {kept}"));
        shell.run(&format!("if peat-gateway org get acme --token {leaked}; then exit 1; fi"));

        // The source doesn't learn of revocations on the target.
        assert_eq!(
            [code(&kept).await, code(ADMIN_TOKEN).await],
            [json!("organization_moving"), Value::Null]
        );
        site.operator.run("peat-gateway api-token delete org-viewer --org acme");
        site.until("problems", |all| all.to_string().contains("repeat that on the target")).await;
    });
}
