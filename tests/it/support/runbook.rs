//! Runs the commands in a page of the manual verbatim.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::api::Api;
use super::cli::{CommandOutput, finish, text};
use super::cluster::{ADMIN_TOKEN, KEK, command};
use super::{root, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a page's `sh` code blocks.
pub fn blocks(page: &str) -> Vec<String> {
    blocks_in(page, "sh")
}

/// Returns a page's code blocks in one language.
pub fn blocks_in(page: &str, language: &str) -> Vec<String> {
    let path = root().join("docs/operations").join(page);
    let page = std::fs::read_to_string(path).expect("the page");
    let mut blocks = Vec::new();
    let mut open: Option<String> = None;
    let mut expected_status = None;
    for line in page.lines() {
        match &mut open {
            Some(block) if line == "```" => {
                blocks.push(expecting(expected_status.take(), block));
                open = None;
            }
            Some(block) => {
                block.push_str(line);
                block.push('\n');
            }
            None if line.strip_prefix("```") == Some(language) => open = Some(String::new()),
            None => {
                let directive = line.strip_prefix("<!-- test block: exits ");
                expected_status = directive.and_then(|rest| rest.strip_suffix(" -->"));
            }
        }
    }
    assert!(open.is_none(), "a code block is not closed");
    blocks
}

/// Returns commands that succeed only if `block` exits with this status.
fn expecting(status: Option<&str>, block: &str) -> String {
    match status {
        Some(status) => format!("status=0\n({block}) || status=$?\ntest $status = {status}\n"),
        None => block.to_owned(),
    }
}

/// Runs a page's commands and its hidden scaffolding in one shell, in a separate network namespace. `directory`
/// contains the page's prerequisites.
pub fn run_page_in(page: &str, directory: &Path, environment: &[(&str, &str)]) {
    let _exclusive = super::exclusive();
    let mut extract = Command::new(root().join("tests/guides/script"));
    extract.arg(root().join("docs/operations").join(page));
    let script = finish(extract);
    assert_eq!(script.code, 0, "{script:?}");
    let script = format!("ip link set lo up\n{}", script.stdout);
    std::fs::write(directory.join("page.sh"), script).expect("the script");
    let binary = Path::new(env!("CARGO_BIN_EXE_peat-gateway"));
    let search = std::env::var("PATH").unwrap_or_default();
    let search = format!("{}:{search}", binary.parent().expect("a directory").display());
    let mut shell = Command::new("timeout");
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("PEAT_")) {
        shell.env_remove(name);
    }
    let ended = shell
        .args(["180", "unshare", "--net", "--mount", "--map-root-user", "bash", "page.sh"])
        .current_dir(directory)
        .env("PATH", search)
        .envs([("XDG_CONFIG_HOME", directory), ("XDG_STATE_HOME", directory)])
        .envs(environment.iter().copied())
        .output()
        .expect("timeout and unshare are installed");
    let logs = || -> String {
        let files = std::fs::read_dir(directory).expect("readable").flatten();
        let logs = files.filter(|file| file.path().extension().is_some_and(|end| end == "log"));
        logs.map(|file| {
            let text = std::fs::read_to_string(file.path()).unwrap_or_default();
            let lines: Vec<_> = text.lines().rev().take(15).collect();
            let last: Vec<_> = lines.into_iter().rev().collect();
            format!("--- {} ---\n{}\n", file.path().display(), last.join("\n"))
        })
        .collect()
    };
    assert!(
        ended.status.success(),
        "{page} exited with {}:\n{}\n{}\n{}",
        ended.status,
        String::from_utf8_lossy(&ended.stdout),
        String::from_utf8_lossy(&ended.stderr),
        logs()
    );
}

/// An operator's shell: a working directory, the binary on `PATH`, and the cluster's URL, token and key.
pub struct OperatorShell {
    pub folder: PathBuf,
    pub url: String,
    pub bind: String,
    /// Further environment variables.
    pub variables: Vec<(&'static str, String)>,
}

impl OperatorShell {
    pub fn shell(&self, commands: &str) -> Command {
        let binary = PathBuf::from(env!("CARGO_BIN_EXE_peat-gateway"));
        let path = std::env::var("PATH").unwrap_or_default();
        // The shell gets the same clean environment as every other command in these tests.
        let clean = command();
        let mut shell = Command::new("sh");
        for (name, _) in clean.get_envs() {
            shell.env_remove(name);
        }
        shell
            .args(["-euc", commands])
            .current_dir(&self.folder)
            .env("PATH", format!("{}:{path}", text(binary.parent().expect("its folder"))))
            .envs([("XDG_CONFIG_HOME", &self.folder), ("XDG_STATE_HOME", &self.folder)])
            .env("PEAT_URL", &self.url)
            .env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN)
            .env("PEAT_KEK", KEK)
            .env("PEAT_GATEWAY_BIND", &self.bind)
            .env("PEAT_MESH_BIND", "127.0.0.1:0")
            .envs(self.variables.clone());
        shell
    }

    pub fn run(&self, commands: &str) -> CommandOutput {
        let ended = finish(self.shell(commands));
        assert_eq!(ended.code, 0, "{commands}\n{ended:?}");
        ended
    }

    /// Runs all code blocks of a page. A block that starts a node keeps running while the later blocks
    /// execute.
    pub async fn run_page(&self, page: &str) -> Vec<Running> {
        let mut running = Vec::new();
        for block in blocks(page) {
            if !block.contains("peat-gateway serve") {
                self.run(&block);
                continue;
            }
            running.push(self.serve(&block).await);
        }
        running
    }

    /// Runs a command that starts a node, and waits until the node is ready.
    pub async fn serve(&self, command: &str) -> Running {
        // Use `exec` so that the process killed later is the node, not its parent shell.
        let mut node = self.shell(&format!("exec {command}"));
        node.stdout(Stdio::null());
        let running = Running(node.spawn().expect("the node starts"));
        let api = Api::new(vec![self.url.clone()]);
        wait_for("the operator's node", TIMEOUT, || async {
            let response = api.get("/readyz").await?;
            if response.status == 200 { Ok(()) } else { Err(response.body) }
        })
        .await;
        running
    }
}

/// A node started by a page. Killed on drop.
pub struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}
