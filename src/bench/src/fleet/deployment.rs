//! Three gateway nodes with organizations, formations, sinks and connected devices.

use std::path::Path;

use anyhow::{Context, ensure};
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::formation_key::FormationKey;
use serde_json::{Value, json};

use super::device::{Behavior, Device, SyncStyle};
use super::ledger::Arrivals;
use super::quic::{self, MeshDevices};
use super::{Shape, load};
use crate::cluster::Cluster;
use crate::http::{self, Request, Response};
use crate::{gateway, machine, pipeline};

/// The quotas of each organization, which no row should reach.
const QUOTA: usize = 1_000_000;

/// A cluster and its fleet. Dropping the value stops both.
pub(super) struct Deployment {
    pub(super) cluster: Cluster,
    pub(super) devices: MeshDevices,
    pub(super) arrivals: Arrivals,
}

impl Deployment {
    /// Starts a cluster and a fleet, and waits until the leader has dialed every device.
    ///
    /// # Errors
    /// A node fails, a request is rejected, or a device isn't dialed in time.
    pub(super) async fn start(
        directory: &Path,
        shape: Shape,
        style: SyncStyle,
    ) -> anyhow::Result<Self> {
        Self::on(gateway::start(directory, 0).await?, directory, shape, style).await
    }

    /// Like [`Deployment::start`], with a cluster that already runs in `directory`.
    ///
    /// # Errors
    /// As [`Deployment::start`].
    pub(super) async fn on(
        cluster: Cluster,
        directory: &Path,
        shape: Shape,
        style: SyncStyle,
    ) -> anyhow::Result<Self> {
        let arrivals = Arrivals::in_sinks(directory.join("sinks"));
        Self::with_sinks(cluster, shape, &[style], &file_sink(), arrivals).await
    }

    /// Like [`Deployment::on`], with this sink in each organization. A formation's devices take the styles in turn.
    ///
    /// # Errors
    /// As [`Deployment::start`].
    pub(super) async fn with_sinks(
        mut cluster: Cluster,
        shape: Shape,
        styles: &[SyncStyle],
        sink: &Value,
        arrivals: Arrivals,
    ) -> anyhow::Result<Self> {
        for organization in 0..shape.organizations {
            create_organization(&mut cluster, organization, sink).await?;
        }
        let mut devices = MeshDevices::default();
        for formation in 0..shape.formations {
            let mut endpoints = Vec::new();
            for _ in 0..shape.devices_in(formation) {
                endpoints.push(quic::bind().await?);
            }
            let peers: Vec<String> = endpoints.iter().map(quic::address).collect();
            let organization = formation % shape.organizations;
            let path = create_formation(&mut cluster, organization, formation, &peers).await?;
            let credentials = pipeline::credentials(&mut cluster, &path).await?;
            let key =
                FormationKey::from_secret(credentials.mesh_name(), credentials.formation_secret())?;
            for (endpoint, style) in endpoints.iter().zip(styles.iter().cycle()) {
                let behavior = Behavior { style: *style, arrives_on_ack: false };
                devices.add(Device::new(behavior, arrivals.ledger.clone()), endpoint, key.clone());
            }
        }
        load::wait_for_peers(&mut cluster.servers, &devices.all).await?;
        // Neighbors in the write schedule belong to different formations, so that a formation's writes are
        // spread evenly too and don't share commits more often than those of independent devices.
        devices.all = interleave(&devices.all, shape);
        Ok(Self { cluster, devices, arrivals })
    }

    /// Adds a formation to the first organization. Its devices dial the gateway, so there can be any number of them.
    ///
    /// # Errors
    /// A request is rejected, the gateway has no mesh address, or a device can't connect.
    pub(super) async fn add_dialing_formation(
        &mut self,
        number: usize,
        devices: usize,
    ) -> anyhow::Result<()> {
        let path = create_formation(&mut self.cluster, 0, number, &[]).await?;
        let credentials = pipeline::credentials(&mut self.cluster, &path).await?;
        let key =
            FormationKey::from_secret(credentials.mesh_name(), credentials.formation_secret())?;
        let view = self.read(&format!("{path}/credentials")).await?.unwrap_or_default();
        let (id, socket) = view["gateway_id"]
            .as_str()
            .zip(view["mesh_addresses"][0].as_str())
            .context("the formation has no mesh address")?;
        let gateway = PeerAddress { id: id.parse()?, sockets: vec![socket.parse()?] };
        let behavior = Behavior { style: SyncStyle::ResetsState, arrives_on_ack: false };
        for _ in 0..devices {
            let device = Device::new(behavior, self.arrivals.ledger.clone());
            self.devices.add_dialing(device, quic::bind().await?, gateway.clone(), key.clone());
        }
        load::wait_for_peers(&mut self.cluster.servers, &self.devices.all).await
    }

