//! Builds a node's keyring from all keys in its configuration.

use std::path::{Path, PathBuf};

use peat_gateway_config::Config;
use peat_gateway_keys::{Kek, KeySource, Keyring};
use tracing::warn;

use super::ServeError;

/// The key file that a single-node cluster generates in its data directory.
const KEK_FILE: &str = "kek";

/// Opens the configured keyring. Blocks briefly, so call it only at startup.
///
/// # Errors
/// A single-node cluster's key file can't be created or read, or a provider's certificates can't be read.
pub(super) fn open(config: &Config) -> Result<Keyring, ServeError> {
    let keys = &config.keys;
    let own_file = config.gateway.data_dir.join(KEK_FILE);
    if keys.provider() == "plaintext" {
        warn!(
            "PEAT_KEY_PROVIDER=plaintext: secrets are stored in plaintext on every disk of this cluster"
        );
        return Ok(Keyring::plaintext());
    }
    #[cfg(feature = "mutants")]
    if keys.kek.is_some()
        && peat_gateway_cluster::bugs::is_injected(peat_gateway_cluster::bugs::Bug::KeyLogged)
    {
        warn!(kek = std::env::var("PEAT_KEK").unwrap_or_default(), "injected bug");
    }
    let mut sources = Vec::new();
    if keys.provider() == "local" && keys.kek.is_none() {
        // Configuration validation has already rejected this case for a multi-node cluster.
        sources.push(KeySource::Local(generate_local_key(&own_file)?));
    }
    let mut local = keys.kek.iter().chain(&keys.kek_previous).cloned().collect::<Vec<_>>();
    if own_file.exists() {
        // This key file is left from when the node was a single-node cluster without a configured key.
        local.push(Kek::load(&own_file)?);
    }
    let mut others = remote(config)?;
    // The configured provider's keys come first, because a new cluster encrypts with the first key.
    let first = |source: &KeySource| source.provider() != keys.provider();
    sources.extend(local.into_iter().map(KeySource::Local));
    sources.append(&mut others);
    sources.sort_by_key(first);
    if keys.accept_plaintext {
        warn!(
            "PEAT_KEY_ACCEPT_PLAINTEXT: plaintext secrets are also accepted; unset it after the migration"
        );
        sources.push(KeySource::Plaintext);
    }
    Ok(Keyring::new(sources))
}

/// Opens the keys that the configuration names, which outlive this node's disk. Returns `None` if there are none.
///
/// # Errors
/// A provider's certificates can't be read.
pub(crate) fn configured(config: &Config) -> Result<Option<Keyring>, ServeError> {
    let local = config.keys.kek.iter().chain(&config.keys.kek_previous).cloned();
    let sources: Vec<_> = local.map(KeySource::Local).chain(remote(config)?).collect();
    Ok((!sources.is_empty()).then(|| Keyring::new(sources)))
}

/// Returns the file of the key that this node generated, if it is there and in use.
pub(super) fn generated(config: &Config) -> Option<PathBuf> {
    let file = config.gateway.data_dir.join(KEK_FILE);
    (config.keys.provider() != "plaintext" && file.exists()).then_some(file)
}

/// Reads the files that remote key providers need, without contacting the providers.
///
/// # Errors
/// A file can't be used.
pub(super) fn check(config: &Config) -> Result<(), ServeError> {
    remote(config).map(drop)
}

/// Reads the key from the data directory, or generates it there.
fn generate_local_key(path: &Path) -> Result<Kek, ServeError> {
    let (kek, made) = Kek::load_or_create(path)?;
    warn!(
        path = %path.display(),
        made,
        "no PEAT_KEK is set: the key-encryption key is stored in the data directory with the secrets that it \
         encrypts, so anyone who copies the directory has both; set PEAT_KEK_FILE to a key stored elsewhere"
    );
    Ok(kek)
}

/// Returns the configured keys of remote providers.
#[cfg_attr(
    not(any(feature = "vault", feature = "aws-kms")),
    expect(
        clippy::unnecessary_wraps,
        unused_mut,
        unused_variables,
        reason = "this build has no remote providers"
    )
)]
fn remote(config: &Config) -> Result<Vec<KeySource>, ServeError> {
    let mut sources = Vec::new();
    #[cfg(feature = "vault")]
    if let Some(address) = &config.keys.vault_addr {
        use peat_gateway_keys::{TransitKey, Vault};
        let keys = &config.keys;
        let vault = Vault::new(vault_settings(config, address))
            .map_err(|error| ServeError::KeyProvider(error.into()))?;
        let vault = std::sync::Arc::new(vault);
        for name in [Some(&keys.vault_transit_key), keys.vault_transit_key_previous.as_ref()] {
            let key = name.map(|name| TransitKey::new(vault.clone(), &keys.vault_mount, name));
            sources.extend(key.map(KeySource::Vault));
        }
    }
    #[cfg(feature = "aws-kms")]
    for arn in config.keys.kms_key_arn.iter().chain(&config.keys.kms_key_arn_previous) {
        sources.push(KeySource::AwsKms(peat_gateway_keys::KmsKey::new(arn)));
    }
    Ok(sources)
}

#[cfg(feature = "vault")]
fn vault_settings(config: &Config, address: &str) -> peat_gateway_keys::VaultSettings {
    use peat_gateway_config::Secret;
    use peat_gateway_keys::{GivenSecret, Login, VaultSettings};
    let keys = &config.keys;
    let secret = |secret: Option<&Secret>, file: &Option<PathBuf>| GivenSecret {
        text: zeroize::Zeroizing::new(secret.map(Secret::expose).unwrap_or_default().to_owned()),
        file: file.clone(),
    };
    let mount = |default: &str| keys.vault_auth_mount.clone().unwrap_or_else(|| default.to_owned());
    let login = match (&keys.vault_role, &keys.vault_secret_id) {
        (None, _) => {
            Login::Token(secret(keys.vault_token.as_ref(), &config.secret_files.vault_token))
        }
        (Some(role), None) => Login::Kubernetes {
            mount: mount("kubernetes"),
            role: role.clone(),
            token_file: keys.vault_jwt_file.clone(),
        },
        (Some(role), secret_id) => Login::AppRole {
            mount: mount("approle"),
            role_id: role.clone(),
            secret_id: secret(secret_id.as_ref(), &config.secret_files.vault_secret_id),
        },
    };
    VaultSettings {
        address: address.to_owned(),
        namespace: keys.vault_namespace.clone(),
        ca: keys.vault_ca.clone(),
        login,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use peat_gateway_config::Flags;
    use peat_gateway_config::Process;

    use super::*;

    #[test]
    fn single_node_cluster_generates_its_key_once_and_only_the_owner_can_read_it() {
        let root = tempfile::tempdir().unwrap();
        let mut config = Config::load(&Flags::default(), &Process).unwrap();
        config.gateway.data_dir = root.path().to_owned();
        let first = open(&config).unwrap();
        let second = open(&config).unwrap();
        assert_eq!(first.key_names(), second.key_names());
        let mode = std::fs::metadata(root.path().join(KEK_FILE)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);

        // With a configured key, the generated key still decrypts but is no longer the active key.
        config.keys.kek = Some(Kek::from_bytes(&[7; 32]));
        let names = open(&config).unwrap().key_names();
        assert_eq!(
            names,
            [Keyring::local(Kek::from_bytes(&[7; 32])).sealing_key(), first.sealing_key()]
        );

        config.keys.provider = "plaintext".into();
        assert_eq!(open(&config).unwrap().key_names(), ["plaintext"]);
    }
}
