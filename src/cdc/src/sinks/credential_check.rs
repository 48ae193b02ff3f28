//! Checks a sink's credentials before they are sealed.

use peat_gateway_cluster::saved_text::trim;

use super::credentials::{SecretText, SinkCredentials, TLS_FIELDS};
use super::tls::Tls;
use super::{Invalid, Kind};

/// Most bytes of one credential; a longer one is refused.
const CREDENTIAL_BYTES_MAX: usize = 8 << 10;
/// Most bytes of a PEM text; a longer one is refused.
const PEM_BYTES_MAX: usize = 64 << 10;

/// Checks the credentials for a kind of sink, and trims the white space that editors and shells
/// leave around a secret.
pub fn checked_credentials(
    mut given: SinkCredentials,
    kind: &dyn Kind,
) -> Result<SinkCredentials, Invalid> {
    let texts = [&mut given.bearer_token, &mut given.user, &mut given.password, &mut given.token];
    let texts = texts.into_iter().flatten().chain(given.headers.values_mut());
    for text in texts.chain(&mut given.signing_secrets) {
        *text = SecretText::new(trim(text.expose()));
    }
    for (field, text) in given.fields() {
        let bytes_max = match TLS_FIELDS.contains(&field) {
            true if kind.takes_certificates() => PEM_BYTES_MAX,
            true => {
                return Err(Invalid::of(field, "is given, but this sink's settings say no TLS"));
            }
            false if kind.credential_fields().contains(&field) => CREDENTIAL_BYTES_MAX,
            false => return Err(Invalid::of(field, "doesn't belong to this kind of sink")),
        };
        if !(1..=bytes_max).contains(&text.len()) {
            return Err(Invalid::of(field, &format!("must have 1 to {bytes_max} bytes")));
        }
    }
    Tls::read(&given)?;
    kind.check_credentials(&mut given)?;
    Ok(given)
}
