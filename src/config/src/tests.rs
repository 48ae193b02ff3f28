//! Tests sources, precedence and validation. No test touches the process environment.

mod typed;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::*;

/// A fake environment with the variables and files that a test specifies.
#[derive(Default)]
struct FakeEnvironment {
    variables: BTreeMap<String, String>,
    files: BTreeMap<PathBuf, String>,
}

impl FakeEnvironment {
    fn variable(mut self, name: &str, value: &str) -> Self {
        self.variables.insert(name.into(), value.into());
        self
    }

    fn file(mut self, path: &str, text: &str) -> Self {
        self.files.insert(path.into(), text.into());
        self
    }

    fn load(&self) -> Result<Config, Problems> {
        self.load_with(&Flags::default())
    }

    fn load_with(&self, flags: &Flags) -> Result<Config, Problems> {
        Config::load(flags, self)
    }

    fn problems(&self) -> String {
        self.load().unwrap_err().to_string()
    }
}

impl Environment for FakeEnvironment {
    fn variables(&self) -> BTreeMap<String, String> {
        self.variables.clone()
    }

    fn read_file(&self, path: &Path) -> io::Result<String> {
        self.files.get(path).cloned().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn holds_anything(&self, directory: &Path) -> bool {
        self.files.keys().any(|file| file.starts_with(directory))
    }

    fn host_name(&self) -> String {
        "host-1".into()
    }
}

const TOKEN: &str = "a-long-enough-token";

fn flags(values: &[(&'static str, &str)]) -> Flags {
    Flags {
        config: None,
        values: values.iter().map(|(key, text)| (*key, (*text).to_owned())).collect(),
    }
}

#[test]
fn default_is_a_single_node_cluster_on_loopback() {
    let config = FakeEnvironment::default().load().unwrap();
    assert_eq!(config.gateway.bind.to_string(), "127.0.0.1:8080");
    assert_eq!(config.gateway.data_dir, Path::new("./data"));
    assert_eq!(config.gateway.http_advertise.as_deref(), Some("http://127.0.0.1:8080"));
    assert_eq!(config.cdc.file_sink_dir.as_deref(), Some(Path::new("./data/sinks")));
    assert_eq!(config.cluster.node_name.as_deref(), Some("host-1"));
    assert!(!config.cluster.has_peers());
    assert_eq!(config.keys.provider(), "local");
}

#[test]
fn flags_override_variables_and_variables_override_the_file() {
    let environment = FakeEnvironment::default()
        .file(
            "/etc/peat.toml",
            "[gateway]\nbind = \"127.0.0.1:1\"\ndata_dir = \"/file\"\n[log]\nfilter = \"warn\"",
        )
        .variable("PEAT_CONFIG", "/etc/peat.toml")
        .variable("PEAT_GATEWAY_BIND", "127.0.0.1:2")
        .variable("PEAT_LOG", "debug");
    let config = environment.load_with(&flags(&[("gateway.bind", "127.0.0.1:3")])).unwrap();
    assert_eq!(config.gateway.bind.port(), 3);
    assert_eq!(config.log.filter, "debug");
    assert_eq!(config.gateway.data_dir, Path::new("/file"));
}

#[test]
fn config_flag_overrides_the_config_variable() {
    let environment = FakeEnvironment::default()
        .file("/a", "[log]\nfilter = \"warn\"")
        .file("/b", "[log]\nfilter = \"error\"")
        .variable("PEAT_CONFIG", "/a");
    let flags = Flags { config: Some("/b".into()), ..Flags::default() };
    assert_eq!(environment.load_with(&flags).unwrap().log.filter, "error");
}

#[test]
fn the_file_has_typed_values() {
    let text = "[gateway]\ninsecure_open = true\n[cluster]\nheartbeat_ms = 50\ninitial_peers = \
                [\"127.0.0.1:7001\", \"127.0.0.1:7002\"]\npeer_bind = \"127.0.0.1:7001\"\n\
                token_file = \"/token\"\n[keys]\nkek_file = \"/kek\"";
    let environment = FakeEnvironment::default()
        .file("/f", text)
        .file("/token", &format!("{TOKEN}\n"))
        .file("/kek", &format!("{}\n", "0a".repeat(32)))
        .variable("PEAT_CONFIG", "/f");
    let config = environment.load().unwrap();
    assert!(config.gateway.insecure_open);
    assert_eq!(config.cluster.heartbeat_ms, 50);
    assert_eq!(config.cluster.initial_peers.len(), 2);
    assert_eq!(config.cluster.token.unwrap().expose(), TOKEN);
    assert_eq!(config.cluster.peer_address.as_deref(), Some("127.0.0.1:7001"));

    let wrong =
        "[cluster]\nheartbeat_ms = \"50\"\ninitial_peers = \"a:1\"\n[gateway]\ninsecure_open = 1";
    let problems =
        FakeEnvironment::default().file("/f", wrong).variable("PEAT_CONFIG", "/f").problems();
    for expected in ["an integer", "an array of strings", "true or false"] {
        assert!(problems.contains(expected), "{problems}");
    }
}

#[test]
fn unknown_keys_are_rejected_with_their_path() {
    let text =
        "colour = 1\n[gateway]\nbnd = \"127.0.0.1:1\"\ndata_dir_file = \"/x\"\n[sinks]\na = 1";
    let problems =
        FakeEnvironment::default().file("/f", text).variable("PEAT_CONFIG", "/f").problems();
    for key in ["unknown key colour", "gateway.bnd", "gateway.data_dir_file", "unknown key sinks"] {
        assert!(problems.contains(key), "{key} in {problems}");
    }
}

#[test]
fn invalid_toml_is_rejected_with_the_line_number_but_not_its_text() {
    let text = "[gateway]\nadmin_token = \"canary\" oops";
    let problems =
        FakeEnvironment::default().file("/f", text).variable("PEAT_CONFIG", "/f").problems();
    assert!(problems.contains("/f, line 2"), "{problems}");
    assert!(!problems.contains("canary"), "{problems}");
}

#[test]
fn unknown_variables_are_rejected_and_kubernetes_service_links_ignored() {
    let problems =
        FakeEnvironment::default().variable("PEAT_GATEWAY_BNID", "127.0.0.1:1").problems();
    assert!(problems.contains("unknown environment variable PEAT_GATEWAY_BNID"), "{problems}");
    let links = FakeEnvironment::default()
        .variable("PEAT_GATEWAY_SERVICE_HOST", "10.0.0.1")
        .variable("PEAT_GATEWAY_SERVICE_PORT", "8080")
        .variable("PEAT_GATEWAY_SERVICE_PORT_HTTP", "8080")
        .variable("PEAT_GATEWAY_PORT", "tcp://10.0.0.1:8080")
        .variable("PEAT_GATEWAY_PORT_8080_TCP_ADDR", "10.0.0.1")
        .variable("PATH", "/bin");
    assert!(links.load().is_ok());
}

#[test]
fn storage_setting_of_the_single_node_gateway_points_to_the_migration_page() {
    for variable in ["PEAT_STORAGE_POSTGRES_URL", "PEAT_STORAGE_BACKEND"] {
        let problems = FakeEnvironment::default().variable(variable, "x").problems();
        assert!(problems.contains(variable) && problems.contains("migrate.md"), "{problems}");
    }
}

#[test]
fn bind_address_may_be_localhost_but_not_a_mistyped_address() {
    assert_eq!(addresses::bind_address("LocalHost:9090").unwrap().to_string(), "127.0.0.1:9090");
    for wrong in ["10.0.1:80", "localhost", "localhost:http", "http://localhost:80", ":80"] {
        assert!(addresses::bind_address(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn only_the_default_mesh_port_falls_back() {
    let with = |name, value| FakeEnvironment::default().variable(name, value);
    let default = with("PEAT_MESH_SHARED_PORT", "11205").load().unwrap().mesh;
    assert_eq!((default.bind.port(), default.port_fallback), (11204, Some(true)));
    let advertised = || with("PEAT_MESH_ADVERTISE", "gw.example");
    for exact in [with("PEAT_MESH_BIND", "0.0.0.0:11204"), advertised()] {
        assert_eq!(exact.load().unwrap().mesh.port_fallback, Some(false));
    }
    let both = advertised().variable("PEAT_MESH_PORT_FALLBACK", "true");
    assert!(both.problems().contains("require fixed ports"));
}

#[test]
fn shared_port_must_be_fixed_and_outside_the_dedicated_range() {
    let with = |port| {
        FakeEnvironment::default()
            .variable("PEAT_MESH_BIND", "0.0.0.0:11204")
            .variable("PEAT_MESH_SHARED_PORT", port)
    };
    assert_eq!(with("11203").load().unwrap().mesh.shared_port, Some(11203));
    assert!(with("15299").problems().contains("choose a port outside 11204 to 15299"));
    assert!(with("0").problems().contains("set a fixed port"));
    let orphan = FakeEnvironment::default().variable("PEAT_MESH_SHARED_ADVERTISE", "gw.example");
    assert!(orphan.problems().contains("set without PEAT_MESH_SHARED_PORT"));
}

#[test]
fn all_problems_are_reported_together() {
    let problems = FakeEnvironment::default()
        .variable("PEAT_GATEWAY_BIND", "everywhere")
        .variable("PEAT_HEARTBEAT_MS", "fast")
        .variable("PEAT_LOG_FORMAT", "xml")
        .variable("PEAT_KEK", "secret-canary")
        .variable("PEAT_CONFIG", "/missing")
        .load()
        .unwrap_err();
    assert_eq!(problems.0.len(), 5, "{problems}");
    let text = problems.to_string();
    assert!(text.contains("5 problems") && !text.contains("canary"), "{text}");
    assert!(text.contains("environment variable PEAT_HEARTBEAT_MS"), "{text}");
}

#[test]
fn non_loopback_bind_without_credentials_is_rejected() {
    let open = || FakeEnvironment::default().variable("PEAT_GATEWAY_BIND", "0.0.0.0:8080");
    assert!(open().problems().contains("PEAT_ADMIN_TOKEN"));
    let config = open().variable("PEAT_ADMIN_TOKEN", TOKEN).load().unwrap();
    assert_eq!(config.gateway.http_advertise.as_deref(), Some("http://host-1:8080"));
    assert!(open().load_with(&flags(&[("gateway.insecure_open", "true")])).is_ok());
    // An empty or short token is rejected instead of silently locking everyone out.
    assert!(open().variable("PEAT_ADMIN_TOKEN", "").problems().contains("the secret is empty"));
    assert!(open().variable("PEAT_ADMIN_TOKEN", "short").problems().contains("fewer than 16"));
}

#[test]
fn certificate_and_key_are_both_required_and_make_the_url_https() {
    let cert = FakeEnvironment::default().variable("PEAT_TLS_CERT", "/cert");
    assert!(cert.problems().contains("PEAT_TLS_KEY"));
    let both = cert.variable("PEAT_TLS_KEY", "/key").load().unwrap();
    assert_eq!(both.gateway.http_advertise.as_deref(), Some("https://127.0.0.1:8080"));
    let key = FakeEnvironment::default().variable("PEAT_TLS_KEY", "/key");
    assert!(key.problems().contains("PEAT_TLS_CERT"));
}

#[test]
fn trusted_proxies_are_addresses_and_networks_and_nothing_else() {
    let with = |list| FakeEnvironment::default().variable("PEAT_TRUSTED_PROXIES", list);
    let trusted = with("10.0.0.0/8, fd00::/8,192.0.2.7").load().unwrap().gateway.trusted_proxies;
    assert_eq!(trusted.len(), 3);
    assert!(trusted[1].contains("fd12::1".parse().unwrap()));
    let problems = with("10.0.0.0/8,balancer.example").problems();
    assert!(problems.contains("\"balancer.example\" is neither an address"), "{problems}");
    let file = "[gateway]\ntrusted_proxies = [\"192.0.2.7\"]";
    let file =
        FakeEnvironment::default().file("/f", file).variable("PEAT_CONFIG", "/f").load().unwrap();
    assert_eq!(file.gateway.trusted_proxies, ["192.0.2.7".parse().unwrap()]);
}

#[test]
fn secrets_are_read_from_files_and_never_shown() {
    let environment = FakeEnvironment::default()
        .file("/run/token", "canary-canary-canary\n")
        .variable("PEAT_ADMIN_TOKEN_FILE", "/run/token")
        .variable("PEAT_KEK", &"ca".repeat(32));
    let config = environment.load().unwrap();
    assert_eq!(config.gateway.admin_token.as_ref().unwrap().expose(), "canary-canary-canary");
    let debug = format!("{config:?}");
    assert!(!debug.contains("canary") && !debug.contains("caca"), "{debug}");
    assert!(!debug.contains("202, 202"), "{debug}");

    let both = environment.variable("PEAT_ADMIN_TOKEN", TOKEN).problems();
    assert!(both.contains("both set"), "{both}");
    let missing = FakeEnvironment::default().variable("PEAT_KEK_FILE", "/nowhere").problems();
    assert!(missing.contains("/nowhere"), "{missing}");
}

fn member() -> FakeEnvironment {
    FakeEnvironment::default()
        .variable("PEAT_PEER_BIND", "127.0.0.1:7001")
        .variable("PEAT_INITIAL_PEERS", "127.0.0.1:7001, 127.0.0.1:7002")
        .variable("PEAT_CLUSTER_TOKEN", TOKEN)
        .variable("PEAT_KEK", &"01".repeat(32))
}

#[test]
fn cluster_member_requires_complete_and_consistent_settings() {
    assert!(member().load().is_ok());
    let assert_rejected = |environment: FakeEnvironment, expected: &str| {
        let problems = environment.problems();
        assert!(problems.contains(expected), "{expected} in {problems}");
    };
    let without = |name: &str| {
        let mut environment = member();
        environment.variables.remove(name);
        environment
    };
    assert_rejected(without("PEAT_KEK"), "PEAT_KEK");
    assert_rejected(without("PEAT_CLUSTER_TOKEN"), "PEAT_CLUSTER_TOKEN");
    assert_rejected(without("PEAT_PEER_BIND"), "PEAT_PEER_BIND");
    assert_rejected(member().variable("PEAT_PEER_BIND", "10.0.0.1:7001"), "PEAT_PEER_CA");
    assert_rejected(member().variable("PEAT_PEER_BIND", "0.0.0.0:7001"), "PEAT_PEER_ADDRESS");
    assert_rejected(member().variable("PEAT_PEER_ADDRESS", "a:1"), "own address a:1 is missing");
    assert_rejected(member().variable("PEAT_INITIAL_PEERS", "127.0.0.1:7001,x"), "not host:port");
    assert_rejected(member().variable("PEAT_PEER_CA", "/ca"), "must be used together");
    assert_rejected(
        member().variable("PEAT_ELECTION_TIMEOUT_MS_MIN", "120"),
        "twice the heartbeat",
    );
}

#[test]
fn plaintext_provider_must_be_selected_explicitly() {
    let plaintext = FakeEnvironment::default().variable("PEAT_KEY_PROVIDER", "plaintext");
    assert!(plaintext.load().is_ok());
    let problems = plaintext.variable("PEAT_KEK", &"01".repeat(32)).problems();
    assert!(problems.contains("plaintext"), "{problems}");
    let problems = FakeEnvironment::default().variable("PEAT_KEY_PROVIDER", "Plaintext").problems();
    assert!(problems.contains("not one of auto, local"), "{problems}");
}

const ARN: &str = "arn:aws:kms:eu-central-1:111122223333:key/1234abcd";

/// A node that authenticates to Vault with a token.
fn with_vault() -> FakeEnvironment {
    FakeEnvironment::default()
        .variable("PEAT_VAULT_ADDR", "https://vault.example:8200")
        .variable("PEAT_VAULT_TOKEN", "s.canary")
}

#[test]
fn provider_of_a_missing_feature_is_rejected_with_the_feature_name() {
    for (environment, feature, there) in [
        (with_vault(), "vault", cfg!(feature = "vault")),
        (
            FakeEnvironment::default().variable("PEAT_KMS_KEY_ARN", ARN),
            "aws-kms",
            cfg!(feature = "aws-kms"),
        ),
    ] {
        match environment.load() {
            Ok(config) => assert!(there && config.keys.provider() == feature),
            Err(problems) => {
                assert!(!there, "{problems}");
                assert!(problems.to_string().contains(&format!("the feature `{feature}`")));
            }
        }
    }
}

#[test]
#[cfg(feature = "full")]
fn key_provider_settings_must_be_consistent() {
    let assert_rejected = |environment: FakeEnvironment, expected: &str| {
        let problems = environment.problems();
        assert!(problems.contains(expected), "{expected} in {problems}");
        assert!(!problems.contains("canary"), "{problems}");
    };
    let vault = |name: &str, value: &str| with_vault().variable(name, value);
    assert_rejected(
        FakeEnvironment::default().variable("PEAT_KEY_PROVIDER", "vault"),
        "set PEAT_VAULT_ADDR",
    );
    assert_rejected(
        FakeEnvironment::default().variable("PEAT_KEY_PROVIDER", "aws-kms"),
        "set PEAT_KMS_KEY_ARN",
    );
    assert_rejected(
        FakeEnvironment::default().variable("PEAT_VAULT_ADDR", "https://vault.example"),
        "set PEAT_VAULT_TOKEN",
    );
    assert_rejected(vault("PEAT_VAULT_ADDR", "http://vault.example"), "must begin with https://");
    assert_rejected(
        vault("PEAT_VAULT_ADDR", "http://localhost.example"),
        "must begin with https://",
    );
    assert_rejected(vault("PEAT_VAULT_ROLE", "gateway"), "choose one");
    assert_rejected(vault("PEAT_VAULT_SECRET_ID", "canary"), "the role ID");
    assert_rejected(vault("PEAT_VAULT_TRANSIT_KEY", "../sys/seal"), "keys.vault_transit_key");
    let alias = "arn:aws:kms:eu-central-1:111122223333:alias/peat";
    assert_rejected(FakeEnvironment::default().variable("PEAT_KMS_KEY_ARN", alias), "an alias");
    assert!(vault("PEAT_VAULT_ADDR", "http://127.0.0.1:8200").load().is_ok());
    // During a migration both providers are configured, and `PEAT_KEY_PROVIDER` selects the target.
    let moving = vault("PEAT_KMS_KEY_ARN", ARN).variable("PEAT_KEY_PROVIDER", "vault");
    assert_eq!(moving.load().unwrap().keys.provider(), "vault");
}

#[test]
fn every_setting_has_unique_names_and_a_valid_default() {
    for (i, one) in settings().enumerate() {
        for other in settings().skip(i + 1) {
            assert_ne!(one.key, other.key);
            assert_ne!(one.environment, other.environment);
            assert_ne!(one.flag, other.flag);
        }
        assert!(one.environment.starts_with("PEAT_") && one.doc.trim().ends_with('.'), "{one:?}");
    }
    // Each default, given as a variable, is accepted.
    for setting in settings().filter(|setting| !setting.default.is_empty()) {
        let environment = FakeEnvironment::default().variable(setting.environment, setting.default);
        assert!(environment.load().is_ok(), "{}", setting.key);
    }
}

#[test]
fn the_reference_page_is_up_to_date() {
    let root = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let path = Path::new(&root).join("../../docs/reference/configuration.md");
    let page = reference::page();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, &page).unwrap();
    }
    let written = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(written == page, "run this test with UPDATE=1 to regenerate {}", path.display());
}

#[test]
fn disk_limits_are_validated_together() {
    let problems = FakeEnvironment::default()
        .variable("PEAT_DISK_STALL_MS", "50")
        .variable("PEAT_DISK_FREE_PERCENT_MIN", "51")
        .variable("PEAT_LOG_MIB_MAX", "7")
        .variable("PEAT_SCRUB_MIB_PER_S", "0")
        .problems();
    for key in ["disk_stall_ms", "disk_free_percent_min", "log_mib_max", "scrub_mib_per_s"] {
        assert!(problems.contains(key), "{key} is missing in {problems}");
    }
    let late = FakeEnvironment::default()
        .variable("PEAT_DISK_STALL_MS", "5000")
        .variable("PEAT_DISK_STALL_RESTART_S", "5");
    assert!(late.problems().contains("disk_stall_restart_s"));
    let off = ["PEAT_DISK_STALL_RESTART_S", "PEAT_DISK_FREE_MIB_MIN", "PEAT_LOG_MIB_MAX"];
    let off = off
        .iter()
        .fold(FakeEnvironment::default(), |environment, name| environment.variable(name, "0"));
    assert!(off.load().is_ok(), "0 disables each of them");
}

#[test]
fn backups_require_a_path_outside_the_data_directory_and_valid_numbers() {
    let good =
        FakeEnvironment::default().variable("PEAT_BACKUP_DIR", "/backups").load().unwrap().backup;
    assert_eq!((good.interval_s, good.keep), (3600, 24));
    assert!(FakeEnvironment::default().load().unwrap().backup.dir.is_none());
    let problems = FakeEnvironment::default()
        .variable("PEAT_GATEWAY_DATA_DIR", "/data")
        .variable("PEAT_BACKUP_DIR", "/data/backups")
        .variable("PEAT_BACKUP_INTERVAL_S", "0")
        .variable("PEAT_BACKUP_KEEP", "0")
        .problems();
    for part in ["backup.dir: /data/backups", "backup.interval_s", "backup.keep"] {
        assert!(problems.contains(part), "{part}: {problems}");
    }
}
