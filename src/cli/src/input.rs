//! Converts what the user typed into the API's types.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use peat_gateway_api_types::Strict;
use peat_gateway_host::saved_text::trim;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{Exit, Failure};

/// Returns a parser for an option that takes one of these words, each of which stands for an API value.
pub(crate) fn one_of<T, const N: usize>(
    words: [(&'static str, T); N],
) -> impl TypedValueParser<Value = T>
where
    T: Clone + Send + Sync + 'static,
{
    PossibleValuesParser::new(words.each_ref().map(|(word, _)| *word)).map(move |typed: String| {
        // The case differs if the option has `ignore_case`.
        let found = words.iter().find(|(word, _)| word.eq_ignore_ascii_case(&typed));
        found.map(|(_, value)| value.clone()).expect("clap accepts only the listed words")
    })
}

/// Converts the JSON of an option into its API type. The error names the option and the field.
pub(crate) fn from_json<T: DeserializeOwned>(option: &str, json: Value) -> Result<T, Failure> {
    serde_path_to_error::deserialize(json)
        .map_err(|error| invalid(format!("invalid {option}: {error}")))
}

/// Like [`from_json`], but omits the parser's message, which may quote a value.
pub(crate) fn from_secret_json<T: DeserializeOwned>(
    option: &str,
    json: Value,
) -> Result<T, Failure> {
    serde_path_to_error::deserialize(json).map_err(|error| {
        invalid(format!(
            "invalid {option}: the field `{}` is unknown or has the wrong type",
            error.path()
        ))
    })
}

/// Reads settings from a response in order to write them back. An unknown one is an error, because it would be reset.
pub(crate) fn stored_setting<T: DeserializeOwned>(stored: &Value) -> Result<Option<T>, Failure> {
    Strict::deserialize(stored).map(|Strict(setting)| setting).map_err(|error| {
        Failure::new(
            Exit::Failed,
            format!("the stored settings require a newer peat-gateway: {error}"),
        )
    })
}

/// Describes why a JSON file can't be read, and where. Omits the parser's message, which may quote a secret.
pub(crate) fn json_problem(error: &serde_json::Error) -> String {
    let what = if error.is_data() { "an unexpected field or value" } else { "invalid JSON" };
    format!("it has {what} at line {}, column {}", error.line(), error.column())
}

/// Returns the failure for input that doesn't fit a request body, with the exit code of a body that the gateway rejects.
pub(crate) fn invalid(message: impl Into<String>) -> Failure {
    Failure::new(Exit::Rejected, message)
}

/// Returns the entries of a list without the stray spaces around them.
pub(crate) fn trimmed(list: &[String]) -> Vec<String> {
    list.iter().map(|entry| trim(entry).to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use peat_gateway_api_types::{Credentials, RuleCondition};
    use serde_json::json;

    use super::*;

    #[test]
    fn invalid_json_fails_like_a_rejected_body_and_names_the_field() {
        let failure =
            from_json::<RuleCondition>("--when", json!({"not": {"claim": 5}})).unwrap_err();
        assert_eq!(failure.exit(), Exit::of_status(422));
        assert!(failure.message().starts_with("invalid --when: not.claim: "), "{failure:?}");
    }

    #[test]
    fn invalid_secret_is_named_but_not_quoted() {
        for name in ["password", "pasword"] {
            let failure =
                from_secret_json::<Credentials>("file", json!({name: 123_456})).unwrap_err();
            assert!(failure.message().contains(name), "{failure:?}");
            assert!(!failure.message().contains("123456"), "{failure:?}");
        }
    }
}
