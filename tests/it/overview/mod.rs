//! Aggregate views for the admin UI and scripts, on one cluster with two tenants that loses nodes at the end.

mod devices;
mod lists;
mod live;
mod nodes;
mod objects;
mod page;
mod stream;
mod tile_archive;

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::support::api::{Api, ApiResponse};
use crate::support::cluster::Cluster;
use crate::support::deliveries::text;
use crate::support::device_fleet::DeviceFleet;
use crate::support::{self, cli, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Three nodes. Both acme and rival have a strict formation `depot` and a sink `orders`; acme also has a device.
struct Fixture {
    cluster: Cluster,
    any: Api,
    field: DeviceFleet,
    /// The path of acme's sink.
    sink: String,
    /// The API token of acme's administrator.
    tenant: String,
}

#[test]
fn tenants_watch_list_and_search_only_their_own_data_on_any_node_even_without_a_quorum() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(Box::pin(async {
        let mut fixture = Fixture::start().await;
        live::changes_reach_those_who_may_read_them(&fixture).await;
        live::a_stream_is_reset_if_the_node_has_not_reached_its_last_id(&fixture).await;
        live::a_stream_resumes_and_closes_when_its_token_is_revoked(&fixture).await;
        live::the_flow_has_a_history(&fixture).await;
        devices::the_inbox_spans_formations(&fixture).await;
        devices::certificates_are_listed_and_found(&fixture).await;
        lists::listings_are_searched_filtered_sorted_and_counted(&fixture).await;
        lists::sinks_are_sorted_by_lag(&fixture).await;
        devices::a_peer_shows_its_link_and_certificate(&fixture).await;
        lists::any_node_reports_the_health_of_all_nodes(&fixture).await;
        objects::sinks_have_names_and_authors(&fixture).await;
        objects::usage_and_dry_runs_count(&fixture).await;
        objects::responses_have_etags_and_are_compressed(&fixture).await;
        objects::the_document_names_headers(&fixture).await;
        nodes::any_node_lists_and_triggers_the_backups_of_all_nodes(&fixture).await;
        lists::every_node_records_the_flow(&fixture).await;
        nodes::the_last_node_still_responds(&mut fixture).await;
        lists::the_history_of_the_flow_survives_a_restart(&mut fixture).await;
    }));
}

#[test]
fn watchers_learn_of_erasures() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(Box::pin(async {
        live::an_erasure_reaches_those_who_may_read_the_content(&Fixture::start().await).await;
    }));
}

impl Fixture {
    async fn start() -> Self {
        let mut cluster = Cluster::prepare(3);
        cluster.relax_timeouts();
        let backups = cluster.directory().join("backups");
        cluster.set("PEAT_BACKUP_DIR", cli::text(&backups));
        cluster.start_all();
        cluster.wait_ready().await;
        let any = cluster.any();
        let field = DeviceFleet::start(&any, 1, 0, 1).await;
        any.create("/orgs", &json!({ "org_id": "rival", "display_name": "Other people" })).await;
        let mut sink = String::new();
        for org in ["rival", "acme"] {
            let depot = json!({ "app_id": "depot", "enrollment_policy": "Strict" });
            any.create(&format!("/orgs/{org}/formations"), &depot).await;
            let orders = json!({ "name": " orders ", "sink_type": { "File": { "name": org } } });
            let id = text(&any.create(&format!("/orgs/{org}/sinks"), &orders).await, "sink_id");
            sink = format!("/orgs/{org}/sinks/{id}");
        }
        let mut fixture = Self { cluster, any, field, sink, tenant: String::new() };
        fixture.tenant = text(&fixture.token("org-admin", None).await, "secret");
        fixture
    }

    /// Creates an API token with a role in acme, or in one of its formations.
    async fn token(&self, role: &str, app: Option<&str>) -> Value {
        let token = json!({ "name": role, "role": role, "org_id": "acme", "app_id": app });
        self.any.create("/access/tokens", &token).await
    }

    /// Sends `METHOD /path` with a token. The line is also the idempotency key of a POST.
    async fn request_as(&self, token: &str, line: &str, body: Option<&Value>) -> ApiResponse {
        let (method, path) = line.split_once(' ').expect("a method and a path");
        let bearer = format!("Bearer {token}");
        let mut headers = vec![("authorization", bearer.as_str())];
        headers.extend((method == "POST").then_some(("idempotency-key", line)));
        self.any
            .send(method.parse::<Method>().expect("a method"), path, body, &headers)
            .await
            .expect("a response")
    }

    /// Sends a request as acme's administrator, checks the status, and returns the body.
    async fn request(&self, line: &str, body: Option<&Value>, status: u16) -> Value {
        let response = self.request_as(&self.tenant, line, body).await;
        assert_eq!(response.status, status, "{line}: {}", response.body);
        response.json()
    }

    async fn get(&self, path: &str) -> Value {
        self.request(&format!("GET {path}"), None, 200).await
    }

    /// Polls a path as acme's administrator until the response satisfies `is_wanted`.
    async fn until(&self, path: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        wait_for(path, TIMEOUT, || async {
            let found = self.request_as(&self.tenant, &format!("GET {path}"), None).await.json();
            if is_wanted(&found) { Ok(found) } else { Err(found) }
        })
        .await
    }

    /// Runs a command as the platform administrator.
    fn run(&self, line: &str) -> cli::CommandOutput {
        let line = format!("{line} -o json --url {}", self.cluster.nodes[0].url());
        cli::run(&line.split_whitespace().collect::<Vec<_>>())
    }
}

/// Returns one field of each row.
fn column(rows: &Value, pointer: &str) -> Vec<Value> {
    let rows = rows.as_array().unwrap_or_else(|| panic!("{rows} is not a list"));
    rows.iter().map(|row| row.pointer(pointer).cloned().unwrap_or_default()).collect()
}
