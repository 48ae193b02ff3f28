//! Runs the commands in a page of the manual verbatim.

use std::path::PathBuf;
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
    for line in page.lines() {
        match &mut open {
            Some(_) if line == "```" => blocks.extend(open.take()),
            Some(block) => {
                block.push_str(line);
                block.push('\n');
            }
            None if line.strip_prefix("```") == Some(language) => open = Some(String::new()),
            None => {}
        }
    }
    assert!(open.is_none(), "a code block is not closed");
    blocks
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
