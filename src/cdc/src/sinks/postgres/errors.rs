//! Describes the errors of Postgres servers, with and without the server's own text.

use peat_gateway_host::causes::chain;
use peat_gateway_host::redaction::summarize;
use tokio_postgres::Error;
use tokio_postgres::error::DbError;

/// The number of characters of an SQLSTATE.
const SQLSTATE_CHARACTERS: usize = 5;
/// The errors that may be logged.
const KNOWN_ERRORS: &[&str] = &[
    "deadlock detected",
    "does not exist",
    "lock timeout",
    "must be owner",
    "no pg_hba.conf entry",
    "no space left on device",
    "password authentication failed",
    "permission denied for database",
    "permission denied for schema",
    "permission denied for table",
    "pg_hba.conf rejects connection",
    "read-only transaction",
    "shutting down",
    "starting up",
    "statement timeout",
    "terminating connection",
    "too many clients",
    "unsupported startup parameter",
];

/// Returns the server's message and hint. The detail is omitted, because it quotes the row.
pub(super) fn error_message(error: &Error) -> String {
    let Some(error) = error.as_db_error() else { return chain(error) };
    let hint = error.hint().map(|hint| format!("; hint: {hint}")).unwrap_or_default();
    format!("{} (SQLSTATE {}){hint}", error.message(), sqlstate(error))
}

/// Describes an error without the server's own text.
pub(super) fn summary(error: &Error) -> String {
    let Some(error) = error.as_db_error() else { return chain(error) };
    format!("{} (SQLSTATE {})", summarize(error.message(), KNOWN_ERRORS), sqlstate(error))
}

/// Returns the server's own text, if the error came from the server.
pub(super) fn response(error: &Error) -> Option<String> {
    let error = error.as_db_error()?;
    let hint = error.hint().map(|hint| format!("; hint: {hint}")).unwrap_or_default();
    Some(format!("{}{hint}", error.message()))
}

/// Returns the error's code. The library accepts any text as one.
pub(super) fn sqlstate(error: &DbError) -> &str {
    Some(error.code().code()).filter(|code| code.len() == SQLSTATE_CHARACTERS).unwrap_or("unknown")
}
