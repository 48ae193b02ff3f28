//! The join string: everything that a device needs to enroll in a formation and connect to the gateway.
//!
//! It is [`PREFIX`] followed by a JSON object in unpadded base64url, so it needs no quoting in a shell, a URL
//! or YAML. Readers ignore unknown fields. An incompatible change gets a new number in the prefix.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::invisible_chars::is_invisible;
use crate::{MeshGateway, SecretText};

/// The start of every join string. Like a token, it begins with `peat_`, which secret scanners can detect.
pub const PREFIX: &str = "peat_join1_";
/// The start of a join string of any version.
const UNVERSIONED_PREFIX: &str = "peat_join";
/// Maximum size of the text that is parsed, in bytes.
const TEXT_BYTES_MAX: usize = 64 << 10;
/// Length of a mesh ID, in hexadecimal digits.
const MESH_ID_DIGITS: usize = 8;
/// Length of an endpoint ID, in hexadecimal digits.
const ENDPOINT_ID_DIGITS: usize = 64;

/// The contents of a join string.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Join {
    /// The ID of the mesh to enroll in.
    pub mesh_id: String,
    /// The peer at which the device enrolls, and with which it then syncs.
    #[serde(flatten)]
    pub gateway: MeshGateway,
    /// The enrollment token.
    pub token: SecretText,
}

/// Why a text is not a join string. The messages never include the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// The text doesn't have the prefix.
    #[error("it doesn't start with {PREFIX}; use the output of `token create --join`")]
    NoPrefix,
    /// The text is an enrollment token or an API token.
    #[error(
        "it is a token, which lacks the gateway's address; use the output of `token create --join`"
    )]
    BareToken,
    /// The prefix has another version.
    #[error("it has a newer format; upgrade this program")]
    NewerFormat,
    /// The text after the prefix is invalid.
    #[error("it is truncated or altered; copy the whole string again")]
    Corrupt,
}

impl Join {
    /// Returns the join string, which is as secret as the token.
    pub fn encode(&self) -> SecretText {
        let json = Zeroizing::new(serde_json::to_vec(self).expect("strings always serialize"));
        let mut text = PREFIX.to_owned();
        URL_SAFE_NO_PAD.encode_string(&*json, &mut text);
        SecretText::new(text)
    }

    /// Parses a join string. Ignores what copying adds: surrounding quotes, line breaks, spaces and invisible
    /// characters.
    ///
    /// # Errors
    /// See [`JoinError`].
    pub fn parse(text: &str) -> Result<Self, JoinError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(JoinError::Corrupt);
        }
        let is_content = |character: &char| !character.is_whitespace() && !is_invisible(*character);
        let text = Zeroizing::new(text.chars().filter(is_content).collect::<String>());
        let text = text.trim_matches(['"', '\'', '`', '“', '”', '‘', '’']);
        let encoded = text.strip_prefix(PREFIX).ok_or_else(|| wrong_prefix(text))?;
        let json = URL_SAFE_NO_PAD.decode(encoded).map_err(|_| JoinError::Corrupt)?;
        let join = serde_json::from_slice(&Zeroizing::new(json)).ok();
        join.filter(Self::is_complete).ok_or(JoinError::Corrupt)
    }

    fn is_complete(&self) -> bool {
        let is_hex = |text: &str, digits| {
            text.len() == digits && text.bytes().all(|digit| digit.is_ascii_hexdigit())
        };
        let MeshGateway { gateway_id, device_app_id, mesh_addresses } = &self.gateway;
        is_hex(&self.mesh_id, MESH_ID_DIGITS)
            && is_hex(gateway_id, ENDPOINT_ID_DIGITS)
            && !device_app_id.is_empty()
            && !self.token.expose().is_empty()
            && !mesh_addresses.is_empty()
            && mesh_addresses.iter().all(|address| is_address(address))
    }
}

fn wrong_prefix(text: &str) -> JoinError {
    let version = text.strip_prefix(UNVERSIONED_PREFIX).and_then(|rest| rest.split_once('_'));
    match version.and_then(|(version, _)| version.parse::<u32>().ok()) {
        Some(2..) => JoinError::NewerFormat,
        _ if text.starts_with(UNVERSIONED_PREFIX) => JoinError::Corrupt,
        _ if text.starts_with("peat_") => JoinError::BareToken,
        _ => JoinError::NoPrefix,
    }
}

