//! Follows the guides for three nodes and for one box as written, on servers with the packaged files.

use std::io::ErrorKind;
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;

use super::site::{Machine, Site};
use crate::support::net::{Network, scenario};
use crate::support::runbook::blocks;
use crate::support::site::TIMEOUT;
use crate::support::wait_for;

const INSTALL_PACKAGE: &str = "sudo dnf install ./peat-gateway-*.rpm";
const INSTALL: &str = "sudo sh prepared/install";

fn three_nodes() -> [String; 7] {
    blocks("README.md").try_into().expect("seven sets of commands")
}

fn json(site: &Site, line: &str) -> Value {
    site.operator.run(&format!("peat-gateway {line} -o json")).json()
}

/// Returns whether a server's firewall drops connections. Without it, the port would accept or refuse them.
fn is_blocked(node: usize, port: u16) -> bool {
    let address = format!("{}:{port}", Network::address(node)).parse().expect("an address");
    let connection = TcpStream::connect_timeout(&address, Duration::from_millis(300));
    connection.is_err_and(|error| error.kind() == ErrorKind::TimedOut)
}

fn checksums(server: &Machine) -> String {
    server.run("sha256sum /etc/peat-gateway/*").stdout
}

#[test]
fn three_servers_end_with_a_verified_cluster_a_delivered_document_and_a_backup() {
    let name = "three_servers_end_with_a_verified_cluster_a_delivered_document_and_a_backup";
    scenario(&format!("{}::{name}", module_path!()), 3, |network| async move {
        let [prepare, start, verify, limits, device, read_sink, back_up] = three_nodes();
        let site = Site::boot(&network);
        let operator = &site.operator;
        operator.run(&prepare);
        assert!(is_blocked(1, 8080));
        site.servers[0].run(&start);
        site.servers[1].run(&start);
        let early = operator.try_run("peat-gateway cluster verify --voters 3 --wait 0").failed(1);
        assert!(early.contains("timed out"), "{early}");
        site.servers[2].run(&start);
        operator.run(&verify);
        assert!(!is_blocked(1, 8080) && is_blocked(1, 8081));

        operator.run(&limits);
        assert_eq!(json(&site, "org get acme")["quotas"]["max_peers_per_formation"], 500);
        assert!(operator.run(&device).stdout.contains("delivered"));
        assert!(site.leader().run(&read_sink).stdout.contains("notes:first"));
        operator
            .try_run("peat-gateway sink explain events notes:none --org acme --wait 0")
            .failed(1);
        operator.run(&back_up);
        // A node updates its problems periodically, so one from the bootstrap can still be listed.
        wait_for("an empty list of problems", TIMEOUT, || {
            let problems = json(&site, "problems");
            std::future::ready(if problems == Value::Array(Vec::new()) {
                Ok(())
            } else {
                Err(problems)
            })
        })
        .await;
        for server in &site.servers {
            server.run("ls /var/lib/peat-gateway/backups/*.snapshot; test ! -e /var/lib/peat-gateway/data/kek");
            let modes = server
                .run("cd /etc/peat-gateway; stat -c '%U:%G %a' kek *-token *.key recovery-key config.toml");
            assert_eq!(modes.stdout, "root:peat-gateway 640\n".repeat(7));
        }
        let anonymous = "HOME=/none peat-gateway org list --url https://gw-2.example.com:8080 \
                         --ca acme/api-ca.pem";
        assert!(operator.try_run(anonymous).failed(5).contains("unauthenticated"));

        // The context doesn't depend on the directory, and renewed certificates need no restart.
        let expiry =
            || json(&site, "cluster vitals").to_string().matches(&renewed_expiry(operator)).count();
        operator.run("peat-gateway prepare --from acme --dir renewed --valid-for 400d; rm -r acme");
        assert_eq!(expiry(), 0);
        let server = &site.servers[0];
        operator.run("scp -r renewed/nodes/gw-1.example.com gw-1.example.com:prepared");
        server.run(INSTALL);
        wait_for("the renewed certificates", TIMEOUT, || {
            std::future::ready(if expiry() > 0 { Ok(()) } else { Err("not loaded") })
        })
        .await;
        operator.run(&verify);

        // A client skips a node that it can't reach, but the verification must not.
        site.servers[2].run("nft delete element inet firewall tcp_ports '{ 8080 }'");
        let closed = operator.try_run("peat-gateway cluster verify --voters 3 --wait 0").failed(1);
        assert!(closed.contains("https://gw-3.example.com:8080"), "{closed}");
    });
}

