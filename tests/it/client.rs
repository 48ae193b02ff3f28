//! The typed client against a real cluster.

use std::time::Duration;

use peat_gateway_api_types::{FormationSpec, NewOrganization, OrganizationPatch, query};
use peat_gateway_client::{Client, Request, requests};
use peat_gateway_mesh::node::Pacing;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::device_fleet::DeviceFleet;
use crate::support::response_dropper::ResponseDropper;
use crate::support::{self, cli, ports, wait_for};

fn client(cluster: &Cluster) -> Client {
    Client::builder(cluster.nodes.iter().map(|node| node.url()))
        .http(reqwest::Client::builder().no_proxy())
        .token(ADMIN_TOKEN)
        .retries(20)
        .build()
        .expect("valid URLs")
}

fn typed<T: DeserializeOwned>(body: Value) -> T {
    serde_json::from_value(body).expect("a valid request body")
}

/// Sends a request, and checks that its response type loses nothing of what the gateway returned.
async fn round_trip<T: Serialize + DeserializeOwned>(client: &Client, request: Request<T>) -> T {
    let name = format!("{request:?}");
    let response = client.send(request).await.unwrap_or_else(|error| panic!("{name}: {error}"));
    let decoded = response.decode().unwrap_or_else(|error| panic!("{name}: {error}"));
    assert_eq!(&serde_json::to_value(&decoded).expect("JSON"), response.json(), "{name}");
    assert_ne!(response.json(), &json!([]), "{name}: an empty list checks nothing");
    decoded
}

macro_rules! round_trips {
    ($client:ident: $($name:ident($($argument:expr),*)),* $(,)?) => {
        $(Box::pin(round_trip(&$client, requests::$name($($argument),*))).await;)*
    };
}

#[test]
fn responses_decode_into_their_types_without_loss() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(1);
        cluster.relax_timeouts();
        cluster.set("PEAT_IDP_ALLOW_PRIVATE", "true");
        cluster.start_all();
        cluster.wait_ready().await;
        let client = client(&cluster);
        let fleet = DeviceFleet::start_paced(&cluster.any(), Pacing::Stock).await;
        let file = typed(json!({"sink_type": {"File": {"name": "events"}}}));
        let sink = client.call(requests::create_sink("acme", &file)).await.unwrap().sink_id;
        fleet.put("orders:1", 1);
        wait_for("the first delivery", Duration::from_secs(60), || async {
            let attempts = client.call(requests::list_attempts("acme", &sink)).await;
            let attempts = attempts.map_err(|error| error.to_string())?;
            if attempts.is_empty() { Err("no attempt yet".to_owned()) } else { Ok(()) }
        })
        .await;

        let certificate = json!({"node_id": "unit/9", "derive_key": true, "tier": "Edge"});
        let provider =
            json!({"idp_id": "login", "issuer_url": "https://127.0.0.1:9", "client_id": "gateway"});
        let subject = json!({"kind": "person", "provider": "acme:login", "name": "operator"});
        let binding = json!({"subject": subject, "role": "org-admin", "org_id": "acme"});
        let token = json!({"app_id": "field", "label": "first"});
        let api_token = json!({"name": "deploy", "role": "org-admin", "org_id": "acme"});
        let rule = json!({"when": {"claim": "email", "present": true}, "tier": "Edge"});
        let approval = json!({"act": {"kind": "delete_organization"}, "reason": "unused"});
        round_trips!(client:
            issue_certificate("acme", "field", &typed(certificate)),
            create_token("acme", &typed(token)),
            create_api_token(&typed(api_token)),
            create_provider("acme", &typed(provider)),
            create_binding(&typed(binding)),
            create_rule("acme", &typed(rule)),
            start_job(&typed(json!({"kind": "verify"}))),
            test_sink("acme", &sink),
            list_organizations(), get_usage("acme"), list_formations("acme"),
            get_sink_status("acme", &sink), get_cursor("acme", &sink), list_attempts("acme", &sink),
            get_credential_names("acme", &sink), get_mesh_credentials("acme", "field"),
            list_certificates("acme", "field"), list_all_certificates(), list_tokens("acme", "field"),
            get_admission("acme", "field", "unit/9"), count_enrollments(), list_rules("acme"),
            list_documents("acme", "field"), count_documents("acme", "field"),
            get_document("acme", "field", "orders:1"), list_document_changes("acme", "field", "orders:1"),
            get_journal("acme"), list_completeness(), list_jobs(), list_roles(), list_api_tokens(),
            get_session(), list_sign_in_methods(), get_audit("acme"), count_audit("acme"),
            verify_audit("acme"), get_audit_status("acme"), get_audit_forwarding("acme"),
            get_cluster(), get_keys(), get_keys_in_use(), get_settings(), get_security_settings(), list_vitals(), list_backups(),
            list_schemas(), get_schema("state-event.json"),
            set_policies("acme", "field", &typed(json!({"preset": true}))), list_document_totals(),
            get_document_status("acme", "field", "orders:1"), get_application_key("acme", "field"),
            get_sink_decoding("acme", &sink), get_audit_retention("acme"),
            get_sink_coverage("acme", &sink), explain_delivery("acme", &sink, "orders:1"),
            list_recent_events("acme", &sink),
            preview_sink_update("acme", &sink, &typed(json!({"enabled": true}))),
            start_backfill("acme", &sink, &typed(json!({}))), dismiss_backfill("acme", &sink),
            start_rotation("acme", "field", &typed(json!({"authority": true}))), get_rotation("acme", "field"),
            finish_rotation("acme", "field"), set_renewal_grace("acme", "field", &typed(json!({"grace_ms": 1}))),
            issue_scim_token("acme:login", &typed(json!({}))), get_scim_trust("acme:login"),
            get_move("acme"), begin_move("acme"), cancel_move("acme"),
            health(),
        );
        round_trip(&client, requests::list_sinks("acme")).await;
        assert_eq!(client.call(requests::list_sinks("acme")).await.unwrap()[0].sink_id, sink);
        let dry_run = requests::delete_sink("acme", &sink).query(&query::DryRunQuery { dry_run: Some(true) });
        assert!(round_trip(&client, dry_run).await.is_some());
        assert!(round_trip(&client, requests::delete_sink("acme", &sink)).await.is_none());
        // These come last, because deleting a sink would need an approval.
        round_trips!(client:
            set_two_person_rule("acme", &typed(json!({"enabled": true}))),
            request_approval("acme", &typed(approval)),
        );
    });
}

