//! `support-bundle`: collects what is needed to diagnose a cluster into one JSON file, without secrets.
//!
//! A bundle is needed most when the cluster is broken. No request waits for a quorum, and whatever can't be collected
//! is listed under `missing` instead of failing the command.

use std::fs::OpenOptions;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use peat_gateway_api_types::audit::export::BANNER_FIELD;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::query::{ConsistencyQuery, FlowQuery, ReadConsistency};
use peat_gateway_api_types::{ClusterView, MemberDiagnostics};
use peat_gateway_client::{Client, Error, Request, Response, requests};
use peat_gateway_config::{Process, path_argument};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::redaction::redact_urls;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::amount::format_timestamp;
use super::fields::{field, items};
use super::output::{self, Column};
use super::security::sign_in_page;
use super::{Connection, Exit, Failure};

/// Arguments of `support-bundle`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// New file to write, or - for stdout [default: peat-support-TIME.json]
    #[arg(value_parser = path_argument())]
    file: Option<PathBuf>,
}

const COLUMNS: &[Column] = &[("FILE", "/file"), ("NODES", "/nodes"), ("COMPLETE", "/complete")];

/// Collects and writes the bundle.
///
/// # Errors
/// The file exists or can't be written, or nothing could be collected.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let client = &context.client;
    let now = unix_ms();
    let (page, nodes, cluster, vitals, backups, settings, completeness, sinks) = tokio::join!(
        sign_in_page(client),
        diagnostics(client),
        async { client.send(requests::get_cluster()).await.map(Response::into_json) },
        stale_list(client, requests::list_vitals()),
        stale_list(client, requests::list_backups()),
        async { client.send(stale(requests::get_settings())).await.map(Response::into_json) },
        stale_list(client, requests::list_completeness()),
        // A time in the future selects only the current point.
        stale_list(
            client,
            requests::get_flow().query(&FlowQuery { org_id: None, since: Some(u64::MAX) })
        ),
    );
    let sections = [
        ("cluster", cluster),
        ("nodes", nodes),
        ("vitals", vitals),
        ("backups", backups),
        ("settings", settings),
        ("completeness", completeness),
        ("flow", sinks),
    ];
    if let (_, Err(error)) = &sections[0]
        && sections.iter().all(|(_, section)| section.is_err())
    {
        return Err(error.clone().into());
    }
    let mut bundle =
        json!({"created_at": format_timestamp(now), "client_version": env!("CARGO_PKG_VERSION")});
    let mut missing = Vec::new();
    match page.map(|page| page.banner) {
        Ok(Some(banner)) => bundle[BANNER_FIELD] = banner.text.into(),
        Ok(None) => {}
        Err(error) => missing.push(format!("{BANNER_FIELD}: {error}")),
    }
    for (name, section) in sections {
        bundle[name] = section.unwrap_or_else(|error| {
            missing.push(format!("{name}: {error}"));
            Value::Null
        });
    }
    missing.extend(gaps(&bundle));
    for what in &missing {
        eprintln!("missing: {}", replace_invisible(&redact_urls(what)));
    }
    let complete = missing.is_empty();
    bundle["missing"] = missing.into();
    let text = output::json(&bundle);
    let text = redact_urls(&text);

    let default =
        || format!("peat-support-{}.json", format_timestamp(now).replace([':', '-'], "")).into();
    let file = arguments.file.unwrap_or_else(default);
    if file == Path::new("-") {
        return Ok(output::write(&text)?);
    }
    write_new(&file, &text)?;
    let collected = items(&bundle["nodes"]).iter().filter(|node| has_responded(node));
    let names: Vec<_> =
        collected.map(|node| field!(MemberDiagnostics: (member).name).json(node)).collect();
    context.print_record(
        COLUMNS,
        &json!({"file": file.display().to_string(), "nodes": names, "complete": complete}),
    )
}

fn stale<T>(request: Request<T>) -> Request<T> {
    request.query(&ConsistencyQuery {
        consistency: Some(ReadConsistency::Stale),
        ..Default::default()
    })
}

async fn stale_list<T>(client: &Client, request: Request<Vec<T>>) -> Result<Value, Error> {
    client.list(stale(request)).await.map(Response::into_json)
}

/// Returns every member's diagnostics. A node collects them from its peers; if it can't reach some, the other URLs
/// are tried too, because they may be on the other side of a partition.
async fn diagnostics(client: &Client) -> Result<Value, Error> {
    let first = stale_list(client, requests::list_diagnostics()).await;
    let mut nodes = first.as_ref().map(items).unwrap_or_default().to_vec();
    if client.urls().len() == 1 || (first.is_ok() && nodes.iter().all(has_responded)) {
        return first;
    }
    let query = |node: Client| async move { stale_list(&node, requests::list_diagnostics()).await };
    let responses = client.per_node().map(query).collect::<JoinSet<_>>().join_all().await;
    let id = field!(MemberDiagnostics: (member).node_id);
    for node in responses.iter().flatten().flat_map(items) {
        match nodes.iter_mut().find(|known| id.json(known) == id.json(node)) {
            Some(known) if has_responded(known) => {}
            Some(known) => known.clone_from(node),
            None => nodes.push(node.clone()),
        }
    }
    if nodes.is_empty() { first } else { Ok(nodes.into()) }
}

fn has_responded(node: &Value) -> bool {
    field!(MemberDiagnostics: diagnostics).json(node).is_object()
}

/// Describes what the collected sections lack.
fn gaps(bundle: &Value) -> Vec<String> {
    let mut gaps = Vec::new();
    if bundle["cluster"].is_object()
        && field!(ClusterView: leader).json(&bundle["cluster"]).is_null()
    {
        gaps.push(
            "a leader: settings, completeness and flow are one node's copy, and may be out of date"
                .to_owned(),
        );
    }
    for node in items(&bundle["nodes"]) {
        let name = field!(MemberDiagnostics: (member).name).text(node);
        if !has_responded(node) {
            gaps.push(format!(
                "node {name}: {}",
                field!(MemberDiagnostics: (member).problem).text(node)
            ));
        } else if let Some(Some(problem)) =
            field!(MemberDiagnostics: diagnostics?.metrics_problem).decode(node)
        {
            gaps.push(format!("metrics of node {name}: {problem}"));
        }
    }
    gaps
}

fn write_new(path: &Path, text: &str) -> Result<(), Failure> {
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => Failure::new(
            Exit::Rejected,
            format!("{} already exists; specify another file", path.display()),
        ),
        _ => Failure::new(Exit::Failed, format!("could not write {}: {error}", path.display())),
    })
}