/// Returns when the first node's renewed certificate expires, in Unix seconds.
fn renewed_expiry(operator: &Machine) -> String {
    let date =
        "openssl x509 -enddate -noout -in renewed/nodes/gw-1.example.com/peer.pem | cut -d= -f2";
    operator.run(&format!("date +%s --date \"$({date})\"")).stdout.trim().to_owned()
}

#[test]
fn one_box_grows_to_three_and_never_creates_a_second_cluster() {
    let name = "one_box_grows_to_three_and_never_creates_a_second_cluster";
    scenario(&format!("{}::{name}", module_path!()), 3, |network| async move {
        let [_, start, _, _, device, read_sink, _] = three_nodes();
        let [prepare, verify, check, _] =
            blocks("one-box.md").try_into().expect("four sets of commands");
        let [copy, install, restart, verify_grown, grow, ..] = &blocks("change-cluster.md")[..]
        else {
            panic!("too few sets of commands");
        };
        let site = Site::boot(&network);
        let operator = &site.operator;
        let first = &site.servers[0];
        operator.run(&prepare);
        first.run(&start);
        operator.run(&verify);
        operator.run(&check);
        first.run("ls /mnt/backups/*.snapshot");
        operator.run(&device);
        first.run(&read_sink);
        let cluster = json(&site, "cluster status")["cluster_id"].clone();
        let alone = operator.try_run("peat-gateway cluster verify --voters 3 --wait 0").failed(1);
        assert!(alone.contains("the number of voters is 1, not 3"), "{alone}");

        operator.run(grow);
        operator.run(copy);
        site.servers[1].run(&start);
        site.servers[2].run(&start);
        operator.run(verify_grown);
        first.run(install);
        first.run(restart);
        operator.run(verify_grown);
        assert_eq!(json(&site, "cluster status")["cluster_id"], cluster);
        let documents = "document list field --org acme --url https://gw-3.example.com:8080";
        assert!(json(&site, documents).to_string().contains("notes:first"));

        // With the others down and its backups gone, only its configuration keeps the box from creating a cluster.
        for server in &site.servers {
            server.run("sudo systemctl stop peat-gateway");
        }
        first.run("rm -r /var/lib/peat-gateway/data; find /mnt/backups -mindepth 1 -delete");
        first.run("sudo systemctl start peat-gateway");
        wait_for("the box to look for its cluster", TIMEOUT, || {
            let ready = operator.try_run("peat-gateway ready --url https://gw-1.example.com:8080");
            assert_ne!(ready.code, 0, "the box has created a cluster");
            let is_joining = ready.stderr.contains("gw-3.example.com:7400");
            std::future::ready(if is_joining { Ok(()) } else { Err(ready) })
        })
        .await;
    });
}

