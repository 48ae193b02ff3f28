//! Key provider servers, started for one test: a real Vault Transit engine, and an AWS KMS emulator that
//! performs real encryption.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use reqwest::Method;
use rustix::process::{Pid, Signal};
use serde_json::{Value, json};

use super::certificates::{self, TestCa};
use super::{not_run, ports, root, wait_for};

/// The exit code of an installer whose program is unavailable on this machine.
const EXIT_UNAVAILABLE: i32 = 3;
/// Timeout for a server to start responding.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The root token of a test's Vault.
pub const VAULT_ROOT: &str = "canary-vault-root";

/// Runs an installer in `tests/servers` to get a program's path. Prints `NOT RUN` if the program is unavailable.
pub fn program(script: &str, what: &str) -> Option<PathBuf> {
    let mut words = script.split(' ');
    let script_path = root().join("tests/servers").join(words.next().expect("a script"));
    let output = Command::new(script_path).args(words).output().expect("the script can be run");
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    match output.status.code() {
        Some(0) => {
            let path = String::from_utf8(output.stdout).expect("a path");
            Some(PathBuf::from(path.lines().last().expect("a path").trim()))
        }
        Some(EXIT_UNAVAILABLE) => {
            not_run(what, stderr.trim());
            None
        }
        _ => panic!("tests/servers/{script} failed: {}\n{stderr}", output.status),
    }
}

/// A process that is killed on drop.
struct Process(Child);

impl Process {
    fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.0.id() as i32).expect("a process id");
        rustix::process::kill_process(pid, signal).expect("the process can be signaled");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// An unsealed in-memory Vault server with the Transit engine.
pub struct Vault {
    /// The URL of the listener without TLS, `http://127.0.0.1:port`.
    pub url: String,
    /// The URL of the listener with TLS, `https://127.0.0.1:port`.
    pub tls_url: String,
    /// The private CA that signed the server's certificate.
    pub authority: TestCa,
    process: Process,
    /// The server's temporary home directory.
    pub home: tempfile::TempDir,
}

impl Vault {
    /// Starts the server. If it is unavailable on this machine, reports NOT RUN and returns `None`.
    pub async fn start(what: &str) -> Option<Self> {
        let binary = program("vault", what)?;
        let home = tempfile::tempdir().expect("a temporary directory");
        let address = format!("127.0.0.1:{}", ports::free());
        let tls_address = format!("127.0.0.1:{}", ports::free());
        let authority = TestCa::new("Vault's own");
        authority.sign(2100).write(home.path());
        let file = |name: &str| home.path().join(name);
        let listener = json!({
            "address": tls_address,
            "tls_cert_file": file(certificates::CERT),
            "tls_key_file": file(certificates::KEY),
        });
        // With clustering, Vault also binds the port after each listener's, which another test may have claimed.
        let config = json!({ "listener": [{ "tcp": listener }], "disable_clustering": true });
        certificates::write(home.path(), "vault.json", &config.to_string());
        let child = Command::new(binary)
            .args(["server", "-dev", "-dev-no-store-token", "-config"])
            .arg(file("vault.json"))
            .arg(format!("-dev-root-token-id={VAULT_ROOT}"))
            .arg(format!("-dev-listen-address={address}"))
            .env("HOME", home.path())
            .env("GODEBUG", "x509negativeserial=1")
            .env("VAULT_LOG_LEVEL", "error")
            .stdout(Stdio::null())
            .spawn()
            .expect("vault starts");
        let url = format!("http://{address}");
        let tls_url = format!("https://{tls_address}");
        let vault = Self { url, tls_url, authority, process: Process(child), home };
        wait_for("vault", START_TIMEOUT, || vault.try_call(Method::GET, "sys/health", Value::Null))
            .await;
        vault.call(Method::POST, "sys/mounts/transit", json!({ "type": "transit" })).await;
        Some(vault)
    }

    /// Creates a derived key.
    pub async fn make_key(&self, name: &str) {
        let path = format!("transit/keys/{name}");
        self.call(Method::POST, &path, json!({ "derived": true })).await;
    }

    /// Creates an AppRole that may use the keys, and returns its role ID and a secret ID.
    pub async fn make_role(&self, token_ttl: &str) -> (String, String) {
        self.make_policy().await;
        self.try_call(Method::POST, "sys/auth/approle", json!({ "type": "approle" })).await.ok();
        let role = "auth/approle/role/gateway";
        let settings = json!({ "token_policies": "gateway", "token_ttl": token_ttl });
        self.call(Method::POST, role, settings).await;
        let id = self.call(Method::GET, &format!("{role}/role-id"), Value::Null).await;
        let secret = self.call(Method::POST, &format!("{role}/secret-id"), json!({})).await;
        let text = |value: &Value| value.as_str().expect("an id").to_owned();
        (text(&id["data"]["role_id"]), text(&secret["data"]["secret_id"]))
    }

