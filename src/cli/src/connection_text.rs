//! Parses URLs and tokens as users type or save them.

use peat_gateway_client::Error;
use peat_gateway_config::Secret;
use peat_gateway_host::saved_text::{trim, unquoted};

/// Splits a list of URLs as users write it.
pub(crate) fn split_urls(text: &str) -> Vec<String> {
    let urls =
        unquoted(text).split([',', ';', ' ', '\n']).map(|url| unquoted(trim(url)).to_owned());
    urls.filter(|url| !url.is_empty()).collect()
}

/// Returns the first token. The gateway's token file may list several, one per line, and all are valid.
pub(crate) fn parse_token(text: &str) -> Result<Secret, Error> {
    let tokens = Secret::parse(text);
    let tokens = tokens.map_err(|why| Error::Usage(format!("the token is {why}")))?;
    Ok(Secret::new(tokens.first()))
}