#[test]
fn the_installer_loses_neither_a_key_nor_a_change_on_the_node() {
    let name = "the_installer_loses_neither_a_key_nor_a_change_on_the_node";
    scenario(&format!("{}::{name}", module_path!()), 1, |network| async move {
        let site = Site::boot(&network);
        let server = &site.servers[0];
        let send = |directory: &str, options: &str| {
            server.run("rm -rf prepared");
            site.operator.run(&format!(
                "peat-gateway prepare --dir {directory} gw-1.example.com {options}
                 scp -r {directory}/nodes/gw-1.example.com gw-1.example.com:prepared"
            ));
        };
        let rejects = |options: &str, reason: &str| {
            let before = checksums(server);
            let error = server.try_run(&format!("{INSTALL} {options}")).failed(1);
            assert!(error.contains(reason), "{error}");
            assert_eq!(checksums(server), before);
        };
        send("other", "");
        assert!(server.try_run(INSTALL).failed(1).contains("package first"));

        // The shipped configuration creates a cluster with a generated key.
        server.run(INSTALL_PACKAGE);
        server.run("sudo systemctl start peat-gateway");
        server.run(
            "peat-gateway org create kept --retries 30 --token-file /etc/peat-gateway/admin-token",
        );
        server.run("sudo systemctl stop peat-gateway");
        rejects("--force", "data/kek is another cluster's key");

        server.run("cp /var/lib/peat-gateway/data/kek /etc/peat-gateway/admin-token $MACHINE/../operator/home");
        send("adopted", "--kek-file kek --admin-token-file admin-token --backup-dir /mnt/used");
        rejects("", "changed on this node: /etc/peat-gateway/config.toml.");
        server.run("mkdir /mnt/used; touch /mnt/used/file");
        rejects("--force", "can't write to /mnt/used");
        server.run(&format!("rm /mnt/used/file; umask 077; {INSTALL} --force; {INSTALL}"));
        server.run("sudo systemctl start peat-gateway; firewall-cmd --permanent --add-port=8080/tcp; firewall-cmd --reload");
        site.operator.run("peat-gateway org get kept --context adopted --retries 30");

        server.run("echo a-rotated-admin-token > /etc/peat-gateway/admin-token");
        send("renewed", "--from adopted");
        rejects("", "changed on this node: /etc/peat-gateway/admin-token.");
        server.run("rm prepared/peer.key");
        rejects("--force", "peer.key is missing");
        send("foreign", "");
        rejects("--force", "/etc/peat-gateway/kek is another cluster's key");

        // The key is rotated on the node, as in the guide. Only a directory with every key in use may replace its settings.
        let configure = |keys: &str| {
            server.run(&format!(
                "sed -i '/^kek_previous/d; s|^kek_file.*|{keys}|' /etc/peat-gateway/config.toml"
            ));
        };
        let old_key = server.run("cat /etc/peat-gateway/kek").stdout;
        server.run(
            "openssl rand -hex 32 | tee /etc/peat-gateway/kek-2 > $MACHINE/../operator/home/kek-2",
        );
        let new = r#"kek_file = "/etc/peat-gateway/kek-2""#;
        configure(&format!(r#"{new}\nkek_previous_file = "/etc/peat-gateway/kek""#));
        send("unaware", "--kek-file kek-2");
        rejects("--force", "/etc/peat-gateway/kek is another");
        configure(new);
        server.run("mv prepared unaware");
        send("rotated", "--from adopted --kek-file kek-2");
        server.run("mv prepared rotated");
        send("outdated", "--from adopted");
        rejects("--force", "/etc/peat-gateway/kek-2 is another");
        server.run("sh unaware/install --force; cmp /etc/peat-gateway/kek /etc/peat-gateway/kek-2");
        assert_eq!(server.run("cat /etc/peat-gateway/kek.retired-*").stdout, old_key);
        server.run("sh rotated/install; cmp /etc/peat-gateway/kek /etc/peat-gateway/kek-2");
        assert_eq!(server.run("cat /etc/peat-gateway/kek-previous").stdout, old_key);
        // Older backups need that key, so no later directory may lack it.
        let error = server.try_run("sh unaware/install --force").failed(1);
        assert!(error.contains("kek-previous is another"), "{error}");
    });
}

#[test]
fn the_packaged_service_moves_to_port_443_and_later_nodes_follow() {
    let name = "the_packaged_service_moves_to_port_443_and_later_nodes_follow";
    scenario(&format!("{}::{name}", module_path!()), 1, |network| async move {
        let site = Site::boot(&network);
        site.operator.run(
            "peat-gateway prepare --dir box gw-1.example.com
             peat-gateway prepare --from box --dir web --api-port 443
             peat-gateway prepare --from web --dir grown gw-2.example.com --no-context
             grep -F '[::]:443' grown/nodes/gw-2.example.com/config.toml
             scp -r web/nodes/gw-1.example.com gw-1.example.com:prepared",
        );
        site.servers[0].run(&format!(
            "{INSTALL_PACKAGE}; {INSTALL}; sudo systemctl start peat-gateway
             firewall-cmd --permanent --add-port=443/tcp; firewall-cmd --reload"
        ));
        site.operator.run("peat-gateway cluster verify --voters 1");
        site.operator.run("peat-gateway org list --url https://gw-1.example.com --context box");
    });
}

#[test]
fn a_backup_disk_that_is_not_mounted_is_never_taken_for_an_empty_one() {
    let name = "a_backup_disk_that_is_not_mounted_is_never_taken_for_an_empty_one";
    scenario(&format!("{}::{name}", module_path!()), 1, |network| async move {
        let site = Site::boot(&network);
        let operator = &site.operator;
        let server = &site.servers[0];
        let send = |options: &str| {
            server.run("rm -rf prepared");
            operator.run(&format!(
                "peat-gateway prepare --backup-dir /var/lib/disk/peat {options}; scp -r box/nodes/gw-1.example.com gw-1.example.com:prepared"
            ));
        };
        let mount = "mount --bind /mnt /var/lib/disk";
        let until = async |line: &str, text: &str| {
            wait_for(text, TIMEOUT, || {
                let output = operator.try_run(&format!("peat-gateway {line}"));
                let has_text = output.stdout.contains(text) || output.stderr.contains(text);
                std::future::ready(if has_text { Ok(()) } else { Err(output) })
            })
            .await;
        };
        send("--dir box gw-1.example.com");
        server.run(&format!("{INSTALL_PACKAGE}; mkdir /var/lib/disk"));
        server.run("firewall-cmd --permanent --add-port=8080/tcp; firewall-cmd --reload");
        assert!(server.try_run(INSTALL).failed(1).contains("Mount its disk"));
        server.run(&format!("{mount}; {INSTALL}; sudo systemctl start peat-gateway"));
        operator
            .run("peat-gateway org create acme --retries 30; peat-gateway cluster backups --now");

        // The mount point has a directory that the service could use.
        server.run("sudo systemctl stop peat-gateway; umount /var/lib/disk");
        server.run(
            "install -d -o peat-gateway /var/lib/disk/peat; sudo systemctl start peat-gateway",
        );
        until("problems -o json", "isn't mounted").await;
        until("cluster backups --now", "isn't mounted").await;
        server.run("test -z \"$(ls /var/lib/disk/peat)\"");

        // The node's disk is replaced, and the backup is restored before the service has run there.
        server.run("sudo systemctl stop peat-gateway; rm -r /var/lib/peat-gateway");
        server.run("sudo systemctl start peat-gateway");
        until("ready", "check that it is mounted").await;
        server.run(&format!(
            "sudo systemctl stop peat-gateway; rm -r /var/lib/peat-gateway; {mount}; {INSTALL}"
        ));
        let error = server.try_run("peat-gateway snapshot restore").failed(2);
        assert!(error.contains("as its owner"), "{error}");
        let as_service = "cd /; runuser -u peat-gateway -- peat-gateway snapshot";
        let error = server.try_run(&format!("{as_service} restore --data-dir /usr/data"));
        assert!(error.code != 0 && error.stderr.contains("/usr/data"), "{error:?}");
        server.run(&format!(
            "{as_service} inspect; {as_service} restore; sudo systemctl start peat-gateway"
        ));
        operator.run("peat-gateway org get acme --retries 30; peat-gateway cluster release --yes");

        server.run("sudo systemctl stop peat-gateway; umount /var/lib/disk");
        operator.run("mv box old");
        send("--from old --dir box --backup-on-same-disk");
        server.run(INSTALL);
    });
}
