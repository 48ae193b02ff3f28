//! The recovery file, the nodes' recovery key, and the encryption between them.
//!
//! ```text
//!   encrypted = "PCFG" │ 1 │ ephemeral public key (65) │ nonce (12) │ AES-256-GCM(key, content) │ tag (16)
//!   key       = HKDF-SHA256(salt = write secret, ECDH(ephemeral key, recovery file's key), info = both public keys)
//! ```
//!
//! Anyone who has a public key can encrypt for it, so the key also depends on the write secret, as in HPKE's PSK mode
//! (RFC 9180, section 5.1.2). Only the nodes and the recovery file have that secret, and it reveals nothing of the private key.

use std::collections::BTreeMap;
use std::io;

use peat_gateway_crypto::aead::{self, KEY_BYTES, NONCE_BYTES};
use peat_gateway_crypto::ecdh::PrivateKey;
use peat_gateway_crypto::{kdf, mac, random, sha256};
use peat_gateway_host::saved_text::trim;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use zeroize::{Zeroize as _, Zeroizing};

const MAGIC: &[u8] = b"PCFG\x01";
const PUBLIC_KEY_BYTES: usize = 65;
const FORMAT: u32 = 1;
const HEADER: &str = "\
# The recovery file of a peat-gateway cluster. It opens the cluster's backups, and every secret in them.
# Keep it outside the site, and off the nodes. To restore: peat-gateway snapshot restore BACKUPS --recovery-file FILE

";

/// What an operator keeps outside the site.
pub struct RecoveryFile {
    private_key: PrivateKey,
    /// The keys of the generated CAs in PEM form, by the names of their files.
    pub ca_keys: BTreeMap<String, Zeroizing<String>>,
}

/// What a node needs to encrypt its configuration for a recovery file. It can't decrypt.
pub struct RecoveryKey {
    public_key: Vec<u8>,
    write_secret: Zeroizing<[u8; KEY_BYTES]>,
}

/// A file is unusable. The message never quotes it.
#[derive(Debug, Error, PartialEq, Eq)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum InvalidFile {
    #[error("it isn't a complete recovery file; use the file `recovery-file` that `prepare` wrote")]
    NotRecoveryFile,
    #[error("it is from a newer release; install that")]
    Newer,
    #[error("it isn't a recovery key; use the file `recovery-key` that `prepare` wrote")]
    NotRecoveryKey,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    format: u32,
    id: String,
    private_key: String,
    ca_keys: BTreeMap<String, String>,
}

impl Drop for Stored {
    fn drop(&mut self) {
        self.private_key.zeroize();
        self.ca_keys.values_mut().for_each(String::zeroize);
    }
}

impl RecoveryFile {
    /// Generates a file without CAs.
    ///
    /// # Errors
    /// The random number generator failed.
    pub fn generate() -> Result<Self, random::Error> {
        Ok(Self { private_key: PrivateKey::generate()?, ca_keys: BTreeMap::new() })
    }

    /// Parses the file's text.
    ///
    /// # Errors
    /// It is something else, or a digit of its key was changed.
    pub fn parse(text: &str) -> Result<Self, InvalidFile> {
        let stored: Stored = toml::from_str(text).map_err(|_| InvalidFile::NotRecoveryFile)?;
        if stored.format > FORMAT {
            return Err(InvalidFile::Newer);
        }
        let mut scalar = Zeroizing::new([0; 32]);
        let decoded = hex::decode_to_slice(&stored.private_key, scalar.as_mut_slice());
        let private_key = decoded.ok().and_then(|()| PrivateKey::from_bytes(&scalar));
        let ca_keys = stored.ca_keys.iter().map(|(name, key)| (name.clone(), key.clone().into()));
        let file = private_key.map(|private_key| Self { private_key, ca_keys: ca_keys.collect() });
        file.filter(|file| file.recovery_key().id().eq_ignore_ascii_case(&stored.id))
            .ok_or(InvalidFile::NotRecoveryFile)
    }

