//! Bulk enrollment from a CSV file: `enrollment import`.

use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use peat_gateway_api_types::join;
use serde_json::{Value, json};

use crate::support::cli::{self, CommandOutput};
use crate::support::cluster::{ADMIN_TOKEN, Cluster, command};
use crate::support::response_dropper::ResponseDropper;
use crate::support::{self, ports};

const FIELD: &str = "/orgs/acme/formations/field";
const IMPORT: &str = "enrollment import list.csv --results out.csv";

/// Runs a command for the formation `field` in a directory, without blocking the test's proxy.
async fn run(directory: &Path, url: &str, line: &str) -> CommandOutput {
    let mut command = command();
    command.args(line.split(' ')).current_dir(directory).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
    command.args(["--org", "acme", "--formation", "field", "-o", "json", "--url", url]);
    tokio::task::spawn_blocking(|| cli::finish(command)).await.expect("the command runs")
}

fn statuses(output: &CommandOutput) -> String {
    let rows: Vec<Value> = serde_json::from_str(&output.stdout).expect("a JSON list");
    rows.iter().filter_map(|row| row["status"].as_str()).collect::<Vec<_>>().join(" ")
}

fn results(directory: &Path) -> Vec<HashMap<String, String>> {
    let mut reader = csv::Reader::from_path(directory.join("out.csv")).expect("the results");
    reader.deserialize().collect::<Result<_, _>>().expect("valid CSV")
}

fn key(seed: u8) -> String {
    hex::encode(SigningKey::from_bytes(&[seed; 32]).verifying_key().to_bytes())
}

#[test]
fn a_spreadsheet_is_imported_once_despite_errors_and_a_lost_response() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let api = cluster.any();
        let url = cluster.nodes[0].url();
        let directory = cluster.directory();
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        let gateway = async |line: &str| run(directory, &url, line).await;
        let tokens = async || api.read(&format!("{FIELD}/tokens")).await;
        let token_count = async || tokens().await.as_array().unwrap().len();
        let save = |bytes: &[u8]| fs::write(directory.join("list.csv"), bytes).unwrap();

        // Every invalid row is reported with its line, and blocks the valid ones.
        save(
            b"name,tier,public_key\nok,,\n\nb,boss,\nok,,\nc,,abc\n3.5E+14,,\nd,,,extra\n,edge,\n---\n",
        );
        let errors = gateway(IMPORT).await.failed(4);
        for expected in [
            "list.csv:4: \"b\": unknown tier",
            "list.csv:5: \"ok\": line 2 has the same name",
            "list.csv:6: \"c\": the public key must be",
            "list.csv:7: \"3.5E+14\": a spreadsheet has rounded",
            "list.csv:8: \"d\": the row has more cells",
            "list.csv:9: \"\": the name is empty",
            "list.csv:10: \"---\": the name has no letter",
        ] {
            assert!(errors.contains(expected), "{expected} in {errors}");
        }
        save(format!("name\n{}", "a\n".repeat(10_001)).as_bytes());
        assert!(gateway(IMPORT).await.failed(2).contains("more than 10000 rows"));

        let sheet = format!(
            "\u{feff}sep=;\r\n Node ID ;Public Key;TIER;Permissions;Valid for;Owner\r\n\
             mast;{};Infrastructure;\"relay;Emergency\";90d;Ann\r\n\
             möwe-1 ;;;;;Bo\r\n=1+1;;Edge;;;\r\n;;;;;\r\nunit-3;;;relay;;\r\n",
            key(1).to_uppercase()
        );
        save(&sheet.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
        let dry = gateway(&format!("{IMPORT} --dry-run")).await;
        assert_eq!((dry.code, statuses(&dry).as_str()), (0, "planned planned planned planned"));
        assert!(dry.stderr.contains("ignoring the columns [\"Owner\"]"), "{dry:?}");
        let onto_list = gateway("enrollment import list.csv --results list.csv").await.failed(2);
        assert!(onto_list.contains("not a results file"), "{onto_list}");
        assert_eq!((token_count().await, directory.join("out.csv").exists()), (0, false));

        // The gateway creates the second token, but its secret never arrives.
        let port = ports::free();
        let server = url.rsplit(':').next().unwrap().parse().unwrap();
        let proxy = ResponseDropper::start(port, server, b"import: =1+1").await;
        proxy.arm();
        let stopped = run(directory, &format!("http://127.0.0.1:{port}"), IMPORT).await;
        assert_eq!(statuses(&stopped), "created created pending pending");
        assert!(stopped.failed(7).contains("run it again to resume"));
        assert_eq!(token_count().await, 2);
        let first_token = results(directory)[1]["token"].clone();

        let resumed = gateway(IMPORT).await;
        assert_eq!(statuses(&resumed), "unchanged unchanged created created", "{resumed:?}");
        assert_eq!((resumed.code, token_count().await), (0, 3));
        assert!(!format!("{resumed:?}").contains("peat_"), "a secret was printed");
        let rows = results(directory);
        let names: Vec<_> = rows.iter().map(|row| row["name"].as_str()).collect();
        assert_eq!(names, ["mast", "möwe-1", "'=1+1", "unit-3"]);
        assert_eq!(rows[1]["token"], first_token);
        assert!(rows[1..].iter().all(|row| row["join"].starts_with(join::PREFIX)));
        let mode = fs::metadata(directory.join("out.csv")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let mast = api.read(&format!("{FIELD}/certificates/mast")).await;
        let fields = ["public_key", "tier", "permissions", "generation", "certificate"];
        assert_eq!(
            json!(fields.map(|field| &mast[field])),
            json!([key(1), "Infrastructure", 3, 1, rows[0]["certificate"]])
        );

        // The replacement token works, once, with its row's tier.
        fs::write(directory.join("token"), &rows[2]["token"]).unwrap();
        let enroll =
            |name| format!("enrollment request {name} --key-file {name} --token-file token");
        gateway(&enroll("=1+1")).await.json();
        assert_ne!(gateway(&enroll("second")).await.code, 0);
        let issued = api.read(&format!("{FIELD}/certificates/=1+1")).await;
        assert_eq!(issued["tier"], "Edge");
        let revoke = format!("/orgs/acme/tokens/{}/revoke", rows[3]["token_id"]);
        assert_eq!(api.send(reqwest::Method::POST, &revoke, None, &[]).await.unwrap().status, 200);
        let before = tokens().await;
        assert_eq!(statuses(&gateway(IMPORT).await), "unchanged unchanged enrolled revoked");

        // Tokens that may have been handed out are replaced only on request, and other rows keep their secrets.
        save(format!("name,public_key\nmöwe-1,\nmast,{}\nnew,{}\n", key(2), key(3)).as_bytes());
        let elsewhere = gateway("enrollment import list.csv --results other.csv").await;
        assert_eq!(statuses(&elsewhere), "error error created");
        let errors = elsewhere.failed(1);
        assert!(errors.contains("--replace") && errors.contains("another key"), "{errors}");
        assert_eq!(tokens().await, before);
        save("name,tier\nmöwe-1,edge\n".as_bytes());
        assert!(gateway(IMPORT).await.failed(1).contains("has other settings"));
        assert_eq!(results(directory)[1]["token"], first_token);
        assert_eq!(statuses(&gateway(&format!("{IMPORT} --replace")).await), "created");
        let after = results(directory);
        assert_ne!(after[1]["token"], first_token);
        assert_eq!((&after[3]["token"], token_count().await), (&rows[3]["token"], 3));
    });
}

