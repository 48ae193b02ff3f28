//! Parses a query string into the parameter groups of [`peat_gateway_api_types::query`].
//!
//! A route names its groups as a type: `()`, one group, or a tuple of groups. Each group is deserialized from
//! the whole query string, and a parameter that no group declares is rejected. Handlers check ranges and
//! combinations.

use std::collections::BTreeSet;

use axum::http::Uri;
use peat_gateway_control::{Error, Kind};
use serde::de::value::Error as SerdeError;
use serde::de::{DeserializeOwned, DeserializeSeed, Error as _, SeqAccess, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};
use serde_path_to_error::Segment;

/// Maximum length of a parameter name in an error message. Longer names are truncated.
const NAME_BYTES_MAX: usize = 64;

/// A request's query string, which has no duplicate parameters.
#[derive(Default)]
pub(super) struct QueryString<'a> {
    text: &'a str,
    /// The parameters of the groups that have been parsed so far.
    declared: Vec<&'static str>,
}

impl<'a> QueryString<'a> {
    /// Returns the URI's query string, or an error if it repeats a parameter.
    pub(super) fn new(uri: &'a Uri) -> Result<Self, Error> {
        let query = Self { text: uri.query().unwrap_or_default(), declared: Vec::new() };
        let mut names = BTreeSet::new();
        match query.pairs().find_map(|(name, _)| names.replace(name)) {
            Some(name) => Err(invalid_parameter(&name, "was specified twice")),
            None => Ok(query),
        }
    }

    /// Parses a group, or a tuple of groups.
    pub(super) fn parse<P: DeserializeOwned>(&mut self) -> Result<P, Error> {
        serde_path_to_error::deserialize(self).map_err(|error| {
            match error.path().iter().next_back() {
                Some(Segment::Map { key }) => invalid_parameter(key, &expectation(error.inner())),
                // The error type is `serde_urlencoded`'s choice, and names a missing field only in its text.
                _ => match error.inner().to_string().strip_prefix("missing field ") {
                    Some(name) => invalid_parameter(name.trim_matches('`'), "is required"),
                    None => {
                        Error::internal(format!("failed to parse the query parameters: {error}"))
                    }
                },
            }
        })
    }

    /// Rejects a parameter that none of the parsed groups declares.
    pub(super) fn finish(self) -> Result<(), Error> {
        let names = self.pairs().map(|(name, _)| name);
        match names.filter(|name| !self.declared.contains(&&**name)).min() {
            Some(name) => {
                let error = invalid_parameter(&name, "is not supported by this endpoint");
                Err(Error { subcode: Some("unknown_parameter"), ..error })
            }
            None => Ok(()),
        }
    }

    fn pairs(&self) -> form_urlencoded::Parse<'a> {
        form_urlencoded::parse(self.text.as_bytes())
    }
}

// `#[serde(flatten)]` can't combine groups: it buffers every value as a string, which breaks numbers and
// booleans, and it doesn't support `deny_unknown_fields`.
impl<'de> Deserializer<'de> for &mut QueryString<'de> {
    type Error = SerdeError;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, SerdeError> {
        self.declared.extend(fields);
        serde_urlencoded::Deserializer::new(self.pairs()).deserialize_map(visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(
        self,
        _len: usize,
        visitor: V,
    ) -> Result<V::Value, SerdeError> {
        visitor.visit_seq(self)
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, SerdeError> {
        visitor.visit_unit()
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, SerdeError> {
        Err(SerdeError::custom("a parameter group must be a struct with named fields"))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option
        unit_struct newtype_struct seq tuple_struct map enum identifier ignored_any
    }
}

// The sequence has no end, because a tuple reads only as many elements as it has.
impl<'de> SeqAccess<'de> for QueryString<'de> {
    type Error = SerdeError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, SerdeError> {
        seed.deserialize(self).map(Some)
    }
}

/// Describes the value that a parameter requires. `serde_urlencoded` reports its errors only as text.
fn expectation(error: &SerdeError) -> String {
    let message = error.to_string();
    if let Some((_, variants)) = message.rsplit_once(", expected ") {
        format!("must be {}", variants.replace('`', "'"))
    } else if message.contains("`true` or `false`") {
        "must be 'true' or 'false'".to_owned()
    } else if ["digit", "integer", "number"].iter().any(|word| message.contains(word)) {
        "is not a number in the valid range".to_owned()
    } else {
        format!("is invalid: {message}")
    }
}

/// Returns the error for a query parameter. `problem` completes a sentence whose subject is the parameter.
pub(super) fn invalid_parameter(name: &str, problem: &str) -> Error {
    let name = name.get(..name.floor_char_boundary(NAME_BYTES_MAX)).unwrap_or_default();
    Error::new(Kind::Invalid, "invalid_query", format!("the query parameter '{name}' {problem}"))
}
