//! Users of a real identity provider gain and lose roles, and approve each other's actions, through the CLI.

use serde_json::json;

use super::{call, tenant, text, token};
use crate::support::cluster::{ADMIN_TOKEN, command};
use crate::support::provider::Provider;
use crate::support::{self, cli};

#[test]
fn users_are_limited_by_their_roles_and_need_a_second_person_for_dangerous_actions() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let Some(provider) = Provider::start().await else { return };
        let cluster = tenant::node().await;
        let admin = cluster.any();
        let url = cluster.nodes[0].url();
        tenant::create(&cluster, "acme").await;
        let mut settings = provider.body();
        settings["idp_id"] = "sso".into();
        admin.create("/access/idps", &settings).await;
        let run = |token: &str, line: &str| {
            let mut command = command();
            command.args(line.split(' ')).args(["--output", "json"]).env("PEAT_URL", &url).env("PEAT_ADMIN_TOKEN", token);
            cli::finish(command)
        };
        let first = provider.token(json!({ "sub": "first" })).await;
        let second = provider.token(json!({ "sub": "second" })).await;

        assert_eq!(run(&first, "org list").json(), json!([]));
        let grant = "role grant org-admin First@Example.com --provider sso --org acme";
        run(ADMIN_TOKEN, &format!("{grant} --dry-run")).json();
        assert_eq!(run(&first, "session show").json()["grants"], json!([]));
        run(ADMIN_TOKEN, grant).json();
        assert_eq!(run(&first, "org list").json()[0]["org_id"], "acme");
        for beyond in ["integrator --org acme", "platform-admin", "platform-admin --org acme"] {
            assert!(run(&first, &format!("role grant {beyond} staff --group --provider sso")).stderr.contains("lacks the permission"));
        }

        let role_check = "role try second@example.com formation:export-credentials --provider sso --group staff --org acme --formation field";
        assert!(run(&first, role_check).failed(1).contains("org-admin"));
        let binding = run(&first, "role grant org-admin staff --group --provider sso --org acme --formation field").json();
        assert!(text(&run(&first, role_check).json()["reason"]).starts_with("group staff (sso) is org-admin in acme/field"));
        assert_eq!(run(&second, "formation list --org acme").json().as_array().unwrap().len(), 1);

        run(&first, "approval rule on --org acme").json();
        let show = async || call(&url, &first, "GET /orgs/acme/formations/field/credentials", "").await;
        assert_eq!(show().await.json()["code"], "approval_required");
        let approval = run(&first, "approval request export-credentials --org acme --formation field --reason repair").json();
        let approve = format!("approval approve {} --org acme", text(&approval["approval_id"]));
        let program = token(&admin, "org-admin", Some("acme"), None).await;
        assert!(run(&first, &approve).stderr.contains("another person"));
        assert!(run(&program, &approve).stderr.contains("only people can"));
        assert_eq!(run(&second, &approve).json()["approved_by"], "second@example.com (sso)");
        assert_eq!([show().await.status, show().await.status], [200, 409]);

        assert_eq!(run(&first, &format!("role revoke {}", text(&binding["binding_id"]))).code, 0);
        assert_eq!(call(&url, &second, "GET /orgs/acme", "").await.status, 404);

        // Once users hold the platform admin role, the admin token is for emergency access only.
        let is_noticed = async || admin.read("/health").await.to_string().contains("meant for emergencies");
        run(ADMIN_TOKEN, "role grant platform-admin admins --group --provider sso").json();
        assert!(!is_noticed().await);
        // The first steps of every runbook aren't emergency access.
        for line in ["cluster status", "cluster status --output table", "problems"] {
            let mut command = command();
            command.args(line.split(' ')).env("PEAT_URL", &url).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
            assert_eq!(cli::finish(command).code, 0, "{line}");
        }
        assert!(!is_noticed().await);
        run(ADMIN_TOKEN, "org list").json();
        assert!(is_noticed().await);
        assert!(admin.read("/cluster/health").await.to_string().contains("meant for emergencies"));
    });
}
