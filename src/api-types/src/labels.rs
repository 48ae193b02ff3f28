//! What a device's label may be, which the server and the import both check.

/// Starts the heading of a label's column in an export, so that no label is taken for another column.
pub const LABEL_HEADING_PREFIX: &str = "label.";
/// Maximum size of a label's name.
const NAME_BYTES_MAX: usize = 64;
/// Maximum size of a label's value.
const VALUE_BYTES_MAX: usize = 256;
/// The words of a name that mean a secret.
const SECRET_WORDS: &str = "apikey credential credentials join kek passcode passphrase passwd password pin privatekey \
                            private privkey psk puk pwd secret secrets seed token";
/// How a private key in PEM begins.
const PEM_START: &str = "-----BEGIN";
/// How the gateway's own tokens and join strings, and JSON Web Tokens, begin.
const TOKEN_STARTS: [&str; 2] = ["peat_", "eyJ"];
/// Shorter words aren't taken for tokens, so that a value such as `peat_node` is allowed.
const TOKEN_BYTES_MIN: usize = 32;

/// Why a label is rejected. The messages never include its value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LabelError {
    /// The name is empty or too long.
    #[error("a label's name must have a letter or digit, and at most {NAME_BYTES_MAX} bytes")]
    InvalidName,
    /// The value is too long, or isn't one line.
    #[error("the label `{0}` must be one line of at most {VALUE_BYTES_MAX} bytes")]
    InvalidValue(String),
    /// The name or the value looks like a secret.
    #[error(
        "the label `{0}` looks like a secret, and labels are shown to every viewer; leave it out"
    )]
    Secret(String),
}

/// Returns the one spelling of a name: its words in lowercase, joined by `_`. `Call Sign` becomes `call_sign`.
pub fn normalized(name: &str) -> String {
    let name = name.to_lowercase();
    let words = name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("_")
}

/// Validates and normalizes the name of a label that is to be set.
///
/// # Errors
/// The name is invalid, or is that of a secret.
pub fn parse_name(text: &str) -> Result<String, LabelError> {
    let name = normalized(text);
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        return Err(LabelError::InvalidName);
    }
    let is_secret = |word: &str| SECRET_WORDS.split(' ').any(|secret| secret == word);
    // A `join_date` isn't a join string.
    let is_named_secret = name.rsplit('_').next().is_some_and(is_secret)
        || name.split('_').any(|word| word != "join" && is_secret(word));
    let is_key = name.rsplit('_').next() == Some("key") && !name.contains("pub");
    if is_named_secret || is_key || name == "join_string" {
        return Err(LabelError::Secret(name));
    }
    Ok(name)
}

/// Validates a label's value, and trims it. Returns `None` for an empty one, which removes the label.
///
/// # Errors
/// The value is invalid, or looks like a secret.
pub fn parse_value(name: &str, text: &str) -> Result<Option<String>, LabelError> {
    let value = text.trim();
    let is_secret = |word: &str| {
        let is_token = |prefix: &&str| word.contains(prefix);
        word.contains(PEM_START)
            || (word.len() >= TOKEN_BYTES_MIN && TOKEN_STARTS.iter().any(is_token))
    };
    if value.split_whitespace().any(is_secret) {
        return Err(LabelError::Secret(name.to_owned()));
    }
    if value.len() > VALUE_BYTES_MAX || value.contains(char::is_control) {
        return Err(LabelError::InvalidValue(name.to_owned()));
    }
    Ok((!value.is_empty()).then(|| value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_rejected_by_their_name_or_their_form_and_lookalikes_are_not() {
        for name in
            ["Password", "Wi-Fi PSK", "join", "Join string", "API key", "token (new)", "SIM PIN"]
        {
            assert!(matches!(parse_name(name), Err(LabelError::Secret(_))), "{name}");
        }
        for (heading, name) in
            [("Join date", "join_date"), ("Public key", "public_key"), (" Équipe #", "équipe")]
        {
            assert_eq!(parse_name(heading).as_deref(), Ok(name));
        }
        let secret = "0123456789abcdef".repeat(20);
        for value in
            [format!("use peat_join1_{secret}"), format!("eyJ{secret}"), "-----BEGIN KEY".into()]
        {
            assert_eq!(parse_value("note", &value), Err(LabelError::Secret("note".into())));
        }
        assert_eq!(parse_value("software", " peat_node 0.4 "), Ok(Some("peat_node 0.4".into())));
    }
}
