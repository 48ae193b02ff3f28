//! Importing a Postgres database, with a genesis from each of the old gateway's key providers.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::Method;
use serde_json::json;

use super::store::{DATA_KEY, OldStore, THEN, locally_wrapped};
use super::{
    LEFT_OUT, OBSOLETE, assert_authority, assert_finding, assert_no_secrets, enroll,
    import_command, report,
};
use crate::support;
use crate::support::certificates::TestCa;
use crate::support::cli::finish;
use crate::support::cluster::Cluster;
use crate::support::key_servers::{Kms, VAULT_ROOT, Vault};
use crate::support::sink_servers::{Kind, Server};

#[test]
fn a_postgres_database_is_imported_by_a_read_only_user_with_every_key_provider() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let what = "importing a Postgres database";
        let postgres = Server::prepare(Kind::Postgres).started("fsync = off");
        let (cluster, postgres, vault, kms) =
            tokio::join!(Cluster::start(1), postgres, Vault::start(what), Kms::start(what));
        let Some(postgres) = postgres else { return };
        let Some(vault) = vault else { return };
        let Some(kms) = kms else { return };
        let data_key = STANDARD.encode(DATA_KEY);
        vault.call(Method::POST, "transit/keys/old", json!({})).await;
        let by_vault =
            vault.call(Method::POST, "transit/encrypt/old", json!({"plaintext": data_key})).await;
        let by_vault = by_vault["data"]["ciphertext"].as_str().expect("a wrapped key");
        let arn = kms.make_key().await;
        let by_kms = kms
            .call("Encrypt", json!({"KeyId": arn, "Plaintext": data_key}))
            .await
            .expect("it encrypts");
        let by_kms = STANDARD
            .decode(by_kms["CiphertextBlob"].as_str().expect("a wrapped key"))
            .expect("base64");

        let mut old = OldStore::default();
        old.organization("acme", json!({"display_name": "Åcme 'quoted'"}));
        old.formation("acme", "plain", "Open", None);
        old.formation("acme", "local", "Strict", Some(&locally_wrapped()));
        old.formation("acme", "field", "Controlled", Some(by_vault.as_bytes()));
        old.formation("acme", "kms", "Controlled", Some(&by_kms));
        old.token("acme", "field", "one left", json!({"max_uses": 2, "uses": 1}));
        old.provider("acme", "00aa", json!({}));
        old.rule("acme", "01aa", json!({}));
        old.sink("acme", "02aa", json!({"Webhook": {"url": "https://hooks.example.com/peat"}}));
        old.put("cdc_cursors", &["acme", "field", "notes:1"], b"hash".to_vec());
        old.enrollment("acme", 1, json!({}));
        let import = || {
            let mut command = import_command(&cluster, &["--postgres"]);
            let url = format!("postgres://reader:canary@127.0.0.1:{}/postgres", postgres.port);
            command.env("PEAT_STORAGE_POSTGRES_URL", url);
            command
        };
        postgres.query(&[
            "CREATE USER reader; ALTER USER reader SET default_transaction_read_only = on",
        ]);
        let empty = finish(import());
        assert_no_secrets(&empty);
        assert!(empty.failed(1).contains("no table `orgs`"));
        // The gateway takes 127.1 for another machine's name, and the resolver for 127.0.0.1.
        for (option, error) in [("", "sslmode=prefer"), ("?sslmode=disable", "no table `orgs`")] {
            let url = format!("postgres://reader:canary@127.1:{}/postgres{option}", postgres.port);
            let mut remote = import();
            remote.env("PEAT_STORAGE_POSTGRES_URL", url);
            let message = finish(remote).failed(1);
            assert!(message.contains(error), "{message}");
        }
        postgres.query(&[&old.sql()]);
        assert!(finish(import()).failed(1).contains("permission denied"));
        postgres.query(&["GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader"]);

        let without_keys = report(import(), LEFT_OUT);
        assert_eq!(without_keys["totals"]["formation"]["left_out"], 2);
        assert_finding(&without_keys, "left_out token acme", "formation field was left out");
        let mut with_keys = import();
        with_keys.env("PEAT_KMS_KEY_ARN", arn).envs(kms.variables());
        with_keys.env("PEAT_VAULT_ADDR", &vault.url).env("PEAT_VAULT_TOKEN", VAULT_ROOT);
        with_keys.env("PEAT_VAULT_TRANSIT_KEY", "old");
        let done = report(with_keys, OBSOLETE);
        for kind in ["organization", "provider", "rule", "sink", "audit_entry"] {
            assert_eq!(done["totals"][kind]["already_imported"], 1, "{kind}");
        }

        // The cluster needs none of the old providers.
        drop((vault, kms));
        let api = cluster.any();
        for app in ["plain", "local", "field", "kms"] {
            assert_authority(&api, "acme", app, ("acme", app)).await;
        }
        assert_eq!(api.read("/orgs/acme").await["display_name"], "Åcme 'quoted'");
        assert_eq!(
            api.read("/orgs/acme/audit?action=imported_enrollment").await[0]["timestamp_ms"],
            THEN + 1
        );
        assert_eq!(enroll(&api, "field", "one left").await.status, 200);
        assert_eq!(enroll(&api, "field", "one left").await.status, 401);
    });
}

#[test]
fn import_logs_in_with_a_client_certificate_or_with_scram_but_channel_binding_rules_out_md5() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let authority = TestCa::new("database");
        let [own, client] = [(); 2].map(|()| authority.sign(2100));
        let server = Server::prepare(Kind::Postgres);
        server.write("ca.pem", &authority.pem);
        server.write("own.pem", &(own.key + &own.cert));
        server.write("client.pem", &client.cert);
        server.write("client.key", &client.key);
        let rules = [
            "host all postgres all trust",
            "hostssl all holder all trust clientcert=verify-ca",
            "hostssl all plain all password",
            "hostssl all all all md5",
        ];
        server.write("hba", &rules.join("\n"));
        let at = server.directory().display().to_string();
        let settings = format!(
            "ssl=on\nssl_cert_file='{at}/own.pem'\nssl_key_file='{at}/own.pem'\nssl_ca_file='{at}/ca.pem'\nhba_file='{at}/hba'"
        );
        let (cluster, server) = tokio::join!(Cluster::start(1), server.started(&settings));
        let Some(server) = server else { return };
        server.query(&["CREATE USER holder; CREATE USER plain PASSWORD 'canary'; CREATE USER scram PASSWORD 'canary';
                        SET password_encryption = md5; CREATE USER hashed PASSWORD 'canary'"]);
        let identity = format!("--client-certificate {at}/client.pem --client-key {at}/client.key");
        let bound = "&channel_binding=require";
        // The database is empty, so a successful login ends at the first table.
        for (login, parameters, flags, error) in [
            ("holder", "", "", "client certificate"),
            ("holder", "", identity.as_str(), "no table `orgs`"),
            ("scram:canary", bound, "", "no table `orgs`"),
            ("hashed:canary", bound, "", "channel binding"),
            ("plain:canary", bound, "", "channel binding"),
        ] {
            let line = format!("--postgres --server-ca {at}/ca.pem {flags}");
            let mut import = import_command(&cluster, &Vec::from_iter(line.split_whitespace()));
            let url = format!("postgres://{login}@localhost:{}/postgres?sslmode=verify-full{parameters}", server.port);
            import.env("PEAT_STORAGE_POSTGRES_URL", url);
            let message = finish(import).failed(1);
            assert!(message.contains(error), "{login}: {message}");
        }
    });
}
