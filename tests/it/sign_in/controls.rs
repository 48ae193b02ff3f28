//! The idle timeouts, the sign-in notice and the classification banner.

use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};

use super::command_line::user_command;
use super::{Fixture, TIMEOUT, assert_response};
use crate::support::api::{Api, ApiResponse};
use crate::support::browser::Browser;
use crate::support::cli::{self, CommandOutput, finish};
use crate::support::cluster::Cluster;
use crate::support::device_fleet::DeviceFleet;
use crate::support::runbook::{OperatorShell, blocks};
use crate::support::{self, wait_for, wall_clock};

const SETTINGS: &str = "/cluster/settings/security";
const MINUTE_MS: u64 = 60_000;
/// A spreadsheet, a browser, a header and a file name would each misread a part of it.
const BANNER: &str = "=CUI//<b>\"A\", 5% & §";

fn run(cluster: &Cluster, arguments: &[&str]) -> CommandOutput {
    cli::run(&[arguments, &["--url", &cluster.nodes[0].url()]].concat())
}

async fn get(api: &Api, path: &str, headers: &[(&str, &str)]) -> ApiResponse {
    api.send(Method::GET, path, None, headers).await.expect("a response")
}

/// A session that was opened with an API token.
struct Session<'a> {
    api: &'a Api,
    bearer: String,
}

impl<'a> Session<'a> {
    async fn open(api: &'a Api, role: &str) -> Self {
        let token = api.create("/access/tokens", &json!({ "name": role, "role": role })).await;
        let bearer = format!("Bearer {}", token["secret"].as_str().expect("a secret"));
        let opened = api.send(Method::POST, "/session", None, &[("authorization", &bearer)]).await;
        let opened = opened.expect("a response");
        let (cookie, _) =
            opened.header("set-cookie").and_then(|all| all.split_once(';')).expect("a cookie");
        let (_, secret) = cookie.split_once('=').expect("a value");
        Self { api, bearer: format!("Bearer {secret}") }
    }

    /// Reads the session without extending it.
    async fn peek(&self) -> ApiResponse {
        let headers = [("authorization", self.bearer.as_str()), ("x-peat-background", "1")];
        get(self.api, "/session", &headers).await
    }

    async fn wait_for_minutes_left(&self, minutes: u64) {
        wait_for(&format!("{minutes} minutes to be left"), TIMEOUT, || async {
            let view = self.peek().await.json();
            let times = view["idle_until"].as_u64().zip(view["now"].as_u64());
            let left = times.map(|(until, now)| (until - now).div_ceil(MINUTE_MS));
            if left == Some(minutes) { Ok(()) } else { Err(view) }
        })
        .await;
    }
}

#[test]
fn an_idle_administrator_is_signed_out_first_and_an_active_one_is_not() {
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.relax_timeouts();
        wall_clock::install(&mut cluster, "+0");
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        let reader = Session::open(&api, "platform-auditor").await;
        let idle = Session::open(&api, "node-operator").await;
        let active = Session::open(&api, "platform-admin").await;
        idle.wait_for_minutes_left(30).await;
        let shell = OperatorShell {
            folder: cluster.directory().to_owned(),
            url: cluster.nodes[0].url(),
            bind: String::new(),
            variables: Vec::new(),
        };
        let configured = finish(shell.shell(&blocks("controls.md")[0]));
        assert!(
            configured.stdout.ends_with("only.\nUse implies consent to monitoring.\n"),
            "{}",
            configured.stderr
        );
        let shown = run(&cluster, &["cluster", "settings", "-o", "json"]).json();
        assert_eq!(shown["admin_session_idle_ms"], 10 * MINUTE_MS);
        reader.wait_for_minutes_left(15).await;

        // With the default timeout, a use this soon after the last one isn't recorded.
        wall_clock::set(&cluster, "+3m");
        active.wait_for_minutes_left(7).await;
        get(&api, "/orgs", &[("authorization", &active.bearer)]).await;
        active.wait_for_minutes_left(10).await;

        wall_clock::set(&cluster, "+11m");
        reader.wait_for_minutes_left(4).await;
        assert_eq!([idle.peek().await.status, active.peek().await.status], [401, 200]);
        assert_eq!(api.read("/access/sessions").await.as_array().unwrap().len(), 2);

        api.patch(SETTINGS, &json!({ "session_idle_ms": null, "admin_session_idle_ms": null }))
            .await;
        reader.wait_for_minutes_left(19).await;
        assert_eq!(idle.peek().await.status, 401);
        let audit = api.read("/cluster/audit").await.to_string();
        assert!(audit.contains("change_security_settings") && audit.contains("600000"), "{audit}");
    });
}

