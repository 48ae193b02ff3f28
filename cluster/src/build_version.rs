//! The version by which a node names its build, which also tells the FIPS build from the standard one.

use peat_gateway_crypto::mode::IS_FIPS;

/// Build metadata as Semantic Versioning defines it, so that comparisons of versions ignore it.
const FIPS_SUFFIX: &str = "+fips";

/// Returns this build's version, such as `0.1.2` or `0.1.2+fips`.
pub fn build_version() -> String {
    let suffix = if IS_FIPS { FIPS_SUFFIX } else { "" };
    format!("{}{suffix}", env!("CARGO_PKG_VERSION"))
}

/// Whether a node that reports this version runs the FIPS build.
pub fn is_fips_build(build_version: &str) -> bool {
    build_version.ends_with(FIPS_SUFFIX)
}
