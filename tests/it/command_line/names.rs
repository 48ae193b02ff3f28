//! Names instead of IDs, `--formation`, and what the tables and charts show.

use serde_json::{Value, json};

use super::{TIMEOUT, run_at};
use crate::support::cli::{CommandOutput, text};
use crate::support::cluster::Cluster;
use crate::support::device_fleet::DeviceFleet;
use crate::support::webhook::Receiver;
use crate::support::{self, wait_for};

const FIREFIGHTER: &str = "👩\u{200d}🚒";

#[test]
fn commands_take_names_and_formations_and_show_what_was_delivered() {
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let fleet = DeviceFleet::start(&cluster.any(), 1, 0, 1).await;
        let run = |line: &str| run_at(&cluster, 0, &format!("{line} --org acme"));
        let json = |line: &str| run(&format!("{line} -o json")).json();

        let receiver = Receiver::start().await;
        receiver.reject(Some("units"));
        let hook =
            json(&format!("sink create --name hook --attempts-max 1 --webhook {}", receiver.url));
        receiver.trust(hook["signing_secret"].as_str().unwrap());
        let all = json(&format!("sink create --name {FIREFIGHTER} --file all"));
        let none = json("sink create --name Other+Units --file none --collection others");
        fleet.put("units:1", "ready");
        let delivered = wait_for("all sinks to pass the event", TIMEOUT, || async {
            let flow = cluster.any().get_json(&format!("/flow?since={}", u64::MAX)).await?;
            let sinks =
                [&all, &none, &hook].map(|sink| flow[0]["points"][0]["sinks"][id(sink)].clone());
            if sinks.iter().all(|sink| sink["acknowledged"] == 1) {
                Ok(sinks.map(|sink| sink["delivered"].clone()))
            } else {
                Err(flow.to_string())
            }
        })
        .await;
        assert_eq!(delivered, [1, 0, 0]);
        let attempt = wait_for("the attempt to be reported", TIMEOUT, || async {
            json("sink attempts hook").get(0).cloned().ok_or("none yet")
        })
        .await;
        let event = &cluster.any().journal("acme").await[0];
        for field in ["event_id", "app_id", "document_id"] {
            assert!(attempt[field].is_string() && attempt[field] == event[field], "{attempt}");
        }

        wait_for("the bundle to have the logged warning", TIMEOUT, || async {
            let bundle = run_at(&cluster, 0, "support-bundle -").json();
            let problems = bundle["nodes"][0]["diagnostics"]["recent_problems"].to_string();
            assert!(!problems.contains(" INFO "), "{problems}");
            if problems.contains("dead-letter queue") { Ok(()) } else { Err(problems) }
        })
        .await;

        tables_have_no_json(&run);
        formation_is_a_flag_or_an_argument(&run);
        assert_eq!(json("sink status HOOK")["sink_id"], id(&hook));
        assert_eq!(json("sink get other+units")["sink_id"], id(&none));
        assert!(run("sink status typo").failed(3).contains("sink list"));
        json(&format!("sink update {FIREFIGHTER} --name {}", id(&hook)));
        assert_eq!(json(&format!("sink get {}", id(&hook)))["name"], "hook");
        other_records_have_names(&cluster);

        let exports = || json("audit count --action export_credentials")["count"].as_u64().unwrap();
        let before = exports();
        let gateway = json("formation gateway field");
        assert_eq!(exports(), before);
        assert_eq!(gateway["gateway_id"], json("formation credentials field")["gateway_id"]);
        assert_eq!(exports(), before + 1);

        let file = cluster.directory().join("credentials.json");
        std::fs::write(&file, "\u{feff}\r\n{\r\n  \"bearer_token\": hunter2\r\n}").unwrap();
        let invalid =
            run(&format!("sink create --file x --credentials-file {}", text(&file))).failed(2);
        assert!(invalid.contains("line 3") && !invalid.contains("hunter2"), "{invalid}");
    });
}

#[test]
fn unnamed_sink_and_rule_are_known_by_their_exported_names() {
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        run_at(&cluster, 0, "org create acme").failed(0);
        let run = |line: &str| run_at(&cluster, 0, &format!("{line} --org acme"));
        let json = |line: &str| run(&format!("{line} -o json")).json();
        let suffix = |id: &str| id.split_at(id.len() - 6).1.to_lowercase();

        let sink = json("sink create --file all");
        let name = format!("sink-{}", suffix(id(&sink)));
        let get = format!("sink get {name}");
        for line in ["export", "sink list", "sink status", get.as_str()] {
            assert!(run(line).stdout.contains(&name), "{line}");
        }
        assert_eq!(json(&get)["name"], Value::Null);
        let hint = run("sink status ALL").failed(3);
        assert!(hint.contains(&format!("did you mean {name} (file all)?")), "{hint}");
        assert!(!run("sink status other").failed(3).contains("did you mean"));
        let api = cluster.any();
        assert_eq!(api.read(&format!("/search?q={name}")).await[0]["name"], name);
        assert_eq!(api.read(&format!("/orgs/acme/sinks?q={name}")).await[0]["sink_id"], id(&sink));

        let rule = json("rule create --claim groups=pilots");
        let label = format!("rule-{}", suffix(rule["rule_id"].as_str().unwrap()));
        assert!(run("export").stdout.contains(&label));
        run(&format!("rule delete {label}")).failed(0);
    });
}