#[test]
fn no_way_to_sign_in_bypasses_the_notice() {
    Fixture::run(1, async |fixture| {
        let api = fixture.cluster.api(0);
        let notice = async |text: &str| {
            api.patch(SETTINGS, &json!({ "sign_in_notice": text })).await;
            let page = fixture.open(&Browser::new(), 0, "/session/methods").await.json();
            assert_eq!(page["notice"]["text"], text);
            format!("?accept_notice={}", page["notice"]["id"].as_str().unwrap())
        };
        let outdated = notice("Earlier").await;
        let current = notice("Use is monitored.\n- You consent.").await;
        for (method, path, body) in [
            (Method::POST, "/session", None),
            (Method::GET, "/session/login/sso", None),
            (Method::POST, "/session/login/sso", Some(json!({ "port": 9 }))),
            (Method::POST, "/session/device/sso", None),
            (Method::POST, "/session/token/sso", None),
        ] {
            for query in ["", &outdated] {
                let path = format!("{path}{query}");
                let response = api.send(method.clone(), &path, body.as_ref(), &[]).await.unwrap();
                assert_response(&response, 403, "notice_not_accepted");
            }
        }
        let opened = fixture.send(Method::POST, &format!("/session{current}"), json!({})).await;
        assert_response(&opened, 201, "");
        fixture.sign_in(&format!("sso{current}"), "ann").await;

        let declined = finish(user_command(&fixture.cluster, "login --no-browser")).failed(5);
        assert!(declined.starts_with("Use is monitored.\n- You consent.\n"), "{declined}");
        assert!(declined.contains("--accept-notice") && !declined.contains("Sign in at"));
        for option in ["--no-browser", "--device-code"] {
            assert_eq!(fixture.login_accepting(option).await.json()["name"], "bob@example.com");
        }
    });
}

impl Fixture {
    async fn login_accepting(&self, option: &str) -> CommandOutput {
        let mut command = user_command(&self.cluster, &format!("login --accept-notice {option}"));
        command.stdout(std::process::Stdio::piped()).stderr(std::process::Stdio::piped());
        let mut command = tokio::process::Command::from(command);
        let mut process = command.kill_on_drop(true).spawn().expect("the command starts");
        let mut lines = BufReader::new(process.stderr.as_mut().expect("a pipe")).lines();
        loop {
            let line = lines.next_line().await.expect("text").expect("an instruction");
            if let Some(url) = line.strip_prefix("Sign in at ") {
                Browser::new().visit(url, &[("login", "bob")]).await;
                break;
            }
            if let Some((_, code)) = line.split_once("enter the code ") {
                self.provider.approve(code, "bob").await;
                break;
            }
        }
        process.wait_with_output().await.expect("the command exits").into()
    }
}

