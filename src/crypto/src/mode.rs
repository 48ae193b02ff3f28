//! Whether this is the FIPS build, and the checks that such a build must pass before it handles a secret.

use std::fmt;

use crate::library;

/// Whether AWS-LC's FIPS module performs this crate's operations.
pub const IS_FIPS: bool = cfg!(feature = "fips");

/// Returns the name and version of the FIPS module, such as `AWS-LC FIPS 4.3.0`; `None` in the standard build.
pub fn fips_module() -> Option<String> {
    library::module_version().map(|version| format!("AWS-LC FIPS {version}"))
}

/// The FIPS build can't operate in FIPS mode.
#[derive(Debug, PartialEq, Eq)]
pub enum NotInFipsMode {
    /// The module's self-test has failed.
    SelfTest,
    /// The TLS configuration for this purpose allows something that isn't approved.
    Tls(&'static str),
}

impl fmt::Display for NotInFipsMode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SelfTest => formatter.write_str("the FIPS module failed its self-test")?,
            Self::Tls(purpose) => {
                write!(formatter, "the TLS configuration of {purpose} is not in FIPS mode")?;
            }
        }
        formatter.write_str("; install an unmodified FIPS build of peat-gateway")
    }
}

impl std::error::Error for NotInFipsMode {}

#[cfg(feature = "tls")]
impl From<NotInFipsMode> for rustls::Error {
    fn from(error: NotInFipsMode) -> Self {
        Self::General(error.to_string())
    }
}

/// Runs the known-answer tests of all of the module's algorithms. Does nothing in the standard build.
///
/// # Errors
/// A test couldn't be run. If a test gives a wrong answer, the module aborts the process instead.
pub fn self_test() -> Result<(), NotInFipsMode> {
    if library::passes_self_test() { Ok(()) } else { Err(NotInFipsMode::SelfTest) }
}

/// Checks what `fips()` of a rustls configuration or provider has returned. Always succeeds in the standard build.
///
/// # Errors
/// This is the FIPS build, and the configuration isn't in FIPS mode.
pub fn check_tls(purpose: &'static str, is_in_fips_mode: bool) -> Result<(), NotInFipsMode> {
    if IS_FIPS && !is_in_fips_mode { Err(NotInFipsMode::Tls(purpose)) } else { Ok(()) }
}