fn id(sink: &Value) -> &str {
    sink["sink_id"].as_str().expect("an ID")
}

fn tables_have_no_json(run: &dyn Fn(&str) -> CommandOutput) {
    for (line, expected) in [
        ("sink list", FIREFIGHTER),
        ("sink list", "collections: others"),
        ("sink status", "Other Units"),
        ("sink get hook", "requests_max=16"),
        ("sink cursor hook", "AHEAD"),
        ("sink credentials hook", "signing_secret"),
        ("sink attempts hook", "units:1"),
        ("formation get field", "STATIC PEERS"),
        ("journal tail", "value=ready"),
        ("document fields field units:1", "ready"),
        ("document history field units:1 --changes", "value=ready"),
    ] {
        let table = run(line);
        assert!(table.stdout.contains(expected), "{line}: {table:?}");
        assert!(
            !["{", "[]", "[\""].iter().any(|json| table.stdout.contains(json)),
            "{line}: {table:?}"
        );
    }
}

fn formation_is_a_flag_or_an_argument(run: &dyn Fn(&str) -> CommandOutput) {
    let json = |line: &str| run(&format!("{line} -o json")).json();
    json("formation create --formation quiet");
    for (command, rest) in [
        ("formation get", ""),
        ("token list", ""),
        ("document list", ""),
        ("document get", "units:1"),
    ] {
        assert_eq!(
            json(&format!("{command} --formation field {rest}")),
            json(&format!("{command} field {rest}"))
        );
    }
    json("document get field --stored units:1");
    run("document get field units:1 --formation quiet").failed(2);
    assert_eq!(json("journal tail --formation field")["document_id"], "units:1");
    let quiet = run("journal tail --formation quiet");
    assert_eq!((quiet.code, quiet.stdout.as_str()), (0, ""));
    run("journal tail --formation typo").failed(3);
    json("sink update hook --formation field");
    let count = |line| json(line).as_array().map(Vec::len);
    assert_eq!(
        [count("sink list --formation field"), count("sink status --formation quiet")],
        [Some(3), Some(2)]
    );
}

fn other_records_have_names(cluster: &Cluster) {
    let run = |line: &str| run_at(cluster, 0, &format!("{line} -o json"));
    run("org update acme --display-name Acme+Rescue").json();
    assert_eq!(run("org get acme+rescue").json()["org_id"], "acme");
    let run = |line: &str| run(&format!("{line} --org Acme+Rescue"));
    let token = run("token create --formation field --label drones").json();
    assert_eq!(run("token get drones").json()["token_id"], token["token_id"]);
    let other = run("token create quiet --label drones").json();
    let ambiguous = run("token revoke drones").failed(4);
    for token in [&token, &other] {
        assert!(ambiguous.contains(token["token_id"].as_str().expect("an ID")), "{ambiguous}");
    }
    assert_eq!(run("token revoke drones --formation field").json()["token_id"], token["token_id"]);
    let provider = "--display-name Acme+SSO --issuer-url https://sso.invalid --client-id peat";
    // An enabled provider would be probed.
    run(&format!("idp create staff --enabled false {provider}")).json();
    let rule = "rule create --claim groups=pilots --label pilots --formation field";
    assert_eq!(run(&format!("{rule} --provider acme+sso")).json()["idp_id"], "staff");
    let binding = run("role grant org-viewer crew --group --provider Acme+SSO").json();
    assert_eq!(binding["subject"]["provider"], "acme:staff");
    assert_eq!(run("scim show Acme+SSO").json()["enabled"], false);
    assert_eq!(run("offboard sub:1 --provider Acme+SSO").json()["sessions"], 0);
    assert_eq!(run("ingress status").json()["enabled"], false);
    let audit = run_at(cluster, 0, "audit list --org acme").stdout;
    assert!(audit.contains("settings: display_name=Acme SSO") && !audit.contains('{'), "{audit}");
    assert_eq!(run("rule list --formation quiet").json(), json!([]));
    run("api-token create deploy --role org-viewer").json();
    for (delete, list) in
        [("rule delete pilots", "rule list"), ("api-token delete deploy", "api-token list")]
    {
        run(delete).failed(0);
        assert_eq!(run(list).json(), json!([]));
    }
    run("formation update quiet --policy strict").json();
    let key = cluster.directory().join("key");
    run(&format!("enrollment request scout --formation quiet --key-file {}", text(&key))).json();
    assert_eq!(run("enrollment deny scout --formation quiet").json()["node_id"], "scout");
}
