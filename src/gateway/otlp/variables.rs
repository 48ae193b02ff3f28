//! Reads `OTEL_*` variables and collects their problems.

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

/// The environment, and the problems found in it so far. A getter returns `None` for an invalid value.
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
        self.get(&format!("OTEL_EXPORTER_OTLP_TRACES_{option}"))
            .or_else(|| self.get(&format!("OTEL_EXPORTER_OTLP_{option}")))
    }

    /// Records a problem with a variable.
    pub(super) fn reject<T>(&mut self, variable: Variable<'_>, problem: &str) -> Option<T> {
        self.problems.push(format!("{} {problem}", variable.name));
        None
    }

    /// Returns the one of `choices` that the value names, in any letter case.
    pub(super) fn choice(
        &mut self,
        variable: Option<Variable<'_>>,
        choices: &[&'static str],
    ) -> Option<&'static str> {
        let variable = variable?;
        let found = choices.iter().find(|choice| choice.eq_ignore_ascii_case(variable.value));
        found.copied().or_else(|| {
            let problem = format!("is {:?}; use one of: {}", variable.value, choices.join(", "));
            self.reject(variable, &problem)
        })
    }

    /// Returns a whole number of `unit` within `range`.
    pub(super) fn number(
        &mut self,
        variable: Option<Variable<'_>>,
        range: RangeInclusive<u32>,
        unit: &str,
    ) -> Option<u32> {
        let variable = variable?;
        variable.value.parse().ok().filter(|number| range.contains(number)).or_else(|| {
            let (value, min, max) = (variable.value, range.start(), range.end());
            self.reject(variable, &format!("is {value:?}; use {min} to {max} ({unit})"))
        })
    }

    /// Returns the entries of a list such as `a=1,b=two%20words`. Problems never quote it, because it may be secret.
    pub(super) fn pairs(&mut self, variable: Option<Variable<'_>>) -> Vec<(String, String)> {
        let Some(variable) = variable else { return Vec::new() };
        let entries = (1..).zip(variable.value.split(','));
        let pairs = entries.filter(|(_, entry)| !entry.trim().is_empty()).map(|(number, entry)| {
            pair(entry).or_else(|| {
                let problem = format!(
                    "must be a list of key=value pairs separated by commas, but entry {number} is not such a pair; \
                     write a comma in a value as %2C"
                );
                self.reject(variable, &problem)
            })
        });
        pairs.flatten().collect()
    }
}

fn pair(entry: &str) -> Option<(String, String)> {
    let (key, value) = entry.split_once('=').filter(|(key, _)| !key.trim().is_empty())?;
    let value = percent_decode_str(value.trim()).decode_utf8().ok()?;
    Some((key.trim().to_owned(), value.into_owned()))
}
