//! What `prepare` writes, and what it leaves alone.

use std::fs;
use std::process::Stdio;

use serde_json::json;
use toml::Value;

use super::Workstation;
use crate::support::cli::finish;

const SECRETS: [&str; 3] = ["kek", "admin-token", "cluster-token"];

fn list(items: &[&str]) -> Value {
    items.to_vec().into()
}

#[test]
fn every_kind_of_host_gets_a_valid_node_with_the_shared_secrets_and_its_own_keys() {
    let home = Workstation::new();
    let mut command = home.command("prepare --dir sites/north/ --api-name LB.example,192.0.2.9");
    command.args([" GW-1.Example.com. ", "192.0.2.2,", "[FD00:0::3]"]);
    let output = finish(command);
    assert_eq!((output.code, output.stderr.as_str()), (0, ""), "{output:?}");
    assert!(
        output.stdout.contains("Keep a copy of sites/north/recovery-file outside the site"),
        "{output:?}"
    );
    let peers = list(&["gw-1.example.com:7400", "192.0.2.2:7400", "[fd00::3]:7400"]);
    for (name, check) in [
        ("gw-1.example.com", "-verify_hostname gw-1.example.com"),
        ("192.0.2.2", "-verify_ip 192.0.2.2"),
        ("fd00__3", "-verify_ip fd00::3"),
    ] {
        let node = format!("sites/north/nodes/{name}");
        home.check_node(&node);
        assert_eq!(home.config(&node)["cluster"]["initial_peers"], peers);
        for secret in SECRETS {
            let value = home.read(&format!("{node}/{secret}"));
            assert_eq!(value, home.read(&format!("sites/north/{secret}")));
            assert!(!output.stdout.contains(value.trim()));
        }
        home.shell(&format!(
            "cd {node}
             openssl verify -x509_strict -CAfile peer-ca.pem -purpose sslclient {check} peer.pem
             openssl verify -x509_strict -CAfile api-ca.pem -purpose sslserver {check} api.pem
             openssl verify -CAfile api-ca.pem -verify_hostname lb.example -verify_ip 192.0.2.9 api.pem
             ! openssl verify -CAfile peer-ca.pem api.pem"
        ));
    }
    let distinct =
        "cd sites/north; sha256sum kek *-token *.key nodes/*/*.key | cut -c-64 | sort -u | wc -l";
    assert_eq!(home.shell(distinct).trim(), "11");
    assert_eq!(
        home.shell("find sites/north config/* -perm /077; find sites/north/nodes -name '*-ca.key' -o -name recovery-file"),
        ""
    );
    let context = &finish(home.command("context list -o json")).json()[0];
    assert_eq!((&context["name"], &context["current"]), (&json!("north"), &json!(true)));
    assert_eq!(context["urls"][2], "https://[fd00::3]:8080");
}

#[test]
fn invalid_arguments_are_rejected_before_anything_is_written() {
    let home = Workstation::new();
    home.shell("echo short > short");
    for (options, reason) in [
        ("a b A.", "a is listed twice"),
        ("a:7400", "without a scheme, user or port"),
        ("a localhost c", "a can't reach localhost"),
        ("fd00::1 fd00__1", "the same node name"),
        ("a b c d e f g h i j k", "more than 9"),
        ("a --mesh-name 0.0.0.0", "can't connect to 0.0.0.0"),
        ("a --backup-dir backups", "full path"),
        ("a --backup-dir /mnt/100%", "full path"),
        ("a --backup-dir /run/backups", "temporary"),
        ("a --backup-dir /home/me", "hidden from the service"),
        ("a --backup-dir /var", "system directory"),
        ("a --backup-dir /var/lib/peat-gateway/data/backups", "inside the data directory"),
        ("a --backup-dir nfs://server/backups", "isn't supported"),
        ("a --kek-file short", "kek"),
        ("a --admin-token-file short", "admin_token"),
        ("a --trusted-proxy 10.0.0.0/33", "trusted_proxies"),
        ("a --api-port 7400", "for each other"),
        ("a --valid-for 365", "at least one day"),
        ("a --from nowhere", "has no cluster.toml"),
    ] {
        home.rejects(&format!("--dir site {options}"), 2, reason);
    }
    assert!(home.prepare("--dir two a b").stderr.contains("less available than one"));
    assert!(home.prepare("--dir one a").stderr.contains("beside the only copy"));
}

