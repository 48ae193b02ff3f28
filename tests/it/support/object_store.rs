//! A real S3-compatible server, read with a client that is separate from the gateway's.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use super::key_servers::program;
use super::{NOT_INSTALLED, ports, root, wait_for};

/// SeaweedFS with the bucket `lake`.
pub struct ObjectStore {
    pub url: String,
    process: Child,
    directory: tempfile::TempDir,
}

impl ObjectStore {
    pub async fn start() -> Option<Self> {
        program("conda weed", "object storage")?;
        let directory = tempfile::tempdir().expect("a temporary directory");
        let [port, second, others @ ..] = [(); 8].map(|()| ports::free().to_string());
        fs::write(directory.path().join("settings"), others.join(" ")).expect("the settings");
        let log = fs::File::create(directory.path().join("log")).expect("a log file");
        let mut command = Command::new(root().join(".ci/server"));
        let process =
            command.arg("s3").arg(directory.path()).args([&port, &second]).stderr(log).spawn();
        let store = Self {
            url: format!("http://127.0.0.1:{port}"),
            process: process.expect("it starts"),
            directory,
        };
        wait_for("the bucket", Duration::from_secs(120), || {
            std::future::ready(store.request("", &["-XPUT"]))
        })
        .await;
        Some(store)
    }

    pub fn request(&self, path: &str, options: &[&str]) -> Result<Vec<u8>, String> {
        let mut curl = Command::new("curl");
        curl.args([
            "-sSf",
            "--noproxy",
            "*",
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "-u",
            "peat:secret",
        ]);
        let output = curl
            .args(options)
            .arg(format!("{}/lake{path}", self.url))
            .output()
            .expect(NOT_INSTALLED);
        if output.status.success() {
            Ok(output.stdout)
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    }

    /// Copies the bucket to a directory, because DuckDB would download its S3 client from the internet.
    pub fn download(&self) -> PathBuf {
        let copy = self.directory.path().join("copy");
        let listing =
            String::from_utf8(self.request("?list-type=2", &[]).expect("a listing")).expect("XML");
        for (key, _) in listing.split("<Key>").skip(1).filter_map(|rest| rest.split_once("</Key>"))
        {
            let path = copy.join(key);
            fs::create_dir_all(path.parent().expect("a folder")).expect("it is created");
            let escaped = key.replace('%', "%25").replace('=', "%3D");
            fs::write(path, self.request(&format!("/{escaped}"), &[]).expect("an object"))
                .expect("it is written");
        }
        copy
    }
}

impl Drop for ObjectStore {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
    }
}
