//! The recovery file with a bucket, Vault, and a cluster that was prepared without one.

use super::site::{Machine, Site};
use crate::support::key_servers::{VAULT_ROOT, Vault};
use crate::support::net::{Network, scenario};
use crate::support::object_store::ObjectStore;
use crate::support::{not_run, previous};

/// What the launcher of a machine runs.
const BINARY: &str = "/usr/lib/site/peat-gateway";
const PACKAGE: &str = "sudo dnf install ./peat-gateway-*.rpm
    firewall-cmd --permanent --add-port=8080/tcp; firewall-cmd --reload";
/// Makes the directory what the last release wrote.
const AS_RELEASED: &str = "cd acme; rm -f recovery-* nodes/*/recovery-key nodes/*/cluster.toml
    sed -i /recovery_key/d nodes/*/config.toml";
const INSTALL: &str = "sudo sh prepared/install; rm -r prepared";

fn share(network: &Network, url: &str) {
    network.share_port(url.trim_end_matches('/').rsplit(':').next().unwrap().parse().unwrap());
}

fn send(site: &Site) {
    site.operator.run("scp -r acme/nodes/gw-1.example.com gw-1.example.com:prepared");
}

fn checksums(server: &Machine) -> String {
    server.run("sha256sum /etc/peat-gateway/*; ls -A . /var/lib/peat-gateway").stdout
}

#[test]
fn an_existing_cluster_gets_a_file_that_restores_it_from_a_bucket_under_a_new_name() {
    let name = "an_existing_cluster_gets_a_file_that_restores_it_from_a_bucket_under_a_new_name";
    scenario(&format!("{}::{name}", module_path!()), 2, |network| async move {
        let Some(store) = ObjectStore::start().await else { return };
        share(&network, &store.url);
        let site = Site::boot(&network);
        let operator = &site.operator;
        let [old, new] = &site.servers[..] else { unreachable!() };
        let courier = site.courier();
        let bucket = format!("'s3://lake/peat?endpoint={}'", store.url);
        let aws = format!("--aws-credentials {courier}/aws");
        operator.run(&format!(
            "printf '[default]\\naws_access_key_id = peat\\naws_secret_access_key = secret\\n' > {courier}/aws
             peat-gateway prepare --dir acme gw-1.example.com --backup-dir {bucket} {aws}
             mv acme/recovery-file {courier}/foreign"
        ));
        operator.run(AS_RELEASED);
        send(&site);
        old.run(&format!(
            "cp -r prepared outdated; {PACKAGE}; {INSTALL}; sudo systemctl start peat-gateway"
        ));
        operator.run("peat-gateway org create acme --retries 30; peat-gateway formation create field --org acme");
        assert!(operator.run("peat-gateway prepare --from acme").stdout.contains("Keep a copy"));
        send(&site);
        old.run(&format!("{INSTALL}; sudo systemctl restart peat-gateway"));
        assert!(
            old.try_run("sh outdated/install")
                .failed(1)
                .contains("older than the cluster's recovery file")
        );
        // A Windows editor has saved the operator's copy.
        operator
            .run(&format!("sed 's/$/\\r/' acme/recovery-file | iconv -t UTF-16 > {courier}/file"));

        // The key is rotated by hand, so that neither the directory nor the file has ever seen it.
        old.run(
            r#"cd /etc/peat-gateway; openssl rand -hex 32 > kek-2
               sed -i 's|^kek_file.*|kek_file = "/etc/peat-gateway/kek-2"\nkek_previous_file = "/etc/peat-gateway/kek"|' config.toml
               sudo systemctl restart peat-gateway"#,
        );
        operator.run("peat-gateway cluster verify --voters 1; peat-gateway keys rotate; peat-gateway cluster backups --now");
        let credentials = "peat-gateway formation credentials field --org acme";
        let secret = operator.run(credentials).stdout;
        operator.run(&format!(
            "peat-gateway snapshot inspect {bucket} {aws} --recovery-file {courier}/file"
        ));
        old.run("cd /; runuser -u peat-gateway -- peat-gateway snapshot inspect");

        let restore = |file: &str| {
            format!("peat-gateway snapshot restore {bucket} {aws} --recovery-file {courier}/{file}")
        };
        let rejects = |server: &Machine, command: &str, code: i32, reason: &str| {
            let before = checksums(server);
            let error = server.try_run(command).failed(code);
            assert!(error.contains(reason), "{command}: {error}");
            assert_eq!(checksums(server), before);
        };
        rejects(old, &restore("file"), 4, "has a node's data");
        old.run("sudo systemctl stop peat-gateway");
        operator.run("rm -r acme .config");
        new.run(PACKAGE);
        rejects(new, &restore("foreign"), 4, "belongs to another cluster");
        rejects(new, &restore("aws"), 4, "isn't a complete recovery file");
        rejects(new, &format!("runuser -u peat-gateway -- {}", restore("file")), 2, "sudo");

        let id = operator
            .run(&format!("iconv -f UTF-16 {courier}/file | sed -n 's/^id = .//p' | cut -c-16"));
        let planted = format!("/peat/.configuration/{}-planted", id.stdout.trim());
        store.request(&planted, &["-XPUT"]).expect("an object");
        let output = new.run(&format!("{} --host GW-2.example.com", restore("file")));
        assert!(output.stderr.contains("-planted, which is corrupt"), "{output:?}");
        assert!(output.stdout.contains("has replayed the recovery log"), "{output:?}");
        assert_eq!(
            new.run("ls /etc/peat-gateway | grep -c 'ca.key\\|recovery-file' || true").stdout,
            "0\n"
        );
        let steps = output.stdout.lines().filter(|line| line.starts_with("  "));
        operator.run(&Vec::from_iter(steps).join("\n"));
        operator.run("peat-gateway cluster verify --voters 1; peat-gateway cluster backups --now");
        assert_eq!(operator.run(credentials).stdout, secret);

        // After a second loss, the operator chooses between the two clusters, and repeats the command.
        let backups = operator.run("peat-gateway cluster backups -o json").json();
        let newest = backups[0]["backups"]["snapshots"][0]["name"].as_str().unwrap();
        new.run("sudo systemctl stop peat-gateway; rm -r /var/lib/peat-gateway/data");
        assert!(new.try_run(&restore("file")).failed(1).contains(newest));
        new.run(&restore("file").replace("/peat?", &format!("/peat/{newest}?")));
        assert_eq!(operator.run(credentials).stdout, secret);
    });
}

#[test]
fn a_box_with_vault_replaces_its_secrets_and_its_file_is_no_way_around_vault() {
    let name = "a_box_with_vault_replaces_its_secrets_and_its_file_is_no_way_around_vault";
    scenario(&format!("{}::{name}", module_path!()), 1, |network| async move {
        let Some(vault) = Vault::start(name).await else { return };
        vault.make_key("peat-gateway").await;
        share(&network, &vault.url);
        let mut site = Site::boot(&network);
        let courier = site.courier();
        site.operator.run(&format!(
            r#"openssl req -x509 -newkey rsa:2048 -nodes -days 900 -subj /CN=site -keyout ca.key -out ca.pem
               peat-gateway prepare --dir acme gw-1.example.com --ca ca.pem --ca-key ca.key
               sed -i 's|^kek_file.*|vault_addr = "{}"\nvault_token = "{VAULT_ROOT}"|' acme/nodes/*/config.toml
               {AS_RELEASED}"#,
            vault.url
        ));
        send(&site);
        site.servers[0].run(&format!("{PACKAGE}; {INSTALL}; sudo systemctl start peat-gateway"));
        site.operator
            .run("peat-gateway org create acme --retries 30; peat-gateway cluster backups --now");

        // Neither the key nor the API's CA is the gateway's to replace, so no step waits for them.
        let replace = "peat-gateway prepare --from acme --replace-secrets";
        for then in ["true", "true", "sudo systemctl restart peat-gateway"] {
            site.operator.run(replace);
            send(&site);
            site.servers[0].run(&format!("{INSTALL}; {then}"));
        }
        let report = site.operator.run(replace).stdout;
        assert!(
            report.contains("access to Vault or KMS") && report.contains("your own CA"),
            "{report}"
        );
        site.operator.run(&format!("cp acme/recovery-file {courier}"));
        site.servers[0].run(&format!(
            "sudo systemctl stop peat-gateway; cp -r /var/lib/peat-gateway/backups {courier}"
        ));
        site.replace(&network, 1);

        let server = &site.servers[0];
        server.run(&format!("{PACKAGE}; cp -r {courier}/backups /var/lib/peat-gateway"));
        let [inspect, restore] = ["inspect", "restore"].map(|verb| {
            format!("peat-gateway snapshot {verb} /var/lib/peat-gateway/backups --recovery-file {courier}/recovery-file")
        });
        for command in [&inspect, &restore] {
            let error = server.try_run(command).failed(78);
            assert!(error.contains("/etc/peat-gateway/vault-token"), "{error}");
        }
        assert_ne!(server.try_run(&format!("PEAT_VAULT_TOKEN=another-token {inspect}")).code, 0);
        server.run(&format!("PEAT_VAULT_TOKEN={VAULT_ROOT} {inspect}"));
        server.run(&format!("echo {VAULT_ROOT} > /etc/peat-gateway/vault-token; {restore}"));
        assert_eq!(server.try_run(&format!("grep -r {VAULT_ROOT} recovered")).code, 1);
        site.operator.run("peat-gateway org get acme; peat-gateway cluster release");
    });
}

