//! Sets up the demo: starts the nodes, creates an organization, formation and sink, and starts a mesh node.

use std::time::{Duration, Instant};

use peat_gateway_cli::{Call, CallError};
use reqwest::Method;
use serde_json::{Value, json};

use super::DevError;
use super::demo::Demo;
use super::directory::write_private;
use super::names::{AT_SERVERS, FORMATION, MESH_NODE, ORG, SINK};
use super::status::ServerSink;

/// Timeout for one step, long enough for a slow machine.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Starts everything and returns when documents can flow.
///
/// # Errors
/// A process exited, or a step was rejected or timed out.
pub(super) async fn run(stage: &mut Demo) -> Result<(), DevError> {
    stage.say(&format!("starting {} nodes in {}", stage.nodes.len(), stage.directory.display()));
    for node in &mut stage.nodes {
        node.start()?;
    }
    for node in 0..stage.nodes.len() {
        ready(stage, node).await?;
        let (name, url) = (stage.nodes[node].name().to_owned(), stage.urls()[node].clone());
        stage.say(&format!("{name} is ready on {url}"));
    }
    let org = Call::new(Method::POST, &["orgs"]).body(
        json!({"org_id": ORG, "display_name": "Demonstration", "quotas": {"max_cdc_sinks": 10}}),
    );
    ensure(stage, "create the organization", &["orgs", ORG], org).await?;
    stage.say(&format!("organization {ORG}"));
    formation(stage).await?;
    stage.say(&format!("formation {FORMATION}"));
    sink(stage).await?;
    stage.say(&format!("file sink in {}", stage.directory.join("sink").display()));
    if let Some(rate) = stage.rate {
        mesh_node(stage, rate).await?;
        stage.say(&format!("mesh node {MESH_NODE}, {rate} changes/s"));
    }
    Ok(())
}

