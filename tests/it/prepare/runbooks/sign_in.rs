//! Sign-in, after which the operator works without the admin token.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use reqwest::{Certificate, Client};

use super::Life;
use crate::support::browser::Browser;
use crate::support::cli::CommandOutput;
use crate::support::net::Network;
use crate::support::provider::CLIENT_SECRET;
use crate::support::root;

impl Life {
    pub(super) async fn add_sign_in(&self) {
        let page = fs::read_to_string(root().join("docs/operations/sign-in.md")).unwrap();
        let commands = page.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next());
        let commands = commands
            .expect("a code block")
            .replace("gateway.example.com", "gw-1.example.com:8080")
            .replace("https://sso.example.com/realms/main", &self.provider.url)
            .replace("--client-id peat-gateway", "--client-id gateway")
            .replace("gateway-admins", "admins");
        self.operator().run(&format!("echo {CLIENT_SECRET} > client-secret\n{commands}"));
        self.log_in("ann").await;
        assert_eq!(self.operator().try_run("grep -rFf acme/admin-token .config .local").code, 1);
    }

    /// Runs `login`, and completes it in a browser.
    pub(super) async fn log_in(&self, name: &str) {
        let mut command = self.operator().shell("peat-gateway login --no-browser");
        let mut login = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut instruction = String::new();
        BufReader::new(login.stderr.as_mut().unwrap()).read_line(&mut instruction).unwrap();
        let url = instruction.split_whitespace().last().expect("a URL");

        let cas = fs::read(self.operator().home().join("acme/api-ca.pem")).unwrap();
        let address = format!("{}:8080", Network::address(1)).parse().unwrap();
        let browser = Client::builder()
            .tls_certs_only(Certificate::from_pem_bundle(&cas).unwrap())
            .resolve("gw-1.example.com", address);
        let page = Browser::with(browser).visit(url, &[("login", name)]).await;
        assert_eq!(page.status, 200, "{instruction}: {page:?}");
        let output = CommandOutput::from(login.wait_with_output().unwrap());
        assert_eq!(output.code, 0, "{output:?}");
        assert_eq!(self.json("session show")["name"], format!("{name}@example.com"));
    }
}
