//! Decrypts an `EncryptedAssertion` (XML Encryption 1.1): RSA-OAEP for the key, AES-GCM or AES-CBC for the data.
//!
//! CBC is malleable, so a sender who can tell why a modified ciphertext failed can recover the plaintext (Jager
//! and Somorovsky, 2011). [`Ciphertext::read`] therefore reports only problems that are visible without a key,
//! and [`Ciphertext::decrypt`] reports no reason.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use openssl::encrypt::Decrypter;
use openssl::error::ErrorStack;
use openssl::hash::MessageDigest;
use openssl::rsa::Padding;
use openssl::symm::{Cipher, Crypter, Mode, decrypt_aead};
use zeroize::Zeroizing;

use super::Rejection;
use super::keys::Key;
use super::xml::{Element, SIGNATURE};

const ENCRYPTION: &str = "http://www.w3.org/2001/04/xmlenc#";
const ENCRYPTION_11: &str = "http://www.w3.org/2009/xmlenc11#";
const OAEP: &str = "http://www.w3.org/2009/xmlenc11#rsa-oaep";
const OAEP_MGF1P: &str = "http://www.w3.org/2001/04/xmlenc#rsa-oaep-mgf1p";
/// The algorithms that the gateway's metadata advertises, in order of preference.
pub(super) const ALGORITHMS: [&str; 6] = [
    "http://www.w3.org/2009/xmlenc11#aes256-gcm",
    "http://www.w3.org/2009/xmlenc11#aes128-gcm",
    "http://www.w3.org/2001/04/xmlenc#aes256-cbc",
    "http://www.w3.org/2001/04/xmlenc#aes128-cbc",
    OAEP,
    OAEP_MGF1P,
];
/// Maximum number of `EncryptedKey` elements, because each costs a private-key operation. More are rejected.
const WRAPPED_KEYS_MAX: usize = 4;
const BLOCK_BYTES: usize = 16;
const GCM_NONCE_BYTES: usize = 12;
const GCM_TAG_BYTES: usize = 16;

/// An encrypted assertion whose algorithms are supported.
pub(super) struct Ciphertext {
    cipher: Cipher,
    is_gcm: bool,
    data: Vec<u8>,
    wrapped_keys: Vec<WrappedKey>,
}

struct WrappedKey {
    digest: MessageDigest,
    mask_digest: MessageDigest,
    label: Vec<u8>,
    value: Vec<u8>,
}

impl Ciphertext {
    pub(super) fn read(assertion: &Element) -> Result<Self, Rejection> {
        let data = assertion.one(ENCRYPTION, "EncryptedData")?;
        let method = algorithm(data.one(ENCRYPTION, "EncryptionMethod")?);
        let (cipher, is_gcm) =
            match (method.strip_prefix(ENCRYPTION_11), method.strip_prefix(ENCRYPTION)) {
                (Some("aes128-gcm"), _) => (Cipher::aes_128_gcm(), true),
                (Some("aes192-gcm"), _) => (Cipher::aes_192_gcm(), true),
                (Some("aes256-gcm"), _) => (Cipher::aes_256_gcm(), true),
                (_, Some("aes128-cbc")) => (Cipher::aes_128_cbc(), false),
                (_, Some("aes192-cbc")) => (Cipher::aes_192_cbc(), false),
                (_, Some("aes256-cbc")) => (Cipher::aes_256_cbc(), false),
                _ => return Err(unsupported("encryption", "AES-GCM or AES-CBC")),
            };
        // Okta puts the key next to the data, and other providers put it inside.
        let wrapped_keys = assertion.anywhere("EncryptedKey");
        if !(1..=WRAPPED_KEYS_MAX).contains(&wrapped_keys.len()) {
            return Err(
                format!("it must have 1 to {WRAPPED_KEYS_MAX} EncryptedKey elements").into()
            );
        }
        let wrapped_keys =
            wrapped_keys.into_iter().map(WrappedKey::read).collect::<Result<_, _>>()?;
        Ok(Self { cipher, is_gcm, data: cipher_value(data)?, wrapped_keys })
    }

    /// Returns the plaintext. With CBC, it may have been modified, so the caller must verify a signature.
    pub(super) fn decrypt(&self, keys: &[Key]) -> Option<String> {
        let pairs = keys.iter().flat_map(|key| self.wrapped_keys.iter().map(move |one| (key, one)));
        let key = pairs
            .filter_map(|(key, wrapped)| wrapped.decrypt(key).ok())
            .find(|key| key.len() == self.cipher.key_len())?;
        let plaintext = if self.is_gcm { self.decrypt_gcm(&key) } else { self.decrypt_cbc(&key) };
        String::from_utf8(plaintext?).ok()
    }