#[test]
fn pages_exports_and_bundles_carry_the_banner_as_text() {
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.relax_timeouts();
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        let fleet = DeviceFleet::start(&api, 1, 0, 1).await;
        fleet.put("sensors:one", 1);
        let documents = "/orgs/acme/formations/field/query/export?collection=sensors&format=";
        let ndjson = wait_for("the document", TIMEOUT, || async {
            let export = get(&api, &format!("{documents}ndjson"), &[]).await;
            if export.body.contains("one") { Ok(export) } else { Err(export) }
        })
        .await;
        fleet.kill().await;
        assert_eq!(ndjson.header("x-peat-banner"), None);
        invalid_settings_are_rejected(&api).await;
        let set = ["cluster", "settings", "--banner-text", BANNER, "--banner-color", "#502B85"];
        assert!(run(&cluster, &set).stdout.contains(BANNER));

        let page = get(&api, "/session/methods", &[("authorization", "")]).await.json();
        let expected = json!({ "text": BANNER, "color": "#502b85", "text_color": "#ffffff" });
        assert_eq!(page["banner"], expected);
        let failure = get(&api, "/session/login/none", &[("accept", "text/html")]).await;
        assert_response(&failure, 404, "=CUI//&lt;b&gt;&quot;A&quot;, 5% &amp; §");

        let export = async |path: &str| {
            let file = get(&api, path, &[]).await;
            assert_eq!(
                file.header("x-peat-banner"),
                Some("=CUI//<b>\"A\", 5%25 & %C2%A7"),
                "{path}"
            );
            let disposition = file.header("content-disposition").unwrap();
            assert!(disposition.starts_with("attachment; filename=\"CUI-b-A-5_"), "{disposition}");
            file.body
        };
        let own_field = format!("{documents}csv&fields=classification_banner");
        for path in ["/cluster/audit/export?format=csv", &format!("{documents}csv"), &own_field] {
            assert_marked_csv(&export(path).await);
        }
        for route in ["device-export", "documents/sensors:one/versions/export?format=csv"] {
            assert_marked_csv(&export(&format!("/orgs/acme/formations/field/{route}")).await);
        }
        let features: Value =
            serde_json::from_str(&export(&format!("{documents}geojson")).await).unwrap();
        assert_eq!(features["classification_banner"], BANNER);
        assert_eq!(features["features"].as_array().unwrap().len(), 1);
        assert_eq!(export(&format!("{documents}ndjson")).await, ndjson.body);
        export("/cluster/snapshot").await;
        let entries = cluster.directory().join("audit.jsonl");
        std::fs::write(&entries, export("/cluster/audit/export").await).unwrap();
        let verified = cli::run(&["audit", "verify", cli::text(&entries)]);
        assert_eq!(verified.code, 0, "{}", verified.stderr);

        assert_eq!(run(&cluster, &["support-bundle", "-"]).json()["classification_banner"], BANNER);
        let configuration = run(&cluster, &["export", "--org", "acme"]).stdout;
        assert!(configuration.starts_with(&format!("# {BANNER}\n")), "{configuration}");
        run(&cluster, &["cluster", "settings", "--banner-text", ""]);
        assert_eq!(api.read("/session/methods").await, json!({ "providers": [] }));
    });
}

/// Checks that all rows have the same number of cells, and that exactly one column is the banner's.
fn assert_marked_csv(file: &str) {
    let mut table = csv::Reader::from_reader(file.as_bytes());
    let names = table.headers().expect("a header").clone();
    let position = names.iter().position(|name| name == "classification_banner");
    assert_eq!(position, Some(names.len() - 1), "{file}");
    let rows: Vec<_> = table.records().collect::<Result<_, _>>().expect("valid CSV");
    let cell = format!("'{BANNER}");
    assert!(!rows.is_empty() && rows.iter().all(|row| row[names.len() - 1] == cell), "{file}");
}

async fn invalid_settings_are_rejected(api: &Api) {
    for (name, value, status) in [
        ("session_idle_ms", json!(15), 400),
        ("admin_session_idle_ms", json!(13 * 60 * MINUTE_MS), 400),
        ("session_idle_ms", json!("15m"), 422),
        ("sign_in_notice", json!("\u{1b}[2J"), 400),
        ("sign_in_notice", json!("a".repeat(4001)), 400),
        ("banner_text", json!("two\nlines"), 400),
        ("banner_text", json!("\u{202e}TERCES"), 400),
        ("banner_text", json!(" "), 400),
        ("banner_color", json!("red\"><b>"), 400),
        ("banner_color", json!("#+12345"), 400),
        ("banner", json!("misspelled"), 422),
    ] {
        let response = api.send(Method::PATCH, SETTINGS, Some(&json!({ name: value })), &[]).await;
        let response = response.expect("a response");
        assert_eq!(response.status, status, "{name}: {response:?}");
    }
    let settings = api.read(SETTINGS).await;
    assert!(settings.as_object().expect("an object").values().all(Value::is_null), "{settings}");
}