async fn ready(stage: &mut Demo, node: usize) -> Result<(), DevError> {
    let begin = Instant::now();
    let client = stage
        .client_of(node)
        .map_err(|source| DevError::Step { step: "create a client", source })?;
    while client.call(Call::get(&["readyz"])).await.is_err() {
        stage.nothing_died()?;
        if begin.elapsed() > STEP_TIMEOUT {
            return Err(DevError::TooSlow {
                waiting_for: format!("readiness of {}", stage.nodes[node].name()),
                after: STEP_TIMEOUT,
                path: stage.directory.clone(),
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Runs a step, retrying while the cluster isn't ready.
async fn step(stage: &mut Demo, name: &'static str, call: Call) -> Result<Value, DevError> {
    let begin = Instant::now();
    loop {
        match stage.client.call(call.clone()).await {
            Ok(answer) => return Ok(answer.body),
            Err(error) if can_wait(&error) && begin.elapsed() < STEP_TIMEOUT => {
                stage.nothing_died()?;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Err(source) => return Err(DevError::Step { step: name, source }),
        }
    }
}

/// Whether an error is retryable. Nodes report that they aren't ready until the first leader is active. Every
/// step is safe to repeat.
fn can_wait(error: &CallError) -> bool {
    match error {
        CallError::Problem { status, .. } => matches!(status, 429 | 503 | 504),
        CallError::Unreachable { .. } | CallError::Lost { .. } => true,
        CallError::Usage(_) | CallError::Unexpected { .. } => false,
    }
}

/// Returns a resource that an earlier run created, or creates it.
async fn ensure(
    stage: &mut Demo,
    name: &'static str,
    path: &[&str],
    create: Call,
) -> Result<Value, DevError> {
    match step(stage, name, Call::get(path)).await {
        Err(DevError::Step { source: CallError::Problem { status: 404, .. }, .. }) => {
            step(stage, name, create).await
        }
        found => found,
    }
}

async fn formation(stage: &mut Demo) -> Result<(), DevError> {
    let peers = json!([format!("{MESH_NODE}@127.0.0.1:{}", stage.mesh_node_port)]);
    let call = Call::new(Method::POST, &["orgs", ORG, "formations"]).body(json!({
        "app_id": FORMATION,
        "enrollment_policy": "Open",
        "static_peers": peers,
        // The demo's mesh node has no certificate, and must keep working while the user experiments with
        // device enrollment.
        "enrollment": {"mesh_access": "secret"},
    }));
    let path = ["orgs", ORG, "formations", FORMATION];
    let formation = ensure(stage, "create the formation", &path, call).await?;
    // The directory may be from a run whose mesh node used a different port.
    if formation.get("static_peers") != Some(&peers) {
        let call = Call::new(Method::PATCH, &path).body(json!({"static_peers": peers}));
        step(stage, "add the mesh node to the formation", call).await?;
    }
    Ok(())
}

async fn sink(stage: &mut Demo) -> Result<(), DevError> {
    let path = ["orgs", ORG, "sinks"];
    let sinks = stage
        .client
        .list(Call::get(&path))
        .await
        .map_err(|source| DevError::Step { step: "list the sinks", source })?;
    let ours = |sink: &&Value| sink.pointer("/sink_type/File/name") == Some(&SINK.into());
    let sink = match sinks.iter().find(ours) {
        Some(sink) => sink.clone(),
        None => {
            let call = Call::new(Method::POST, &path)
                .body(json!({"sink_type": {"File": {"name": SINK}}, "start": "earliest"}));
            step(stage, "create the sink", call).await?
        }
    };
    let id = sink.get("sink_id").and_then(Value::as_str).unwrap_or_default();
    stage.sink_id = id.to_owned();
    if sink["name"].is_null() {
        name_sink(stage, id, "Files").await?;
    }
    server_sinks(stage, &sinks).await
}

/// Names a sink in a separate request, so that a rejection affects only the name. A cluster from an older run
/// may not support names yet, or the user may have given the name to another sink.
async fn name_sink(stage: &mut Demo, id: &str, name: &str) -> Result<(), DevError> {
    let call = Call::new(Method::PATCH, &["orgs", ORG, "sinks", id]).body(json!({"name": name}));
    match step(stage, "name a sink", call).await {
        Err(DevError::Step {
            source: refusal @ CallError::Problem { status: 400..500, .. },
            ..
        }) => {
            stage.say(&format!("could not name sink {id}: {refusal}"));
            Ok(())
        }
        named => named.map(drop),
    }
}

/// Creates a sink for each configured server, starting with a snapshot of all documents. Deletes such sinks
/// from earlier runs, because their servers may be gone.
async fn server_sinks(stage: &mut Demo, earlier: &[Value]) -> Result<(), DevError> {
    let id = |sink: &Value| sink["sink_id"].as_str().unwrap_or_default().to_owned();
    for sink in earlier
        .iter()
        .filter(|sink| sink["sink_type"].to_string().contains(&format!("\"{AT_SERVERS}\"")))
    {
        let call = Call::new(Method::DELETE, &["orgs", ORG, "sinks", &id(sink)]);
        step(stage, "delete a sink from an earlier run", call).await?;
    }
    for (kind, sink_type) in stage.servers.sink_types(AT_SERVERS) {
        let Some(sink_type) = sink_type else { continue };
        let call = Call::new(Method::POST, &["orgs", ORG, "sinks"])
            .body(json!({"sink_type": sink_type, "start": "snapshot"}));
        let sink = step(stage, "create a sink", call).await?;
        name_sink(stage, &id(&sink), if kind == "Nats" { "NATS" } else { kind }).await?;
        stage.say(&format!("{kind} sink {}", sink["sink_type"][kind]));
        stage.facts.server_sinks.push(ServerSink { kind, id: id(&sink), line: kind.to_owned() });
    }
    Ok(())
}

async fn mesh_node(stage: &mut Demo, rate: u32) -> Result<(), DevError> {
    let path = ["orgs", ORG, "formations", FORMATION, "credentials"];
    let body = step(stage, "fetch the mesh node's credentials", Call::get(&path)).await?;
    let credentials =
        body.get("credentials").and_then(Value::as_str).ok_or_else(|| DevError::Step {
            step: "fetch the mesh node's credentials",
            source: CallError::Unexpected {
                url: stage.urls()[0].clone(),
                reason: "it contains no credentials".into(),
            },
        })?;
    let home = stage.directory.join("mesh-node");
    std::fs::create_dir_all(&home).map_err(|source| DevError::Directory {
        path: home.clone(),
        action: "create".into(),
        source,
    })?;
    write_private(&home.join("credentials"), credentials.as_bytes())?;
    let mut process = stage.describe_mesh_node(home, rate);
    process.start()?;
    stage.mesh_node = Some(process);
    Ok(())
}
