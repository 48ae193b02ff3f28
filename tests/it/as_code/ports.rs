//! An export states each formation's UDP port, and `apply` reproduces it or says that it couldn't.

use serde_json::{Value, json};

use super::{Site, assert_has};
use crate::support;

/// Formations were created in the order of their names, which swapped their ports.
#[test]
fn export_applied_to_an_emptied_gateway_keeps_every_port() {
    support::runtime().block_on(async {
        let site = Site::start(false).await;
        let empty = || site.ok("apply -f empty.yaml --prune --delete-roots-of-trust");
        site.write("empty.yaml", "version: 1\nall_organizations: true\norganizations: []");
        for org in ["acme", "beta"] {
            site.api.create("/orgs", &json!({ "org_id": org, "display_name": org })).await;
        }
        let mut ports: Vec<Value> = Vec::new();
        for (org, app) in [("beta", "zulu"), ("acme", "mike"), ("beta", "alpha"), ("acme", "bravo")]
        {
            let path = format!("/orgs/{org}/formations");
            ports
                .push(site.api.create(&path, &json!({ "app_id": app })).await["mesh_port"].clone());
        }
        let text = site.ok("export");
        assert_has(&text, &[&format!("mesh_port: {}", ports[3])]);
        site.write("all.yaml", &text);
        empty();
        site.ok("apply -f all.yaml --fail-on-warning");
        assert_eq!(site.ok("export"), text);

        site.ok("formation delete alpha --org beta --yes");
        site.write("gap.yaml", site.ok("export"));
        empty();
        let output = site.run("apply -f gap.yaml --fail-on-warning");
        assert_has(&output.stdout, &[&format!("no formation has `mesh_port` {};", ports[2])]);
        output.failed(4);
        let moved = format!("acme/bravo: its UDP port is {}, not {}", ports[2], ports[3]);
        assert_has(&site.ok("apply -f gap.yaml"), &[&moved]);
        assert_has(&site.ok("diff -f gap.yaml"), &[&moved]);
    });
}