    /// Returns the file's text.
    pub fn to_text(&self) -> Zeroizing<String> {
        let ca_keys = self.ca_keys.iter().map(|(name, key)| (name.clone(), key.to_string()));
        let stored = Stored {
            format: FORMAT,
            id: self.recovery_key().id(),
            private_key: hex::encode(self.private_key.to_bytes()),
            ca_keys: ca_keys.collect(),
        };
        let text = Zeroizing::new(toml::to_string(&stored).expect("TOML can represent strings"));
        [HEADER, &text].concat().into()
    }

    /// Derives the nodes' key.
    pub fn recovery_key(&self) -> RecoveryKey {
        let info: &[&[u8]] = &[b"peat-gateway/recovery/1/write secret"];
        RecoveryKey {
            public_key: self.private_key.public_key(),
            write_secret: kdf::derive(kdf::ZERO_SALT, &self.private_key.to_bytes(), info),
        }
    }

    /// Returns `None` unless this file's recovery key has encrypted exactly these bytes.
    pub(super) fn decrypt(&self, encrypted: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let (ephemeral, rest) =
            encrypted.strip_prefix(MAGIC)?.split_at_checked(PUBLIC_KEY_BYTES)?;
        let (nonce, ciphertext) = rest.split_first_chunk::<NONCE_BYTES>()?;
        let key = self.recovery_key().content_key(&self.private_key.agree(ephemeral)?, ephemeral);
        aead::decrypt(&key, nonce, ciphertext, MAGIC)
    }
}

impl RecoveryKey {
    /// Parses the text of a node's file.
    ///
    /// # Errors
    /// It is something else.
    pub fn parse(text: &str) -> Result<Self, InvalidFile> {
        let mut bytes = Zeroizing::new([0; PUBLIC_KEY_BYTES + KEY_BYTES]);
        hex::decode_to_slice(trim(text), bytes.as_mut_slice())
            .map_err(|_| InvalidFile::NotRecoveryKey)?;
        let (public_key, secret) = bytes.split_last_chunk().ok_or(InvalidFile::NotRecoveryKey)?;
        Ok(Self { public_key: public_key.to_vec(), write_secret: Zeroizing::new(*secret) })
    }

    /// Returns the text of a node's file.
    pub fn to_text(&self) -> Zeroizing<String> {
        let secret = Zeroizing::new(hex::encode(self.write_secret.as_slice()));
        [&hex::encode(&self.public_key), secret.as_str(), "\n"].concat().into()
    }

    /// Returns the recovery file's ID, which isn't secret. It covers the write secret, so a corrupt key has another ID.
    pub fn id(&self) -> String {
        let digest = sha256::digest_parts([&self.public_key, self.write_secret.as_slice()]);
        hex::encode(&digest[..8])
    }

    /// Returns a file name that is the same for the same content, and reveals nothing of it.
    pub(super) fn name_of(&self, content: &[u8]) -> String {
        let info: &[&[u8]] = &[b"peat-gateway/recovery/1/name"];
        let key = kdf::derive::<KEY_BYTES>(kdf::ZERO_SALT, self.write_secret.as_slice(), info);
        format!("{}-{}", self.id(), hex::encode(&mac::sign(key.as_slice(), &[content])[..8]))
    }

    pub(super) fn encrypt(&self, content: &[u8]) -> io::Result<Vec<u8>> {
        let no_randomness = |error: random::Error| io::Error::other(error.to_string());
        let ephemeral = PrivateKey::generate().map_err(no_randomness)?;
        let shared = ephemeral.agree(&self.public_key);
        let shared = shared.ok_or_else(|| io::Error::other(InvalidFile::NotRecoveryKey))?;
        let ephemeral = ephemeral.public_key();
        let key = self.content_key(&shared, &ephemeral);
        let encrypted = aead::encrypt(&key, content, MAGIC).map_err(no_randomness)?;
        Ok([MAGIC, &ephemeral, &encrypted.nonce, &encrypted.ciphertext].concat())
    }

    fn content_key(&self, shared: &[u8], ephemeral: &[u8]) -> Zeroizing<[u8; KEY_BYTES]> {
        let info: &[&[u8]] = &[b"peat-gateway/recovery/1/content", ephemeral, &self.public_key];
        kdf::derive(self.write_secret.as_slice(), shared, info)
    }
}