#[test]
fn writes_are_applied_once_across_a_leader_crash_and_lists_are_complete() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start(3).await;
        let client = client(&cluster);
        let names: Vec<String> = (0..30).map(|number| format!("org-{number:02}")).collect();
        let leader = cluster.leader().await;
        let mut writes = tokio::task::JoinSet::new();
        for org_id in names.clone() {
            let body = NewOrganization { display_name: org_id.clone(), org_id, quotas: None };
            let client = client.clone();
            writes.spawn(async move { client.call(requests::create_organization(&body)).await });
        }
        // A write that was applied twice would fail with `already_exists`.
        let first = writes.join_next().await.unwrap().unwrap().unwrap();
        cluster.nodes[leader].kill();
        let formation: FormationSpec = typed(json!({"app_id": "field"}));
        client.call(requests::create_formation(&first.org_id, &formation)).await.unwrap();
        for result in writes.join_all().await {
            result.unwrap();
        }

        let pages = query::PageQuery { limit: Some(7), cursor: None };
        let all = client.list(requests::list_organizations().query(&pages)).await.unwrap();
        let listed: Vec<_> = all.decode().unwrap().into_iter().map(|org| org.org_id).collect();
        assert_eq!(listed, names);

        let rename = OrganizationPatch { display_name: Some("Renamed".into()), quotas: None };
        let update = requests::update_organization(&first.org_id, &rename);
        let update = update.if_match(Some(first.revision));
        assert_eq!(client.call(update.clone()).await.unwrap().display_name, "Renamed");
        assert_eq!(client.call(update).await.unwrap_err().code(), Some("precondition_failed"));
    });
}

#[test]
fn cli_retries_a_write_whose_response_is_lost_only_with_the_retries_option() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(1).await;
        let port = ports::free();
        let proxy = ResponseDropper::start(port, cluster.nodes[0].http_port, b"POST /orgs").await;
        let create = async |options: &str| {
            proxy.arm();
            let line = format!("org create {options} -o json --url http://127.0.0.1:{port}");
            let run = move || cli::run(&line.split(' ').collect::<Vec<_>>());
            tokio::task::spawn_blocking(run).await.unwrap()
        };
        assert!(create("first").await.failed(7).contains("the outcome is unknown"));
        // A retry with another idempotency key would fail with `already_exists`.
        assert_eq!(create("second --retries 2").await.json()["org_id"], "second");
        assert_eq!(proxy.dropped(), 2);
    });
}