#[test]
fn neither_a_directory_nor_another_clusters_context_is_overwritten() {
    let home = Workstation::new();
    home.shell("mkdir site used; touch used/file plain; ln -s nowhere link");
    home.prepare("--dir site a");
    home.rejects("--dir site a", 4, "pass --from site");
    home.rejects("--dir site --from site b c", 4, "never overwritten");
    for path in ["used", "plain", "link", "link/"] {
        home.rejects(&format!("--dir {path} a"), 4, "never overwritten");
    }
    home.rejects("--dir elsewhere/site b c", 4, "To add nodes to a cluster, pass --from");
    home.prepare("--dir elsewhere/site b --context lab");
    let contexts = finish(home.command("context list -o json")).json();
    assert_eq!((&contexts[1]["name"], &contexts[1]["current"]), (&json!("site"), &json!(true)));
    assert_eq!(contexts[1]["urls"], json!(["https://a:8080"]));
}

#[test]
fn a_failed_run_leaves_nothing_and_one_of_several_concurrent_runs_succeeds() {
    let home = Workstation::new();
    // Saving the context is the last step.
    home.shell("touch config");
    home.rejects("--dir site a b c", 1, "nothing was prepared");
    let spawn = |_| {
        let mut command = home.command("prepare --dir site --no-context a b c");
        command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    };
    let runs: Vec<_> = (0..4).map(spawn).collect();
    let statuses = runs.into_iter().map(|mut run| run.wait().unwrap());
    assert_eq!(statuses.filter(|status| status.success()).count(), 1);
    assert_eq!(
        home.shell("ls -A; cat site/kek site/nodes/*/kek | sort -u | wc -l"),
        "config\nsite\n1\n"
    );
}

#[test]
fn a_later_directory_keeps_the_secrets_options_and_edits_and_only_joins() {
    let home = Workstation::new();
    home.prepare("--dir box a --backup-dir /mnt/backups --api-name lb");
    assert!(!home.read("box/nodes/a/config.toml").contains("join"));
    let edit = "\n[log]\nfilter = 'info,x[{y=\"\\\"}]=debug'\n";
    fs::write(home.path("box/nodes/a/config.toml"), home.read("box/nodes/a/config.toml") + edit)
        .unwrap();
    home.shell("echo extra > box/nodes/a/client-secret; cp -r box copy");
    assert_eq!(finish(home.command("context set box --org acme")).code, 0);

    let output = home.prepare("--from box --dir grown b A c");
    assert!(output.stderr.contains("devices don't know the new nodes"), "{output:?}");
    home.shell("diff -r box copy");
    for (node, others) in [("a", ["b:7400", "c:7400"]), ("b", ["a:7400", "c:7400"])] {
        let directory = format!("grown/nodes/{node}");
        let config = home.config(&directory);
        assert_eq!(config["cluster"]["join"], list(&others));
        assert_eq!(config["cluster"]["peer_address"], format!("{node}:7400").into());
        assert_eq!(config["mesh"]["advertise"], list(&["a", "b", "c"]));
        assert_eq!(config["log"], home.config("box/nodes/a")["log"]);
        for file in
            SECRETS.iter().chain(&["peer-ca.pem", "api-ca.pem", "client-secret", "service.conf"])
        {
            assert_eq!(
                home.read(&format!("{directory}/{file}")),
                home.read(&format!("box/nodes/a/{file}"))
            );
        }
        home.shell(&format!(
            "openssl verify -CAfile box/api-ca.pem -verify_hostname lb {directory}/api.pem"
        ));
    }
    assert_ne!(home.read("grown/nodes/a/peer.pem"), home.read("box/nodes/a/peer.pem"));
    let contexts = finish(home.command("context list -o json")).json();
    assert_eq!(contexts[0]["urls"], json!(["https://a:8080", "https://b:8080", "https://c:8080"]));
    assert_eq!(contexts[0]["org"], "acme");

    home.prepare("--from grown --dir moved d --without a --mesh-name mesh --backup-dir /var/lib/peat-gateway/b");
    home.prepare("--from moved --dir last e f");
    assert_eq!(home.shell("ls last/nodes; find last -name service.conf"), "b\nc\nd\ne\nf\n");
    assert_eq!(home.config("last/nodes/f")["mesh"]["advertise"], list(&["mesh"]));

    home.rejects("--from box --dir new --without b", 2, "must name a node");
    home.rejects("--from box --dir new --without a", 2, "no node would remain");
    home.shell("echo a-rotated-admin-token > box/nodes/a/admin-token");
    home.rejects("--from box --dir new", 4, "box/nodes/a/admin-token differs");
    home.shell("rm box/kek");
    home.rejects(
        "--from box --dir new --admin-token-file box/nodes/a/admin-token",
        4,
        "box/kek is missing",
    );
}