    /// Creates the policy `gateway`, which grants the capabilities that a gateway needs.
    async fn make_policy(&self) {
        let policy = r#"path "transit/encrypt/*" { capabilities = ["update"] }
            path "transit/decrypt/*" { capabilities = ["update"] }
            path "transit/keys/+/rotate" { capabilities = ["update"] }"#;
        self.call(Method::PUT, "sys/policies/acl/gateway", json!({ "policy": policy })).await;
    }

    /// Lets the service account `gateway` in namespace `peat` log in with the role `gateway`. Tokens are reviewed
    /// by the Kubernetes API at `kubernetes`.
    pub async fn trust_kubernetes(&self, kubernetes: &str) {
        self.make_policy().await;
        self.call(Method::POST, "sys/auth/kubernetes", json!({ "type": "kubernetes" })).await;
        let config = json!({
            "kubernetes_host": kubernetes,
            "kubernetes_ca_cert": self.authority.pem,
            "disable_local_ca_jwt": true,
        });
        self.call(Method::POST, "auth/kubernetes/config", config).await;
        let role = json!({
            "bound_service_account_names": "gateway",
            "bound_service_account_namespaces": "peat",
            "token_policies": "gateway",
        });
        self.call(Method::POST, "auth/kubernetes/role/gateway", role).await;
    }

    /// Sends a request that must succeed.
    pub async fn call(&self, method: Method, path: &str, body: Value) -> Value {
        self.try_call(method, path, body).await.expect("the Vault request succeeds")
    }

    /// Sends a request with the root token.
    pub async fn try_call(&self, method: Method, path: &str, body: Value) -> Result<Value, String> {
        let client = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(5));
        let client = client.build().expect("a client");
        let mut request = client.request(method, format!("{}/v1/{path}", self.url));
        request = request.header("x-vault-token", VAULT_ROOT);
        if !body.is_null() {
            request = request.json(&body);
        }
        let response = request.send().await.map_err(|error| error.to_string())?;
        let status = response.status();
        let text = response.text().await.map_err(|error| error.to_string())?;
        if !status.is_success() {
            return Err(format!("{status} {text}"));
        }
        Ok(serde_json::from_str(&text).unwrap_or(Value::Null))
    }

    /// Freezes the server, so that connections are accepted but get no response.
    pub fn freeze(&self) {
        super::freeze(Pid::from_child(&self.process.0));
    }

    /// Resumes a frozen server.
    pub fn thaw(&self) {
        self.process.signal(Signal::CONT);
    }
}

/// An emulator of AWS KMS.
pub struct Kms {
    /// The emulator's endpoint, `http://127.0.0.1:port`.
    pub url: String,
    _process: Process,
}

impl Kms {
    /// The region of its keys.
    pub const REGION: &str = "eu-central-1";

    /// Starts the server. If it is unavailable on this machine, reports NOT RUN and returns `None`.
    pub async fn start(what: &str) -> Option<Self> {
        let server = program("moto", what)?;
        let port = ports::free().to_string();
        let child = Command::new(server)
            .args(["-H", "127.0.0.1", "-p", &port])
            .stdout(Stdio::null())
            .spawn()
            .expect("moto_server starts");
        let kms = Self { url: format!("http://127.0.0.1:{port}"), _process: Process(child) };
        wait_for("moto_server", START_TIMEOUT, || kms.call("ListKeys", json!({}))).await;
        Some(kms)
    }

    /// Creates a key and returns its ARN.
    pub async fn make_key(&self) -> String {
        let created = self.call("CreateKey", json!({})).await.expect("a key is created");
        created["KeyMetadata"]["Arn"].as_str().expect("it has an ARN").to_owned()
    }

    /// Calls a KMS operation.
    pub async fn call(&self, operation: &str, body: Value) -> Result<Value, String> {
        // The emulator reads service and region from the credential's scope and checks no signature.
        let scope = format!("test/20260101/{}/kms/aws4_request", Self::REGION);
        let client = reqwest::Client::builder().no_proxy().build().expect("a client");
        let request = client
            .post(&self.url)
            .header("x-amz-target", format!("TrentService.{operation}"))
            .header("content-type", "application/x-amz-json-1.1")
            .header(
                "authorization",
                format!("AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=host, Signature=0"),
            )
            .body(body.to_string());
        let response = request.send().await.map_err(|error| error.to_string())?;
        let status = response.status();
        let text = response.text().await.map_err(|error| error.to_string())?;
        if !status.is_success() {
            return Err(format!("{status} {text}"));
        }
        serde_json::from_str(&text).map_err(|error| error.to_string())
    }

    /// Returns the environment variables that point AWS tools at the emulator.
    pub fn variables(&self) -> [(&'static str, String); 4] {
        [
            ("AWS_ENDPOINT_URL", self.url.clone()),
            ("AWS_ACCESS_KEY_ID", "test".to_owned()),
            ("AWS_SECRET_ACCESS_KEY", "test".to_owned()),
            ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
        ]
    }
}
