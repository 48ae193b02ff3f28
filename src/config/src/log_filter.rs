//! Parses the log filter, accepting the level names that other servers use.
//!
//! The underlying parser treats an unknown word as a module name, so `warning` would silence all output.

use std::borrow::Cow;

use tracing_subscriber::EnvFilter;

/// Accepted level names and their canonical forms.
const LEVELS: &[(&str, &str)] = &[
    ("error", "error"),
    ("err", "error"),
    ("critical", "error"),
    ("fatal", "error"),
    ("warn", "warn"),
    ("warning", "warn"),
    ("info", "info"),
    ("information", "info"),
    ("notice", "info"),
    ("debug", "debug"),
    ("verbose", "debug"),
    ("trace", "trace"),
    ("all", "trace"),
    ("off", "off"),
    ("none", "off"),
    ("0", "off"),
    ("1", "error"),
    ("2", "warn"),
    ("3", "info"),
    ("4", "debug"),
    ("5", "trace"),
];

/// Parses a filter and returns its canonical form: comma-separated levels and `module=level` directives.
///
/// # Errors
/// A directive is neither a level nor `module=level`; the message lists the levels.
pub(super) fn read(text: &str) -> Result<String, String> {
    // Span fields contain their own `=`.
    let filter = if text.contains('[') {
        Cow::Borrowed(text)
    } else {
        let directives = text.split([',', ';', '\n']).map(str::trim);
        let directives = directives.filter(|directive| !directive.is_empty()).map(directive);
        Cow::Owned(directives.collect::<Result<Vec<_>, _>>()?.join(","))
    };
    match EnvFilter::builder().parse(&filter) {
        Ok(_) => Ok(filter.into_owned()),
        Err(error) => Err(format!("{text:?} is not a valid filter: {error}")),
    }
}

fn directive(text: &str) -> Result<String, String> {
    let (module, level) = match text.split_once('=') {
        Some((module, level)) => (Some(module.trim()), level.trim()),
        None => (None, text),
    };
    let known = LEVELS.iter().find(|(name, _)| name.eq_ignore_ascii_case(level));
    match (module, known) {
        (None, Some((_, level))) => Ok((*level).to_owned()),
        // Hyphens in a package name are underscores in its module name.
        (Some(module), Some((_, level))) => Ok(format!("{}={level}", module.replace('-', "_"))),
        (None, None) if text.contains("::") || text.starts_with("peat_gateway") => {
            Ok(text.to_owned())
        }
        _ => Err(format!(
            "{level:?} is not a log level: the levels are error, warn, info, debug, trace and off, used alone or \
             as module=level"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_level_names_and_separators_are_accepted() {
        for (text, filter) in [
            ("warning", "warn"),
            ("INFO", "info"),
            ("info;peat_gateway=debug", "info,peat_gateway=debug"),
            ("info, openraft = Error,", "info,openraft=error"),
            ("peat-gateway=verbose", "peat_gateway=debug"),
            ("peat_gateway::mesh", "peat_gateway::mesh"),
            ("info,[request{id=5}]=trace", "info,[request{id=5}]=trace"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(filter));
        }
    }

    #[test]
    fn unknown_level_is_rejected_with_the_valid_levels() {
        for text in ["loud", "info,peat_gateway=loud", "info debug", "peat:debug"] {
            let error = read(text).unwrap_err();
            assert!(error.contains("error, warn, info, debug, trace and off"), "{error}");
        }
    }
}
