//! Credentials that the FIPS build can't use, because the client library would process them outside the module.
//!
//! Each is checked when it is saved, and again when the sink is opened, because the standard build may have saved it.
//! Such a sink then fails with the same message, and its events wait in the journal.

use peat_gateway_crypto::mode::IS_FIPS;

use super::Invalid;
use super::credentials::SinkCredentials;

/// The server chooses between SCRAM, MD5 and plaintext only when the client connects. Channel binding rules out the last
/// two, and with a verified server, SCRAM then runs only inside approved TLS. It is a listed exception (ADR 0077).
pub(super) fn check_postgres(
    credentials: &SinkCredentials,
    is_bound_to_verified_tls: bool,
) -> Result<(), Invalid> {
    if IS_FIPS && credentials.password.is_some() && !is_bound_to_verified_tls {
        let remedy = "add sslmode=verify-full and channel_binding=require to the URL, which rule out MD5, or use a \
                      client certificate (--client-certificate and --client-key)";
        return Err(unusable("password", remedy));
    }
    Ok(())
}

pub(super) fn check_nats(credentials: &SinkCredentials) -> Result<(), Invalid> {
    if IS_FIPS && credentials.creds.is_some() {
        return Err(unusable("creds", "use a client certificate, a user and password, or a token"));
    }
    Ok(())
}

fn unusable(field: &'static str, remedy: &str) -> Invalid {
    let why = "can't be used by the FIPS build, because the client would process it outside the FIPS module";
    Invalid::of(field, &format!("{why}; {remedy}"))
}
