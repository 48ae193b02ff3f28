//! The old gateway's keys, which decrypt each genesis. The cluster encrypts it again with its own key.

use std::path::Path;

use peat_gateway_cli::Failure;
use peat_gateway_config::Environment;
use peat_gateway_host::saved_text::{trim, unquoted};
use peat_gateway_keys::envelope::MAGIC;
use peat_gateway_keys::{Kek, KeySource, Keyring};
use zeroize::Zeroizing;

use crate::{Arguments, usage};

/// The keys that the old gateway's variables specify.
pub(crate) struct OldKeys(Option<Keyring>);

/// A genesis as it is sent to the cluster.
pub(crate) struct Genesis {
    /// The plaintext, or the envelope if none of the old keys decrypts it. One of the cluster's keys may.
    pub(crate) bytes: Zeroizing<Vec<u8>>,
    /// Why the envelope wasn't decrypted.
    pub(crate) problem: Option<String>,
}

impl OldKeys {
    /// Reads the keys' settings without contacting a provider.
    pub(crate) fn load(
        arguments: &Arguments,
        environment: &dyn Environment,
    ) -> Result<Self, Failure> {
        let mut sources = Vec::new();
        if let Some(text) = setting(environment, "PEAT_KEK", arguments.kek_file.as_deref())? {
            let kek = Kek::parse(&text)
                .map_err(|error| usage(format!("could not use the old gateway's key: {error}")))?;
            sources.push(KeySource::Local(kek));
        }
        #[cfg(feature = "aws-kms")]
        if let Some(arn) = setting(environment, "PEAT_KMS_KEY_ARN", None)? {
            sources.push(KeySource::AwsKms(peat_gateway_keys::KmsKey::new(&arn)));
        }
        #[cfg(feature = "vault")]
        sources.extend(vault(arguments, environment)?);
        Ok(Self((!sources.is_empty()).then(|| Keyring::new(sources))))
    }

    /// Decrypts a stored genesis, if it is encrypted and one of the keys fits.
    pub(crate) async fn open(&self, app: &str, stored: Zeroizing<Vec<u8>>) -> Genesis {
        let opened = match &self.0 {
            _ if !stored.starts_with(MAGIC) => return Genesis { bytes: stored, problem: None },
            Some(keyring) => keyring.open_v1(app, &stored).await.map_err(|error| error.to_string()),
            None => Err("no key is set for a provider that this build supports".to_owned()),
        };
        match opened {
            Ok(bytes) => Genesis { bytes, problem: None },
            Err(problem) => Genesis { bytes: stored, problem: Some(problem) },
        }
    }
}

#[cfg(feature = "vault")]
fn vault(
    arguments: &Arguments,
    environment: &dyn Environment,
) -> Result<Option<KeySource>, Failure> {
    use peat_gateway_keys::{GivenSecret, Login, TransitKey, Vault, VaultSettings};
    let read = |name| setting(environment, name, None);
    // The old gateway had only token authentication. Without a token, the address is meant for a node.
    let Some((address, text)) = read("PEAT_VAULT_ADDR")?.zip(read("PEAT_VAULT_TOKEN")?) else {
        return Ok(None);
    };
    let vault = Vault::new(VaultSettings {
        address: address.trim_end_matches('/').to_owned(),
        namespace: None,
        ca: arguments.vault_ca.clone(),
        login: Login::Token(GivenSecret { text, file: None }),
    });
    let vault = vault.map_err(|error| usage(error.to_string()))?;
    let name = read("PEAT_VAULT_TRANSIT_KEY")?;
    let name = name.as_ref().map_or("peat-gateway", |name| name.as_str());
    Ok(Some(KeySource::Vault(TransitKey::new(vault.into(), "transit", name))))
}

/// Reads a setting from `file`, or else from the variable `name`, or else from the file that `name_FILE` specifies.
pub(crate) fn setting(
    environment: &dyn Environment,
    name: &str,
    file: Option<&Path>,
) -> Result<Option<Zeroizing<String>>, Failure> {
    let variables = environment.variables();
    let cleaned = |text: &str| Zeroizing::new(unquoted(trim(text)).to_owned());
    let variable =
        |name: &str| variables.get(name).map(|text| cleaned(text)).filter(|text| !text.is_empty());
    let read = |file: &Path| match environment.read_file(file).map(Zeroizing::new) {
        Ok(text) => Ok(Some(cleaned(&text))),
        Err(error) => Err(usage(format!("could not read {}: {error}", file.display()))),
    };
    match (file, variable(name), variable(&format!("{name}_FILE"))) {
        (Some(file), ..) => read(file),
        (None, None, Some(file)) => read(Path::new(file.as_str())),
        (None, value, _) => Ok(value),
    }
}