#[test]
fn a_box_of_the_last_release_is_upgraded_and_then_restored_from_a_backup_of_its_old_version() {
    let name =
        "a_box_of_the_last_release_is_upgraded_and_then_restored_from_a_backup_of_its_old_version";
    scenario(&format!("{}::{name}", module_path!()), 1, |network| async move {
        let released = match previous::binary() {
            Ok(binary) => binary,
            Err(reason) => return not_run(name, &reason),
        };
        let mut site = Site::boot(&network);
        let courier = site.courier();
        let machines = [&site.operator, &site.servers[0]];
        let [operator, server] = machines;
        for machine in machines {
            machine.run(&format!("mount --bind {} {BINARY}", released.display()));
        }
        operator.run("peat-gateway prepare --dir acme gw-1.example.com --backup-dir /mnt/backups");
        send(&site);
        server.run(&format!("{PACKAGE}; {INSTALL}; sudo systemctl start peat-gateway"));
        operator.run(
            "peat-gateway org create acme --retries 30; peat-gateway formation create field --org acme
             peat-gateway idp create sso --issuer-url https://127.0.0.1:1 --client-id gateway
             peat-gateway role grant platform-admin bob --provider sso
             peat-gateway cluster backups --now",
        );
        let credentials = "peat-gateway formation credentials field --org acme";
        let secret = operator.run(credentials).stdout;

        for machine in machines {
            machine.run(&format!("umount --lazy {BINARY}"));
        }
        operator.run(&format!("peat-gateway prepare --from acme; cp acme/recovery-file {courier}"));
        send(&site);
        server.run(&format!("{INSTALL}; sudo systemctl restart peat-gateway"));
        operator.run("peat-gateway cluster verify --voters 1; peat-gateway cluster upgrade");
        let offboard = || drop(operator.run("peat-gateway offboard bob --provider sso"));
        server.wait_for_recovery_log(offboard).await;
        server.run(&format!("sudo systemctl stop peat-gateway; cp -r /mnt/backups {courier}"));
        site.replace(&network, 1);

        let source = format!("/mnt/backups --recovery-file {courier}/recovery-file");
        let server = &site.servers[0];
        server.run(&format!("{PACKAGE}; cp -r {courier}/backups /mnt"));
        let backup = server.run(&format!("peat-gateway snapshot inspect {source} -o json")).json();
        assert!(backup["command_version"].as_u64() < Some(peat_gateway_state::VERSION.into()));
        server.run(&format!("peat-gateway snapshot restore {source}"));
        site.operator.run("peat-gateway cluster release");
        assert_eq!(site.operator.run(credentials).stdout, secret);
        assert!(!site.operator.run("peat-gateway role bindings").stdout.contains("bob"));
    });
}
