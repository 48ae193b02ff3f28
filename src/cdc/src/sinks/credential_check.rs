//! Validates a sink's credentials before they are encrypted.

use peat_gateway_api_types::HttpAccess;
use peat_gateway_host::saved_text::trim;

use super::credentials::{SecretText, SinkCredentials, TLS_FIELDS};
use super::tls::Tls;
use super::{Invalid, Kind};

/// Maximum size of one credential, in bytes.
const CREDENTIAL_BYTES_MAX: usize = 8 << 10;
/// Maximum size of a client's certificate chain or key, in bytes.
const PEM_BYTES_MAX: usize = 64 << 10;
/// Maximum size of a CA bundle, in bytes. Operating systems and cloud providers ship bundles of up to about
/// 230 KiB. With the other credentials, it must fit in a request body and in a command, which have 1 MiB each.
const CA_BYTES_MAX: usize = 512 << 10;

/// Validates the credentials for a sink type, and trims the whitespace that editors and shells leave around
/// secrets.
pub fn validate_credentials(
    mut credentials: SinkCredentials,
    kind: &dyn Kind,
) -> Result<SinkCredentials, Invalid> {
    let texts = [
        &mut credentials.bearer_token,
        &mut credentials.user,
        &mut credentials.password,
        &mut credentials.token,
        &mut credentials.hash_key,
    ];
    let texts = texts.into_iter().flatten().chain(credentials.headers.values_mut());
    for text in texts.chain(&mut credentials.signing_secrets) {
        *text = SecretText::new(trim(text.expose()));
    }
    for (field, text) in credentials.fields() {
        let bytes_max = if TLS_FIELDS.contains(&field) {
            if !kind.accepts_certificates() {
                return Err(Invalid::of(field, "is set, but TLS is not enabled for this sink"));
            }
            if field == "ca" { CA_BYTES_MAX } else { PEM_BYTES_MAX }
        } else if field == "hash_key" || kind.credential_fields().contains(&field) {
            CREDENTIAL_BYTES_MAX
        } else {
            return Err(Invalid::of(field, "is not supported by this sink type"));
        };
        if !(1..=bytes_max).contains(&text.len()) {
            return Err(Invalid::of(field, &format!("must be 1 to {bytes_max} bytes long")));
        }
    }
    Tls::read(&credentials)?;
    kind.check_credentials(&mut credentials)?;
    Ok(credentials)
}

/// Returns the credentials with which a sink signs its requests to AWS.
pub(super) fn aws_credential_fields(access: HttpAccess) -> &'static [&'static str] {
    if access.aws_node_identity { &[] } else { &["user", "password", "token"] }
}

/// Requires an access key, unless the sink uses the nodes' identity.
pub(super) fn check_aws_credentials(
    access: HttpAccess,
    credentials: &SinkCredentials,
) -> Result<(), Invalid> {
    if access.aws_node_identity {
        return Ok(());
    }
    let meaning = "the access key ID and the secret access key, unless aws_node_identity is set";
    require_login(credentials, meaning)
}

/// Requires a user and a password, which stand for `meaning`.
pub(super) fn require_login(credentials: &SinkCredentials, meaning: &str) -> Result<(), Invalid> {
    let login = credentials.login()?.map(drop);
    login.ok_or_else(|| Invalid::of("user", &format!("and password are required: {meaning}")))
}