    fn decrypt_gcm(&self, key: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = self.data.split_at_checked(GCM_NONCE_BYTES)?;
        let (data, tag) = rest.split_last_chunk::<GCM_TAG_BYTES>()?;
        decrypt_aead(self.cipher, key, Some(nonce), &[], data, tag).ok()
    }

    /// XML Encryption §5.2 pads with arbitrary bytes and a final count, which OpenSSL's own check would reject.
    fn decrypt_cbc(&self, key: &[u8]) -> Option<Vec<u8>> {
        let (iv, data) = self.data.split_at_checked(BLOCK_BYTES)?;
        let mut crypter = Crypter::new(self.cipher, Mode::Decrypt, key, Some(iv)).ok()?;
        crypter.pad(false);
        let mut plaintext = vec![0; data.len() + BLOCK_BYTES];
        let mut length = crypter.update(data, &mut plaintext).ok()?;
        length += crypter.finalize(&mut plaintext[length..]).ok()?;
        // An invalid count takes the same path as a valid one, and fails later as malformed XML.
        let padding = usize::from(*plaintext[..length].last()?).clamp(1, BLOCK_BYTES);
        plaintext.truncate(length - padding);
        Some(plaintext)
    }
}

impl WrappedKey {
    fn read(key: &Element) -> Result<Self, Rejection> {
        let method = key.one(ENCRYPTION, "EncryptionMethod")?;
        // PKCS #1 v1.5 is excluded because of Bleichenbacher's attack, which could also forge signatures.
        if ![OAEP, OAEP_MGF1P].contains(&algorithm(method)) {
            return Err(unsupported("key transport", "RSA-OAEP"));
        }
        let mask = method.all(ENCRYPTION_11, "MGF").next().filter(|_| algorithm(method) == OAEP);
        let label = method.all(ENCRYPTION, "OAEPparams").next();
        Ok(Self {
            digest: digest(method.all(SIGNATURE, "DigestMethod").next())?,
            mask_digest: digest(mask)?,
            label: label.map(decode).transpose()?.unwrap_or_default(),
            value: cipher_value(key)?,
        })
    }

    fn decrypt(&self, key: &Key) -> Result<Zeroizing<Vec<u8>>, ErrorStack> {
        let mut decrypter = Decrypter::new(&key.private)?;
        decrypter.set_rsa_padding(Padding::PKCS1_OAEP)?;
        decrypter.set_rsa_oaep_md(self.digest)?;
        decrypter.set_rsa_mgf1_md(self.mask_digest)?;
        if !self.label.is_empty() {
            decrypter.set_rsa_oaep_label(&self.label)?;
        }
        let mut plaintext = Zeroizing::new(vec![0; key.private.size()]);
        let length = decrypter.decrypt(&self.value, &mut plaintext)?;
        plaintext.truncate(length);
        Ok(plaintext)
    }
}

/// Returns the hash of a `DigestMethod` or an `MGF`. OAEP doesn't rely on collision resistance, so its default,
/// SHA-1, is safe here.
fn digest(method: Option<&Element>) -> Result<MessageDigest, Rejection> {
    let name = method.map_or("sha1", |method| algorithm(method).rsplit('#').next().unwrap_or(""));
    match name.trim_start_matches("mgf1") {
        "sha1" => Ok(MessageDigest::sha1()),
        "sha256" => Ok(MessageDigest::sha256()),
        "sha384" => Ok(MessageDigest::sha384()),
        "sha512" => Ok(MessageDigest::sha512()),
        _ => Err(unsupported("RSA-OAEP digest", "SHA-256")),
    }
}

fn algorithm(method: &Element) -> &str {
    method.attribute("Algorithm").unwrap_or_default()
}

/// A `CipherReference`, which would make the gateway fetch a URL, isn't supported.
fn cipher_value(parent: &Element) -> Result<Vec<u8>, Rejection> {
    decode(parent.one(ENCRYPTION, "CipherData")?.one(ENCRYPTION, "CipherValue")?)
}

fn decode(element: &Element) -> Result<Vec<u8>, Rejection> {
    let compact: String = element.text.split_whitespace().collect();
    STANDARD.decode(compact).map_err(|_| format!("its {} isn't base64", element.name).into())
}

fn unsupported(purpose: &str, supported: &str) -> Rejection {
    Rejection::Invalid(format!(
        "its {purpose} algorithm isn't accepted: configure the provider to use {supported}"
    ))
}