    /// Returns the value of a series in the leader's metrics.
    ///
    /// # Errors
    /// The request fails, or there is no such series.
    pub(super) async fn metric(&mut self, series: &str) -> anyhow::Result<f64> {
        let leader = self.cluster.leader().await?;
        let text = http::send(&self.cluster.hosts[leader], Request::get("/metrics")).await?.text();
        let value = text.lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok());
        value.with_context(|| format!("the leader has no metric {series}"))
    }

    /// Returns the details of the gaps that the gateway reports for the first formation.
    ///
    /// # Errors
    /// The request fails.
    pub(super) async fn gaps(&mut self) -> anyhow::Result<Vec<String>> {
        let response =
            self.read("/completeness").await?.context("GET /completeness returned 404")?;
        let gaps = response[0]["gaps"].as_array().into_iter().flatten();
        Ok(gaps.filter_map(|gap| gap["detail"].as_str().map(str::to_owned)).collect())
    }

    /// Updates a resource through the leader.
    ///
    /// # Errors
    /// The request fails or is rejected.
    pub(super) async fn update(
        &mut self,
        method: &str,
        path: &str,
        body: &Value,
    ) -> anyhow::Result<()> {
        let leader = self.cluster.leader().await?;
        let request = Request::json(method, path, body.to_string());
        let response = http::send(&self.cluster.hosts[leader], request).await?;
        ensure!(response.status == 200, "{method} {path} returned {response:?}");
        Ok(())
    }

    /// Reads a resource from the leader, and returns `None` if it doesn't exist.
    ///
    /// # Errors
    /// The request fails.
    pub(super) async fn read(&mut self, path: &str) -> anyhow::Result<Option<Value>> {
        let leader = self.cluster.leader().await?;
        let Response { status, body } =
            http::send(&self.cluster.hosts[leader], Request::get(path)).await?;
        if status == 404 {
            return Ok(None);
        }
        ensure!(status == 200, "GET {path} returned {status}");
        Ok(Some(serde_json::from_slice(&body)?))
    }
}

/// Reorders items that are grouped by formation: the first of each formation, then the second, and so on.
fn interleave<T: Clone>(grouped: &[T], shape: Shape) -> Vec<T> {
    let positions = (0..shape.formations).flat_map(|formation| 0..shape.devices_in(formation));
    let mut items: Vec<_> = positions.zip(grouped).collect();
    items.sort_by_key(|(position, _)| *position);
    items.into_iter().map(|(_, item)| item.clone()).collect()
}

/// Returns a sink that writes to files.
pub(super) fn file_sink() -> Value {
    json!({ "sink_type": { "File": { "name": "fleet" } }, "payload": "patches" })
}

/// Returns the ID of the organization with this number.
pub(super) fn organization_id(number: usize) -> String {
    format!("org-{number}")
}

/// Creates an organization with a sink.
///
/// # Errors
/// A request is rejected.
pub(super) async fn create_organization(
    cluster: &mut Cluster,
    number: usize,
    sink: &Value,
) -> anyhow::Result<()> {
    let id = organization_id(number);
    let quotas = json!({ "max_formations": QUOTA, "max_documents_per_formation": QUOTA, "max_peers_per_formation": QUOTA });
    let organization = json!({ "org_id": id, "display_name": id, "quotas": quotas });
    cluster.create("/orgs", &organization.to_string()).await?;
    cluster.create(&format!("/orgs/{id}/sinks"), &sink.to_string()).await
}

/// Creates a formation that dials `peers`, and returns its path.
///
/// # Errors
/// The request is rejected.
pub(super) async fn create_formation(
    cluster: &mut Cluster,
    organization: usize,
    number: usize,
    peers: &[String],
) -> anyhow::Result<String> {
    let path = format!("/orgs/{}/formations", organization_id(organization));
    let id = format!("field-{number}");
    cluster.create(&path, &json!({ "app_id": id, "static_peers": peers }).to_string()).await?;
    Ok(format!("{path}/{id}"))
}

/// Returns a node's resident memory in MiB.
///
/// # Errors
/// The node isn't running.
pub(super) fn resident_mib(cluster: &mut Cluster, node: usize) -> anyhow::Result<f64> {
    cluster.servers.check()?;
    cluster.servers.pid(node).and_then(machine::resident_mib).context("the node is not running")
}