#[test]
fn a_list_that_exceeds_the_device_quota_warns_and_its_last_device_is_told_why() {
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let api = cluster.any();
        let url = cluster.nodes[0].url();
        let directory = cluster.directory();
        let quotas = json!({"max_peers_per_formation": 2});
        let org = json!({"org_id": "acme", "display_name": "Acme", "quotas": quotas});
        api.create("/orgs", &org).await;
        api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        let import = async |list: &str, options: &str| {
            fs::write(directory.join("list.csv"), list).unwrap();
            run(directory, &url, &format!("{IMPORT}{options}")).await.failed(0)
        };

        let fits = import(&format!("name,public_key\na,\nmast,{}\n", key(1)), "").await;
        assert!(!fits.contains("quota"), "{fits}");
        // The unused token of the first list counts too.
        for options in [" --dry-run", "", ""] {
            let over = import("name\nb\n", options).await;
            assert!(over.contains("(2) has room for only 1 of the 2"), "{over}");
            assert!(over.contains("org update acme --max-peers-per-formation 3"), "{over}");
        }

        import(&format!("name,public_key\nrelay,{}\n", key(2)), "").await;
        fs::write(directory.join("join"), &results(directory)[0]["join"]).unwrap();
        let log = directory.join("device.log");
        let mut device = command();
        device.args("mesh-node --name a --join-file join --state a".split(' '));
        device.current_dir(directory).env("PEAT_LOG", "warn");
        device.stderr(fs::File::create(&log).unwrap());
        let _device = tokio::process::Command::from(device).kill_on_drop(true).spawn().unwrap();
        let output = support::wait_for("the reason", Duration::from_secs(60), || async {
            let output = fs::read_to_string(&log).unwrap();
            if output.contains("2 valid certificates") { Ok(output) } else { Err(output) }
        })
        .await;
        assert!(!output.contains("approve"), "{output}");
    });
}
