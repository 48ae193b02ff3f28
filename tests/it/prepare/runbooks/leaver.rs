//! An administrator leaves with a copy of the prepared directory.

use std::process::Stdio;

use super::{Life, page};
use crate::support::cli::CommandOutput;

/// A program that uses the API all the time, with its own copy of the CAs. It prints each failure.
const CLIENT: &str = "
    export HOME=/none PEAT_URL=https://gw-1.example.com:8080,https://gw-2.example.com:8080,https://gw-3.example.com:8080
    until test -e stop; do
        peat-gateway org get acme --ca client-ca.pem --token-file client-token > /dev/null || echo failed
        sleep 0.2
    done";
/// Gives that program the current files, each in one step.
const UPDATE_CLIENT: &str = "
    cp acme/api-ca.pem next; mv next client-ca.pem
    head -1 acme/admin-token > next; mv next client-token";

impl Life {
    pub(super) async fn lose_an_administrator(&mut self) {
        let operator = self.operator();
        let [trust, switch, retire, finish] = page("replace-secrets.md");
        operator.run("cp -r acme former; peat-gateway role grant platform-admin bob@example.com --provider sso");
        let offboarded = operator.run("peat-gateway offboard bob@example.com --provider sso");
        assert!(offboarded.stderr.contains("--replace-secrets"), "{offboarded:?}");
        let starts = self.count_starts();
        operator.run(UPDATE_CLIENT);
        let mut client = operator.shell(CLIENT);
        let client = client.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();

        operator.run(&trust);
        self.assert_waits(&switch, "hasn't loaded this step");
        self.install_change();
        let unconfirmed = operator.try_run(&trust).failed(4);
        assert!(unconfirmed.contains("--clients-trust-new-ca"), "{unconfirmed}");
        operator.run(UPDATE_CLIENT);
        // Whatever the nodes save from here on has new secrets.
        operator.run("peat-gateway cluster backups --now");

        operator.run(&switch);
        self.assert_waits(&retire, "hasn't loaded this step");
        self.install_change();
        operator.run(UPDATE_CLIENT);

        operator.run(&retire);
        self.install_change();
        self.assert_waits(&finish, "this step");
        self.restart_all();
        self.interrupt(&finish).await;
        let report = operator.run(&finish).stdout;
        for remaining in [
            "formation rotate field --org acme",
            "older backups",
            "audit key",
            "outside credentials",
        ] {
            assert!(report.contains(remaining), "{report}");
        }

        operator.run("touch stop");
        let client = CommandOutput::from(client.wait_with_output().unwrap());
        assert_eq!((client.code, client.stdout.as_str()), (0, ""), "{client:?}");
        assert_eq!(self.count_starts(), starts + 3);
        self.assert_the_old_secrets_are_useless();
        operator.run(&format!("cp acme/recovery-file {}; rm -r former", self.site.courier()));
        self.rehearse();
        assert_eq!(
            operator
                .run("ls -A | grep -c 'acme\\|unfinished'; ls acme | grep -c replacement || true")
                .stdout,
            "1\n0\n"
        );
    }

    fn count_starts(&self) -> usize {
        let logs =
            self.site.servers.iter().map(|server| server.run("cat $MACHINE/service.log").stdout);
        logs.map(|log| log.matches("node started").count()).sum()
    }

    /// Checks that a step isn't taken before the nodes are ready for it.
    fn assert_waits(&self, step: &str, reason: &str) {
        let checksums = || self.operator().run("find acme -type f | sort | xargs sha256sum").stdout;
        let before = checksums();
        let output = self.operator().try_run(&format!("{} --wait 0", step.trim()));
        assert!(output.code == 1 && output.stderr.contains(reason), "{output:?}");
        assert!(output.stdout.contains("prepared/install"), "{output:?}");
        assert_eq!(checksums(), before);
    }

    /// Kills the last step while it rotates the key.
    async fn interrupt(&self, finish: &str) {
        let mut command = self.operator().shell(&format!("echo $$ > finish.pid; exec {finish}"));
        let mut process = command.stderr(Stdio::null()).spawn().unwrap();
        self.until("keys status", |keys| keys["sealing"] == keys["configured"]).await;
        self.operator().run("kill -9 $(cat finish.pid)");
        assert!(!process.wait().unwrap().success());
    }

    fn assert_the_old_secrets_are_useless(&self) {
        let operator = self.operator();
        operator.run(
            "for name in kek admin-token cluster-token api-ca.key peer-ca.key recovery-key; do
                 if cmp -s acme/$name former/$name; then exit 1; fi
             done",
        );
        for server in &self.site.servers {
            let host = &server.name;
            let get = |token: &str, ca: &str| {
                operator.try_run(&format!(
                    "peat-gateway org list --url https://{host}:8080 --token-file {token}/admin-token --ca {ca}/api-ca.pem"
                ))
            };
            assert_eq!(get("acme", "acme").code, 0);
            assert!(get("former", "acme").failed(5).contains("unauthenticated"));
            assert!(get("acme", "former").failed(6).contains("certificate"));
            // In TLS 1.3, the handshake ends before the server has checked the client, so this waits for a response.
            let connect = |directory: &str| {
                let peer = format!("{directory}/nodes/gw-1.example.com/peer");
                let curl = "curl --silent --http2 --cacert acme/peer-ca.pem";
                operator
                    .try_run(&format!(
                        "{curl} --cert {peer}.pem --key {peer}.key https://{host}:7400"
                    ))
                    .code
            };
            assert_eq!(connect("acme"), 0);
            assert_ne!(connect("former"), 0);
        }

        let courier = self.site.courier();
        let server = &self.site.servers[0];
        let newest = format!(
            "peat-gateway snapshot inspect /mnt/backups --recovery-file {courier}/recovery-file"
        );
        assert!(server.try_run(&newest).failed(4).contains("doesn't open this backup"));
        server.run(&format!("cp -r /mnt/backups/.configuration {courier}"));
        operator.run(&format!(
            "peat-gateway prepare --from {courier} --recovery-file former/recovery-file --dir leaked --no-context
             if cat acme/kek acme/*-token | grep -rFf - leaked; then exit 1; fi
             rm -r leaked {courier}/.configuration"
        ));
        // The new file still opens the first backup, two keys ago.
        server.run(
            "peat-gateway snapshot inspect $(ls /mnt/backups/*.snapshot | head -1) \
                 --recovery-file $MACHINE/../operator/home/acme/recovery-file",
        );
    }
}
