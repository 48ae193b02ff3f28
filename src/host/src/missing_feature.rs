//! The message for something that this build leaves out.

/// Returns the end of a sentence whose subject needs a Cargo feature that is off, such as "a bucket …".
///
/// The demo is the build that most people meet first, and it has the fewest features, so the remedy covers it too.
#[must_use]
pub fn missing_feature(feature: &str) -> String {
    format!(
        "requires the feature `{feature}`, which this build doesn't include; build with `--features {feature}`, \
         or start the demo with `./task dev --full`"
    )
}
