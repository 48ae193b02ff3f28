//! Reads `OTEL_*` variables and collects their problems.
//!
//! As the OpenTelemetry specification requires, an invalid choice or number is logged and treated as unset. Other
//! components of a platform may understand it. An invalid endpoint, header or certificate is a problem instead,
//! because ignoring it would send spans elsewhere, or without the intended authentication.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use percent_encoding::percent_decode_str;

/// Maximum configurable timeout or delay: one hour.
pub(super) const DURATION_MS_MAX: u32 = 3_600_000;

/// A variable that is set and isn't blank.
#[derive(Clone, Copy)]
pub(super) struct Variable<'a> {
    pub name: &'a str,
    /// The value, without surrounding whitespace, quotes or a byte order mark.
    pub value: &'a str,
    pub is_quoted: bool,
}

/// The environment, and the problems found in it so far.
pub(super) struct Variables<'a> {
    pub all: &'a BTreeMap<String, String>,
    pub problems: Vec<String>,
}

impl<'a> Variables<'a> {
    /// Returns a variable. An empty value counts as unset, as the specification requires.
    pub(super) fn get(&self, name: &str) -> Option<Variable<'a>> {
        let (name, value) = self.all.get_key_value(name)?;
        let value = value.trim_start_matches('\u{feff}').trim();
        let unquote = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
        let unquoted = ['"', '\''].into_iter().find_map(unquote);
        let value = unquoted.unwrap_or(value).trim();
        (!value.is_empty()).then_some(Variable { name, value, is_quoted: unquoted.is_some() })
    }

    /// Returns an exporter option. The variable for traces takes precedence over the one for all signals.
    pub(super) fn exporter(&self, option: &str) -> Option<Variable<'a>> {
        self.exporters(option).into_iter().next()
    }

    /// Returns the variables that set an exporter option, in order of precedence.
    pub(super) fn exporters(&self, option: &str) -> Vec<Variable<'a>> {
        let named = |signal: &str| self.get(&format!("OTEL_EXPORTER_OTLP_{signal}{option}"));
        named("TRACES_").into_iter().chain(named("")).collect()
    }

    /// Records a problem with a variable.
    pub(super) fn reject<T>(&mut self, variable: Variable<'_>, problem: &str) -> Option<T> {
        self.problems.push(format!("{} {problem}", variable.name));
        None
    }
}

/// Logs that a variable's value is ignored.
pub(super) fn ignore<T>(variable: Variable<'_>, why: &str) -> Option<T> {
    tracing::warn!("ignoring {}, which {why}", variable.name);
    None
}

/// Returns the first of `choices` that one of the variables names, in any letter case.
pub(super) fn choice<'a>(
    variables: impl IntoIterator<Item = Variable<'a>>,
    choices: &[&'static str],
) -> Option<&'static str> {
    variables.into_iter().find_map(|variable| {
        let found = choices.iter().find(|choice| choice.eq_ignore_ascii_case(variable.value));
        found.copied().or_else(|| {
            ignore(
                variable,
                &format!("is {:?}; use one of: {}", variable.value, choices.join(", ")),
            )
        })
    })
}

/// Returns the first value that is a whole number of `unit` within `range`.
pub(super) fn number<'a>(
    variables: impl IntoIterator<Item = Variable<'a>>,
    range: RangeInclusive<u32>,
    unit: &str,
) -> Option<u32> {
    variables.into_iter().find_map(|variable| {
        variable.value.parse::<u32>().ok().filter(|number| range.contains(number)).or_else(|| {
            let value = variable.value;
            let min = range.start();
            let max = range.end();
            ignore(variable, &format!("is {value:?}; use {min} to {max} ({unit})"))
        })
    })
}

/// Returns the entries of a list such as `a=1,b=two%20words`. The error never quotes it, because it may be secret.
pub(super) fn pairs(variable: Variable<'_>) -> Result<Vec<(String, String)>, String> {
    let entries = (1..).zip(variable.value.split(','));
    let pairs = entries.filter(|(_, entry)| !entry.trim().is_empty()).map(|(number, entry)| {
        pair(entry).ok_or_else(|| {
            format!(
                "must be a list of key=value pairs separated by commas, but entry {number} is not such a pair; \
                 write a comma in a value as %2C"
            )
        })
    });
    pairs.collect()
}

fn pair(entry: &str) -> Option<(String, String)> {
    let (key, value) = entry.split_once('=').filter(|(key, _)| !key.trim().is_empty())?;
    let value = percent_decode_str(value.trim()).decode_utf8().ok()?;
    Some((key.trim().to_owned(), value.into_owned()))
}