/// Returns whether `text` is `host:port`, and therefore safe to print.
fn is_address(text: &str) -> bool {
    let is_host = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte);
    text.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty()
            && host.bytes().all(is_host)
            && port.parse().is_ok_and(|port: u16| port > 0)
    })
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;

    /// The seeds of the generated cases. A failure names its seed.
    const SEEDS: std::ops::Range<u64> = 0..2000;

    fn generate(rng: &mut Rng) -> Join {
        let hex = |rng: &mut Rng, digits| (0..digits).map(|_| rng.digit(16)).collect::<String>();
        let hosts = ["192.0.2.7", "[2001:db8::1]", "gw-1.example.org"];
        let address = |rng: &mut Rng| format!("{}:{}", hosts[rng.usize(..3)], rng.u16(1..));
        let gateway = MeshGateway {
            gateway_id: hex(rng, ENDPOINT_ID_DIGITS),
            device_app_id: (0..rng.usize(1..20)).map(|_| rng.char(..)).collect(),
            mesh_addresses: (0..rng.usize(1..5)).map(|_| address(rng)).collect(),
        };
        let token = SecretText::new(format!("peat_01J9ZQ_canary{}", hex(rng, 34)));
        Join { mesh_id: hex(rng, MESH_ID_DIGITS), gateway, token }
    }

    fn wrap(json: &[u8]) -> String {
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(json))
    }

    #[test]
    fn join_string_survives_copying_and_needs_no_quoting() {
        for seed in SEEDS {
            let rng = &mut Rng::with_seed(seed);
            let join = generate(rng);
            let mut text = join.encode().expose().to_owned();
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
            assert!(text.bytes().all(is_plain), "seed {seed}");
            assert!(!format!("{join:?}").contains("canary"), "seed {seed}");
            let noise = ["\r\n", " ", "\t", "\u{a0}", "\u{200b}", "\u{feff}"];
            text.insert_str(rng.usize(..=text.len()), noise[rng.usize(..noise.len())]);
            assert_eq!(Join::parse(&format!("\u{feff} “{text}”\r\n")), Ok(join), "seed {seed}");
        }
    }

    #[test]
    fn truncated_join_string_is_rejected() {
        for seed in SEEDS {
            let rng = &mut Rng::with_seed(seed);
            let text = generate(rng).encode();
            let (truncated, _) =
                text.expose().split_at(rng.usize(PREFIX.len()..text.expose().len()));
            assert_eq!(Join::parse(truncated), Err(JoinError::Corrupt), "seed {seed}");
        }
    }

    #[test]
    fn mutated_join_string_is_rejected_or_still_well_formed() {
        let mut accepted = 0;
        for seed in SEEDS {
            let rng = &mut Rng::with_seed(seed);
            let join = generate(rng);
            let mut json = serde_json::to_vec(&join).unwrap();
            let mut text = join.encode().expose().as_bytes().to_vec();
            for bytes in [&mut json, &mut text] {
                let start = rng.usize(..bytes.len());
                let end = (start + rng.usize(..3)).min(bytes.len());
                let inserted: Vec<u8> = (0..rng.usize(..3)).map(|_| rng.u8(..)).collect();
                bytes.splice(start..end, inserted);
            }
            for mutated in [wrap(&json), String::from_utf8_lossy(&text).into_owned()] {
                let Ok(parsed) = Join::parse(&mutated) else { continue };
                accepted += 1;
                // These two become a directory name and part of a message.
                assert!(u32::from_str_radix(&parsed.mesh_id, 16).is_ok(), "seed {seed}");
                let addresses = parsed.gateway.mesh_addresses.concat();
                assert!(addresses.bytes().all(|byte| byte.is_ascii_graphic()), "seed {seed}");
                assert_eq!(Join::parse(parsed.encode().expose()), Ok(parsed), "seed {seed}");
            }
        }
        assert!((1..SEEDS.end).contains(&accepted), "{accepted} mutations were accepted");
    }

    #[test]
    fn format_is_stable_and_errors_name_the_mistake() {
        let id = "ab".repeat(32);
        let json = format!(
            r#"{{"mesh_id":"0123ABCD","gateway_id":"{id}","device_app_id":"field",
            "mesh_addresses":["gw:11204"],"token":"peat_a_b","added_later":1}}"#
        );
        assert_eq!(Join::parse(&wrap(json.as_bytes())).unwrap().token.expose(), "peat_a_b");
        for (text, error) in [
            (String::new(), JoinError::NoPrefix),
            ("peat_01J9ZQ_abcdef".into(), JoinError::BareToken),
            ("peat_join2_e30".into(), JoinError::NewerFormat),
            (wrap(json.replace("0123ABCD", "../../..").as_bytes()), JoinError::Corrupt),
            (wrap(json.replace(":11204", "").as_bytes()), JoinError::Corrupt),
        ] {
            assert_eq!(Join::parse(&text), Err(error), "{text}");
        }
    }
}
