//! `idp`, `login` and `logout`.

use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};

use super::{Fixture, assert_response};
use crate::support::browser::Browser;
use crate::support::cli::{CommandOutput, finish, text};
use crate::support::cluster::{Cluster, command};
use crate::support::provider::CLIENT_SECRET;

/// Returns a command as run by a user who has no token.
pub(super) fn user_command(cluster: &Cluster, line: &str) -> Command {
    let mut command = command();
    command.args(line.split(' ')).args(["-o", "json"]);
    command.env("PEAT_URL", cluster.nodes[0].url()).env("XDG_STATE_HOME", cluster.directory());
    command
}

/// Runs `login`, and calls `person` with the URL or code at the end of the command's prompt.
pub(super) async fn login(
    cluster: &Cluster,
    options: &str,
    person: impl AsyncFnOnce(&str),
) -> CommandOutput {
    let mut command =
        tokio::process::Command::from(user_command(cluster, &format!("login {options}")));
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut process = command.spawn().expect("the command starts");
    let mut lines = BufReader::new(process.stderr.as_mut().expect("a pipe")).lines();
    let instruction = lines.next_line().await.expect("text").expect("an instruction");
    assert!(!instruction.starts_with("peat-gateway:"), "{instruction}");
    person(instruction.rsplit(' ').next().expect("a word")).await;
    process.wait_with_output().await.expect("the command exits").into()
}

#[test]
fn commands_use_the_session_of_login_until_logout() {
    Fixture::run(1, async |fixture| {
        let cluster = &fixture.cluster;
        let run = |line: &str| finish(user_command(cluster, line));
        run("idp list").failed(5);
        let in_browser = async |url: &str| {
            assert_response(&Browser::new().visit(url, &[("login", "ann")]).await, 200, "terminal");
        };
        assert_eq!(
            login(cluster, "--no-browser", in_browser).await.json()["name"],
            "ann@example.com"
        );
        let file = cluster.directory().join("peat-gateway/sessions.json");
        assert_eq!(file.metadata().expect("the file").permissions().mode() & 0o777, 0o600);
        run(&format!("idp list --url http://localhost:{}", cluster.nodes[0].http_port)).failed(5);

        let issuer = &fixture.provider.url;
        run(&format!("idp create corp --org acme --issuer-url {issuer} --client-id gateway"))
            .json();
        run("idp check corp --org acme").failed(1);
        let secret = cluster.directory().join("secret");
        std::fs::write(&secret, format!("\u{feff}{CLIENT_SECRET}\r\n")).expect("a file");
        run(&format!(
            "idp update corp --org acme --set name_claim=sub --client-secret-file {}",
            text(&secret)
        ))
        .json();
        run("idp check corp --org acme").json();
        assert!(
            run("idp get corp --org acme").json()["changed_by"]
                .to_string()
                .contains("ann@example.com")
        );

        let stored: Value =
            serde_json::from_slice(&std::fs::read(&file).expect("the file")).expect("JSON");
        let token = stored[fixture.url(0, "/")].as_str().expect("the session's secret");
        assert_eq!(run("logout").code, 0);
        assert_response(&fixture.get_with(token, "/session", None).await, 401, "");
        run("logout").failed(3);

        let elsewhere = async |code: &str| fixture.provider.approve(code, "bob").await;
        let bob = login(cluster, "--org acme --device-code", elsewhere).await.json();
        assert_eq!([&bob["name"], &bob["provider"]], ["bob", "acme:corp"]);
    });
}

#[test]
fn unusable_sign_in_settings_are_rejected_with_a_reason() {
    for (flags, words) in [
        ("--public-url https://localhost/_/", "or the UI's /_/"),
        ("--tls-client-certificates", "PEAT_TLS_CERT"),
        ("--oidc-admin-group admins", "PEAT_OIDC_ISSUER_URL"),
        ("--oidc-client-id gateway --oidc-issuer-url localhost", "https://"),
        (
            "--oidc-client-id gateway --oidc-issuer-url https://localhost --oidc-client-auth private_key_jwt",
            "private key",
        ),
        (
            "--oidc-client-id gateway --oidc-issuer-url https://localhost --oidc-ca none.pem",
            "none.pem",
        ),
    ] {
        let mut check = command();
        check.args(["config", "check"]).args(flags.split(' '));
        let stderr = finish(check).failed(78);
        assert!(stderr.contains(words), "{flags}: {stderr}");
    }
}
