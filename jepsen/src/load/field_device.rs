//! Devices in an organization of their own, which write what a workload tells them to.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::json;

use crate::harness::cluster::Cluster;
use crate::harness::{isolation, network};

/// Timeout for creating the formation.
const TIMEOUT: Duration = Duration::from_secs(120);

/// How a device is known to the others.
#[derive(Clone, Copy)]
pub(super) struct Address<'a> {
    pub(super) name: &'a str,
    pub(super) port: u16,
}

/// A device's process, which is killed when this value is dropped.
pub(super) struct Device(pub(super) Child);

impl Drop for Device {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// A formation, and what it takes to start its devices.
pub(super) struct Site {
    /// The command that runs the gateway's binary in the mesh's namespace.
    command: Vec<std::ffi::OsString>,
    host: std::net::IpAddr,
    credentials: PathBuf,
    logs: PathBuf,
}

impl Site {
    /// Creates an organization with a formation, whose leader dials the devices in `dialed`.
    pub(super) fn create(
        cluster: &Cluster,
        org: &str,
        app: &str,
        dialed: &[Address<'_>],
        binary: &Path,
        logs: &Path,
    ) -> Result<Self> {
        let mesh = cluster.network.mesh();
        let site = Self {
            command: cluster
                .network
                .enter(mesh)
                .into_iter()
                .map(Into::into)
                .chain([binary.into()])
                .collect(),
            host: network::address(mesh),
            credentials: Path::new(isolation::MOUNT_ROOT).join(format!("{org}-credentials")),
            logs: logs.to_owned(),
        };
        let formations = format!("/orgs/{org}/formations");
        let peers = dialed.iter().map(|one| site.peer(*one));
        let formation = json!({ "app_id": app, "static_peers": peers.collect::<Vec<_>>() });
        cluster.request(
            "POST",
            "/orgs",
            Some(&json!({ "org_id": org, "display_name": org })),
            TIMEOUT,
        )?;
        cluster.request("POST", &formations, Some(&formation), TIMEOUT)?;
        let exported = cluster
            .request("GET", &format!("{formations}/{app}/credentials"), None, TIMEOUT)?
            .json();
        std::fs::write(
            &site.credentials,
            exported["credentials"].as_str().context("credentials")?,
        )?;
        Ok(site)
    }

    /// Returns how others address a device.
    pub(super) fn peer(&self, Address { name, port }: Address<'_>) -> String {
        format!("{name}@{}:{port}", self.host)
    }

    /// Returns the file to which a device prints its counters every second.
    pub(super) fn log(&self, name: &str) -> PathBuf {
        self.logs.join(format!("{name}.log"))
    }

    /// Starts a device.
    pub(super) fn start(
        &self,
        Address { name, port }: Address<'_>,
        options: &[&str],
    ) -> Result<Device> {
        let log = std::fs::File::options().create(true).append(true).open(self.log(name))?;
        let child = Command::new(&self.command[0])
            .args(&self.command[1..])
            .args([
                "mesh-node",
                "--name",
                name,
                "--bind",
                &format!("{}:{port}", self.host),
                "--stdin",
            ])
            .args(options)
            .arg("--credentials")
            .arg(&self.credentials)
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn();
        child.map(Device).context("start a mesh node")
    }
}
