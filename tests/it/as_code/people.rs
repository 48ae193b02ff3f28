//! `apply` run by a person: the two-person rule, and changes to the person's own access.

use serde_json::json;

use super::{Site, assert_has};
use crate::support;
use crate::support::provider::Provider;

const FILE: &str = "version: 1
all_organizations: true
platform:
  providers:
    - {idp_id: sso, oidc: {issuer_url: 'ISSUER', client_id: gateway}}
  role_bindings:
    - {role: platform-admin, subject: {kind: person, provider: sso, name: First@Example.com}}
    - {role: platform-admin, subject: {kind: person, provider: sso, name: second@example.com}}
organizations:
  - {org_id: acme, two_person_rule: true, history_retention: {}}
  - {org_id: old, two_person_rule: true}
";

#[test]
fn guarded_changes_are_pending_until_approved_and_a_lockout_needs_a_flag() {
    support::runtime().block_on(async {
        let Some(provider) = Provider::start().await else { return };
        let site = Site::start(false).await;
        let file = FILE.replace("ISSUER", &provider.url);
        site.write("all.yaml", &file);
        site.ok("apply -f all.yaml");
        let first = provider.token(json!({ "sub": "first" })).await;
        let second = provider.token(json!({ "sub": "second" })).await;

        let file = file.replace("  - {org_id: old, two_person_rule: true}\n", "").replace(
            "true, history_retention: {}",
            "false, history_retention: {max_age_ms: 60000}, display_name: New",
        );
        site.write("all.yaml", &file);
        let apply = "apply -f all.yaml --prune --delete-roots-of-trust --delete-history";
        let pipeline = site
            .api
            .create("/access/tokens", &json!({ "name": "ci", "role": "platform-admin" }))
            .await;
        let output = site.run_as(pipeline["secret"].as_str().unwrap(), apply);
        assert_has(
            &output.stdout,
            &["applied: update organization acme", "pending: delete organization old", "login"],
        );
        assert_has(&output.failed(9), &["applied 1 of 4", "3 pending"]);

        let requested = site.run_as(&first, apply);
        let repeated = site.run_as(&first, apply);
        assert_eq!((requested.code, repeated.code), (9, 9), "{requested:?}");
        assert_eq!(requested.stdout, repeated.stdout, "a repeat must reuse the open requests");
        assert_eq!(site.column("/orgs", "org_id").await, ["acme", "old"]);
        site.run("diff -f all.yaml").failed(8);
        let commands: Vec<_> = requested.stdout.split("`peat-gateway ").skip(1).collect();
        assert_eq!(commands.len(), 3, "{requested:?}");
        for command in commands {
            assert_eq!(site.run_as(&second, command.split('`').next().unwrap()).code, 0);
        }
        assert_has(&site.run_as(&first, apply).stdout, &["Done: applied 3 of 3"]);
        assert_eq!(site.column("/orgs", "org_id").await, ["acme"]);
        site.ok("diff -f all.yaml");

        site.write("all.yaml", file.replace("idp_id: sso,", "idp_id: sso, enabled: false,"));
        assert_has(&site.run_as(&first, apply).failed(4), &["all.yaml:5:", "signed in through"]);
        // The caller's own role goes last, so that the other changes are still allowed.
        let nobody: String =
            file.split_inclusive('\n').filter(|line| !line.contains("platform-admin")).collect();
        site.write("all.yaml", &nobody);
        for (person, name) in [(&first, "first@example.com"), (&second, "second@example.com")] {
            assert_has(
                &site.run_as(person, apply).failed(4),
                &["found 1 problem;", name, "--allow-lockout"],
            );
        }
        let output = site.run_as(&first, &format!("{apply} --allow-lockout"));
        assert_has(&output.stdout, &["first@example.com (sso)\nDone: applied 2 of 2"]);
    });
}
