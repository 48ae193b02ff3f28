//! The log's filter, with levels as other servers call them too.
//!
//! The filter's own parser takes an unknown word for a module of that name, so that `warning` would silence everything.

use std::borrow::Cow;

use tracing_subscriber::EnvFilter;

/// What a level may be called, and what it is called here.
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

/// Reads a filter and returns it as the log takes it: levels and `module=level`, separated by commas.
///
/// # Errors
/// A directive is neither a level nor `module=level`; the message lists the levels.
pub(super) fn read(text: &str) -> Result<String, String> {
    // The fields of a span have an `=` of their own.
    let filter = if text.contains('[') {
        Cow::Borrowed(text)
    } else {
        let directives = text.split([',', ';', '\n']).map(str::trim);
        let directives = directives.filter(|directive| !directive.is_empty()).map(directive);
        Cow::Owned(directives.collect::<Result<Vec<_>, _>>()?.join(","))
    };
    match EnvFilter::builder().parse(&filter) {
        Ok(_) => Ok(filter.into_owned()),
        Err(error) => Err(format!("{text:?} is not a filter: {error}")),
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
        // Packages have hyphens where their modules have underscores.
        (Some(module), Some((_, level))) => Ok(format!("{}={level}", module.replace('-', "_"))),
        (None, None) if text.contains("::") || text.starts_with("peat_gateway") => {
            Ok(text.to_owned())
        }
        _ => Err(format!(
            "{level:?} is no level: there are error, warn, info, debug, trace and off, for everything or as \
             module=level"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_known_by_their_usual_names_and_separators() {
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
    fn an_unknown_level_is_refused_with_the_list() {
        for text in ["loud", "info,peat_gateway=loud", "info debug", "peat:debug"] {
            let refused = read(text).unwrap_err();
            assert!(refused.contains("error, warn, info, debug, trace and off"), "{refused}");
        }
    }
}
