//! Gives a token to a librdkafka client. The `rdkafka` crate's callback for that can't pass SASL extensions.

use std::collections::BTreeMap;
use std::ffi::{CString, c_char};

use rdkafka::bindings::rd_kafka_oauthbearer_set_token;
use rdkafka::types::{RDKafka, RDKafkaRespErr};
use zeroize::Zeroizing;

/// A client that can authenticate with OAUTHBEARER.
pub(super) trait Bearer: Send + Sync + 'static {
    /// Returns the library's handle, which is valid for as long as the client.
    fn native(&self) -> *mut RDKafka;
}

/// Makes a client use this token from its next authentication on. Returns whether the library has accepted it, which
/// it doesn't if the token has expired or isn't printable.
#[expect(unsafe_code, reason = "the rdkafka crate doesn't wrap this function with its extensions")]
pub(super) fn set_token(
    client: &dyn Bearer,
    token: &str,
    expires_at_ms: i64,
    extensions: &BTreeMap<String, String>,
) -> bool {
    let texts = extensions.iter().flat_map(|(name, value)| [name.as_str(), value]);
    let Ok(texts) = texts.map(CString::new).collect::<Result<Vec<_>, _>>() else { return false };
    let mut pointers: Vec<*const c_char> = texts.iter().map(|text| text.as_ptr()).collect();
    let token = Zeroizing::new([token.as_bytes(), b"\0"].concat());
    let mut error = [0; 256];
    // SAFETY: The client is borrowed, so its handle is valid, and the function is thread-safe. It copies the strings,
    // which end with NUL, and writes at most `error.len()` bytes.
    let result = unsafe {
        rd_kafka_oauthbearer_set_token(
            client.native(),
            token.as_ptr().cast(),
            expires_at_ms,
            c"peat-gateway".as_ptr(),
            pointers.as_mut_ptr(),
            pointers.len(),
            error.as_mut_ptr(),
            error.len(),
        )
    };
    result == RDKafkaRespErr::RD_KAFKA_RESP_ERR_NO_ERROR
}
