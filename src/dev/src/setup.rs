//! Sets up the demo: starts the nodes, creates an organization, formation and sink, and starts the fleet.

use std::time::Instant;

use peat_gateway_client::types::{
    Access, EnrollmentBody, FileSink, FormationSpec, NewOrganization, Policy, QuotasPatch,
    SinkSpec, SinkType, SinkView, Start,
};
use peat_gateway_client::{Error, Request, requests};
use serde::de::DeserializeOwned;

use super::demo::Demo;
use super::names::{FORMATION, MESH_NODE, ORG, SERVER_SINK_NAME, SINK};
use super::status::{LEGEND, ServerSink};
use super::step::{POLL_INTERVAL, STEP_TIMEOUT, step};
use super::{DevError, fleet};

/// Starts everything and returns when documents can flow.
///
/// # Errors
/// A process exited, or a step was rejected or timed out.
pub(super) async fn run(demo: &mut Demo) -> Result<(), DevError> {
    demo.log(&format!("starting {} nodes in {}", demo.nodes.len(), demo.directory.display()));
    for node in &mut demo.nodes {
        node.start()?;
    }
    for node in 0..demo.nodes.len() {
        ready(demo, node).await?;
        let name = demo.nodes[node].name().to_owned();
        let url = demo.urls()[node].clone();
        demo.log(&format!("{name} is ready on {url}"));
    }
    let create = requests::create_organization(&NewOrganization {
        org_id: ORG.into(),
        display_name: "Demonstration".into(),
        quotas: Some(QuotasPatch { max_cdc_sinks: Some(10), ..QuotasPatch::default() }),
    });
    ensure(demo, "create the organization", requests::get_organization(ORG), create).await?;
    demo.log(&format!("organization {ORG}"));
    formation(demo).await?;
    demo.log(&format!("formation {FORMATION}"));
    sink(demo).await?;
    demo.log(&format!("file sink in {}", demo.directory.join("sink").display()));
    if let Some(rate) = demo.rate {
        fleet::setup::run(demo, rate).await?;
        demo.log(&format!("mesh node {MESH_NODE}, {rate} changes/s"));
        for line in LEGEND {
            demo.log(line);
        }
    }
    Ok(())
}

async fn ready(demo: &mut Demo, node: usize) -> Result<(), DevError> {
    let begin = Instant::now();
    let client = demo.client_of(node)?;
    while client.send(requests::readyz()).await.is_err() {
        demo.check_processes()?;
        if begin.elapsed() > STEP_TIMEOUT {
            return Err(DevError::TooSlow {
                waiting_for: format!("readiness of {}", demo.nodes[node].name()),
                after: STEP_TIMEOUT,
                path: demo.directory.clone(),
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Returns a resource that an earlier run created, or creates it.
async fn ensure<T: DeserializeOwned>(
    demo: &mut Demo,
    name: &'static str,
    get: Request<T>,
    create: Request<T>,
) -> Result<T, DevError> {
    match step(demo, name, get).await {
        Err(DevError::Step { source: Error::Problem { status: 404, .. }, .. }) => {
            step(demo, name, create).await
        }
        found => found,
    }
}

async fn formation(demo: &mut Demo) -> Result<(), DevError> {
    let peers = vec![format!("{MESH_NODE}@127.0.0.1:{}", demo.mesh_node_port)];
    let mut spec = FormationSpec::default();
    spec.app_id = Some(FORMATION.into());
    spec.enrollment_policy = Some(Policy::Open);
    spec.static_peers = Some(peers.clone());
    // Devices that the user connects with the formation's credentials need no certificate.
    spec.enrollment =
        Some(EnrollmentBody { mesh_access: Some(Access::Secret), ..EnrollmentBody::default() });
    let create = requests::create_formation(ORG, &spec);
    let get = requests::get_formation(ORG, FORMATION);
    let formation = ensure(demo, "create the formation", get, create).await?;
    // The directory may be from a run whose mesh node used a different port.
    if formation.static_peers != peers {
        let mut patch = FormationSpec::default();
        patch.static_peers = Some(peers);
        let update = requests::update_formation(ORG, FORMATION, &patch);
        step(demo, "add the mesh node to the formation", update).await?;
    }
    Ok(())
}

async fn sink(demo: &mut Demo) -> Result<(), DevError> {
    let sinks = (demo.client.list(requests::list_sinks(ORG)).await)
        .and_then(|sinks| sinks.decode())
        .map_err(|source| DevError::Step { step: "list the sinks", source })?;
    let sink = match sinks.iter().find(|sink| sink.sink_type["File"]["name"] == SINK) {
        Some(sink) => sink.clone(),
        None => {
            let file = FileSink { name: SINK.into(), rotate_bytes: None, rotate_ms: None };
            step(demo, "create the sink", create_sink(SinkType::File(file), Start::Earliest))
                .await?
        }
    };
    if sink.name.is_none() {
        name_sink(demo, &sink.sink_id, "Files").await?;
    }
    demo.sink_id = sink.sink_id;
    server_sinks(demo, &sinks).await
}

fn create_sink(sink_type: SinkType, start: Start) -> Request<SinkView> {
    let mut spec = SinkSpec::default();
    spec.sink_type = Some(sink_type);
    spec.start = Some(start);
    requests::create_sink(ORG, &spec)
}

/// Names a sink in a separate request, so that a rejection affects only the name. A cluster from an older run
/// may not support names yet, or the user may have given the name to another sink.
async fn name_sink(demo: &mut Demo, id: &str, name: &str) -> Result<(), DevError> {
    let mut patch = SinkSpec::default();
    patch.name = Some(name.into());
    match step(demo, "name a sink", requests::update_sink(ORG, id, &patch)).await {
        Err(DevError::Step {
            source: rejection @ Error::Problem { status: 400..500, .. }, ..
        }) => {
            demo.log(&format!("could not name sink {id}: {rejection}"));
            Ok(())
        }
        named => named.map(drop),
    }
}

/// Creates a sink for each configured server, starting with a snapshot of all documents. Deletes such sinks
/// from earlier runs, because their servers may be gone.
async fn server_sinks(demo: &mut Demo, earlier: &[SinkView]) -> Result<(), DevError> {
    let marker = format!("\"{SERVER_SINK_NAME}\"");
    for sink in earlier.iter().filter(|sink| sink.sink_type.to_string().contains(&marker)) {
        let delete = requests::delete_sink(ORG, &sink.sink_id);
        step(demo, "delete a sink from an earlier run", delete).await?;
    }
    for (kind, sink_type) in demo.servers.sinks(SERVER_SINK_NAME) {
        let Some(sink_type) = sink_type else { continue };
        let sink = step(demo, "create a sink", create_sink(sink_type, Start::Snapshot)).await?;
        let name = kind.replace("Nats", "NATS").replace("Mqtt", "MQTT");
        name_sink(demo, &sink.sink_id, &name).await?;
        demo.log(&format!("{kind} sink {}", sink.sink_type[kind]));
        demo.status.server_sinks.push(ServerSink { kind, id: sink.sink_id, line: kind.to_owned() });
    }
    Ok(())
}
