//! A restore returns neither a removed role nor a person who has left, and ends no later grant (INV-19).

use std::fs;

use serde_json::{Value, json};

use super::{call, field, new_token, text, whoami};
use crate::sign_in::{Fixture, assert_response};
use crate::support::cli;

impl Fixture {
    async fn scim(&self, token: &str, request: &str, body: Value) -> Value {
        let request = request.replace(' ', " /scim/v2/acme:corp/");
        let response = call(&self.cluster.api(0), token, &request, body).await;
        assert!(response.status < 300, "{response:?}");
        response.json()
    }

    fn bind(&self, role: &str) -> String {
        let line = format!("role grant {role} sub:ann --org acme --provider acme:corp");
        text(&self.cli(&line).json()["binding_id"])
    }

    fn unbind(&self, id: &str) {
        let output = self.cli(&format!("role revoke {id}"));
        assert_eq!(output.code, 0, "{output:?}");
    }

    /// Returns the roles that `ann` gets by signing in.
    async fn roles(&self) -> Vec<String> {
        let session = whoami(&self.cluster.api(0), &self.corp_session("ann").await).await.json();
        let grants = session["grants"].as_array().expect("a list").iter();
        let mut roles = Vec::from_iter(grants.map(|grant| text(&grant["role"])));
        roles.sort();
        roles
    }

    /// Waits until the recovery log has every change so far. A deleted file is written again from the current state.
    async fn flush_recovery_log(&self) {
        for _ in 0..2 {
            self.cluster.wait_recovery_logs().await;
            let folder = self.cluster.nodes[0].recovery_dir().join(".recovery");
            for file in fs::read_dir(folder).expect("a folder").flatten() {
                if file.path().extension().is_some_and(|one| one == "log") {
                    fs::remove_file(file.path()).expect("the log is deleted");
                }
            }
        }
        self.cluster.wait_recovery_logs().await;
    }
}

#[test]
fn a_restore_returns_no_removed_role_or_deactivated_person() {
    Fixture::run(1, async |fixture| {
        let folder = tempfile::tempdir().unwrap();
        let [backup, restored] =
            ["night.snapshot", "restored"].map(|name| folder.path().join(name));
        let api = fixture.cluster.api(0);
        fixture.add_corp().await;
        let scim = text(&fixture.cli("scim enable corp --org acme").json()["secret"]);
        let user = |name: &str, active: bool| json!({"userName": name, "externalId": name, "active": active});
        fixture.scim(&scim, "POST Users", user("ann", true)).await;
        let bob = text(&fixture.scim(&scim, "POST Users", user("bob", true)).await["id"]);
        let put_bob = format!("PUT Users/{bob}");
        fixture.cli("role grant org-admin sub:bob --org acme --provider acme:corp").json();
        let token =
            field(&new_token(&api, &fixture.corp_session("bob").await, "bobs").await, "secret");
        let [removed, granted_again] = ["org-auditor", "org-viewer"].map(|role| fixture.bind(role));
        fixture.cluster.wait_recovery_logs().await;
        let before = fixture.roles().await;
        assert_eq!(fixture.cli(&format!("snapshot save {}", cli::text(&backup))).code, 0);

        fixture.unbind(&removed);
        fixture.unbind(&granted_again);
        fixture.bind("org-viewer");
        fixture.scim(&scim, &put_bob, user("bob", false)).await;
        let after = fixture.roles().await;
        assert_eq!(after.len(), before.len() - 1);
        fixture.flush_recovery_log().await;

        fixture.cluster.nodes[0].kill();
        let paths = format!("{} --data-dir {}", cli::text(&backup), cli::text(&restored));
        fixture.cli(&format!("snapshot restore {paths} --keep-tokens")).json();
        fixture.cluster.nodes[0].set_data_dir(restored);
        fixture.cluster.start_all();
        fixture.cluster.wait_ready().await;
        assert_eq!(fixture.roles().await, after);
        assert_eq!(fixture.try_corp("bob").await.status, 401);
        assert_response(&whoami(&api, &token).await, 401, "");
        assert_eq!(
            fixture.scim(&scim, &format!("GET Users/{bob}"), Value::Null).await["active"],
            false
        );
        fixture.assert_audited("withdraw_role", "replay_recovery_record").await;

        // The release reads the log again.
        fixture.bind("org-auditor");
        fixture.scim(&scim, &put_bob, user("bob", true)).await;
        assert_eq!(fixture.cli("cluster release --yes").code, 0);
        assert_eq!(fixture.roles().await, before);
        fixture.corp_session("bob").await;
    });
}
