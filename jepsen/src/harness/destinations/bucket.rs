//! A real S3-compatible server, to which the nodes save their backups.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::process::Process;
use super::{START_PAUSE, START_TIMEOUT};
use crate::harness::network::Network;
use crate::harness::retry::until;

/// Names the program, if it isn't in the cache directory.
const PROGRAM_VARIABLE: &str = "PG_JEPSEN_WEED";
const USERS: &str = r#"{"identities": [{"name": "peat", "credentials": [{"accessKey": "peat", "secretKey": "secret"}], "actions": ["Admin"]}]}"#;

/// SeaweedFS with the bucket `backups`, in the sinks' network namespace. It is killed when this value is dropped.
pub(crate) struct Bucket(Process);

impl Bucket {
    pub(crate) fn start(network: &Network, logs: &Path) -> Result<Self> {
        let mut process = Process::prepare("bucket", network, logs)?;
        std::fs::write(process.directory.join("users.json"), USERS)?;
        let program = program()?.display().to_string();
        let address = process.address;
        let options = format!(
            "server -dir=. -ip={address} -master.telemetry=false -master.raftHashicorp -master.volumeSizeLimitMB=16 -volume.max=64 \
             -volume.minFreeSpace=1MiB -filer.localSocket=filer.sock -s3 -s3.config=users.json -s3.localSocket=s3.sock"
        );
        process.spawn(&Vec::from_iter([program.as_str()].into_iter().chain(options.split(' '))))?;
        let url = format!("http://{address}:8333/backups");
        let create = [
            "curl",
            "-sSf",
            "--noproxy",
            "*",
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "-u",
            "peat:secret",
            "-XPUT",
            &url,
        ];
        until(START_TIMEOUT, START_PAUSE, || process.run(&create))?;
        Ok(Self(process))
    }

    /// Returns the variables with which a node uses the bucket.
    pub(crate) fn variables(&self) -> Vec<(&'static str, String)> {
        vec![
            (
                "PEAT_BACKUP_DIR",
                format!("s3://backups/peat?endpoint=http://{}:8333", self.0.address),
            ),
            ("AWS_ACCESS_KEY_ID", "peat".to_owned()),
            ("AWS_SECRET_ACCESS_KEY", "secret".to_owned()),
            ("NO_PROXY", "*".to_owned()),
        ]
    }
}

fn program() -> Result<PathBuf> {
    let variable = |name: &str| std::env::var_os(name).map(PathBuf::from);
    let installed = || {
        let cache =
            variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")))?;
        let tools = std::fs::read_dir(cache.join("peat-gateway/tools")).ok()?.flatten();
        tools.map(|tool| tool.path().join("bin/weed")).filter(|program| program.exists()).max()
    };
    variable(PROGRAM_VARIABLE).or_else(installed).with_context(|| {
        format!("SeaweedFS is not installed: set {PROGRAM_VARIABLE} to the path that `tests/servers/conda weed` prints")
    })
}
