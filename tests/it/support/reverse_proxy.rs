//! Real nginx and HAProxy, with the manual's configurations.

use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use reqwest::{Certificate, Client, ClientBuilder};

use super::{root, wait_for};

/// The proxies for which the manual has an example.
pub const PROXIES: [&str; 2] = ["nginx", "haproxy"];

/// A proxy that serves one node below `/peat`.
pub struct ReverseProxy {
    /// The gateway's URL at the proxy.
    pub url: String,
    directory: tempfile::TempDir,
    child: Child,
}

impl ReverseProxy {
    /// Returns the gateway's URL at a proxy on this port.
    pub fn url_at(port: u16) -> String {
        format!("https://localhost:{port}/peat")
    }

    /// Starts a proxy, and waits until it reaches the node.
    pub async fn start(kind: &str, port: u16, node_port: u16) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let mut command = Command::new(root().join("tests/servers/reverse-proxy"));
        command
            .arg(kind)
            .arg(directory.path())
            .args([port, node_port].map(|port| port.to_string()));
        let child = command.spawn().expect("the script starts");
        let proxy = Self { url: Self::url_at(port), directory, child };
        let timeout = Duration::from_secs(60);
        wait_for(&format!("{kind}, which tests/servers/install installs"), timeout, || async {
            std::net::TcpStream::connect(("127.0.0.1", port)).map_err(|error| error.to_string())?;
            let request =
                proxy.client().build().expect("a client").get(format!("{}/readyz", proxy.url));
            let response = request.send().await.and_then(reqwest::Response::error_for_status);
            response.map_err(|error| error.to_string())
        })
        .await;
        proxy
    }

    /// Returns the file with the proxy's certificate.
    pub fn ca(&self) -> PathBuf {
        self.directory.path().join("ca.pem")
    }

    /// Starts building a client that trusts the proxy.
    pub fn client(&self) -> ClientBuilder {
        let pem = std::fs::read(self.ca()).expect("the certificate");
        Client::builder().no_proxy().tls_certs_only([Certificate::from_pem(&pem).expect("PEM")])
    }
}

impl Drop for ReverseProxy {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}