#[cfg(feature = "s3")]
#[test]
fn trusted_proxies_reach_later_nodes_until_they_are_replaced() {
    let home = Workstation::new();
    home.prepare("--dir box a --trusted-proxy 10.0.0.0/24 --trusted-proxy fd00::7");
    home.prepare("--from box --dir grown b c");
    home.prepare("--from grown --dir moved --trusted-proxy 192.0.2.7");
    for (directory, list) in
        [("grown", r#"["10.0.0.0/24", "fd00::7"]"#), ("moved", r#"["192.0.2.7"]"#)]
    {
        let config = home.read(&format!("{directory}/nodes/c/config.toml"));
        assert!(config.contains(&format!("trusted_proxies = {list}")), "{config}");
    }
}

#[test]
fn a_bucket_gets_its_credentials_and_no_writable_path() {
    let home = Workstation::new();
    for unusable in ["", "[default]", "[other]\nkey = a", "[default]\n[other]\nkey = a"] {
        fs::write(home.path("aws"), unusable).unwrap();
        home.rejects("--dir box a --aws-credentials aws", 4, "needs a [default] profile");
    }
    let credentials = "[default]\r\naws_access_key_id = a\r\naws_secret_access_key = b\n";
    fs::write(home.path("aws"), credentials).unwrap();
    home.prepare("--dir box a --backup-dir s3://backups/a?region=eu-west-1 --aws-credentials aws");
    home.prepare("--from box --dir grown b c");
    assert_eq!(home.read("grown/nodes/c/aws-credentials"), credentials);
    let unit = home.read("grown/nodes/c/service.conf");
    assert!(
        unit.ends_with(
            "]\nEnvironment=AWS_SHARED_CREDENTIALS_FILE=/etc/peat-gateway/aws-credentials\n"
        ),
        "{unit}"
    );
}

#[test]
fn changes_in_place_keep_every_choice_and_leave_nothing_behind() {
    let home = Workstation::new();
    home.prepare(
        "--dir site a --no-context --api-port 443 --backup-dir /srv/b --backup-on-same-disk",
    );
    home.shell("mkdir site/notes; echo kept > site/notes/plan; mv site/recovery-file away; ln -s site link");
    home.shell("cp -r site/notes site/nodes; cp -r site/notes site/nodes/a");
    let config = home.config("site/nodes/a");
    let recovery_key = home.read("site/recovery-key");
    let mut retired = String::new();
    for options in ["b c", "--new-key", "", "--without c d", "--new-key"] {
        let key = home.read("site/kek");
        let output = home.prepare(&format!("--from link/ {options}"));
        assert!(!output.stdout.contains("recovery-file"), "{output:?}");
        assert_eq!(output.stdout.contains("keys rotate"), options == "--new-key");
        if options == "--new-key" {
            retired = key + &retired;
        }
        assert_eq!(home.shell("ls -A; cat site/notes/plan"), "away\nlink\nsite\nkept\n");
        assert_eq!(home.read("site/nodes/b/recovery-key"), recovery_key);
        for section in ["gateway", "backup"] {
            assert_eq!(home.config("site/nodes/a")[section], config[section]);
        }
        home.check_node("site/nodes/b");
    }
    assert_eq!(
        home.shell("cd site/nodes; ls; cat notes/plan a/notes/plan"),
        "a\nb\nd\nnotes\nkept\nkept\n"
    );
    assert_eq!(home.read("site/nodes/d/kek-previous"), retired);
    assert!(!retired.contains(&home.read("site/nodes/d/kek")));

    // Saving the context is the last step.
    home.shell("touch config");
    home.rejects("--from site --new-key --context site", 1, "nothing was prepared");
    let lock = fs::File::open(home.path("site")).unwrap();
    lock.lock().unwrap();
    home.rejects("--from site --new-key", 4, "another `prepare`");
}
