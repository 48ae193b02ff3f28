//! Normalizes the contents of a NATS `.creds` file: a JWT and the seed of its key.

use peat_gateway_host::saved_text::is_invisible;
use zeroize::Zeroizing;

/// Restores the layout that the NATS tools write, which is the only one that the client accepts. Variables,
/// JSON and `$(cat …)` can mangle line breaks. Returns `None` if the JWT or the seed is missing.
pub(super) fn normalize(text: &str) -> Option<Zeroizing<String>> {
    let text = Zeroizing::new(text.replace("\\n", "\n"));
    let jwt = part(&text, "NATS USER JWT")?;
    let seed = part(&text, "USER NKEY SEED")?;
    Some(Zeroizing::new(format!(
        "-----BEGIN NATS USER JWT-----\n{}\n------END NATS USER JWT------\n\n\
         -----BEGIN USER NKEY SEED-----\n{}\n------END USER NKEY SEED------\n",
        jwt.as_str(),
        seed.as_str()
    )))
}

/// Returns the text between a section's BEGIN and END markers.
fn part(text: &str, name: &str) -> Option<Zeroizing<String>> {
    let (_, begun) = text.split_once(&format!("-----BEGIN {name}-----"))?;
    let (content, _) = begun.split_once("-----END ")?;
    // The END marker has one more dash than the BEGIN marker, and neither a JWT nor a seed ends with a dash.
    let content = content.trim_end_matches('-').chars().filter(|c| !is_invisible(*c));
    let content: Zeroizing<String> = Zeroizing::new(content.collect());
    (!content.is_empty()).then_some(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "-----BEGIN NATS USER JWT-----\neyJ0.e30.c2ln\n------END NATS USER JWT------\n\n\
                        -----BEGIN USER NKEY SEED-----\nSUAAAB\n------END USER NKEY SEED------\n";

    #[test]
    fn creds_file_is_normalized_regardless_of_line_breaks() {
        for text in [
            FILE.to_owned(),
            FILE.trim_end().to_owned(),
            format!("\u{feff}{}", FILE.replace('\n', "\r\n")),
            FILE.replace('\n', "\\n"),
            FILE.replace('\n', " "),
            FILE.replace("-----BEGIN USER", "*** IMPORTANT ***\n\n-----BEGIN USER"),
        ] {
            assert_eq!(normalize(&text).expect("a file").as_str(), FILE, "{text}");
        }
        for text in
            ["", "SUAAAB", "-----BEGIN NATS USER JWT-----\neyJ0\n------END NATS USER JWT------"]
        {
            assert!(normalize(text).is_none(), "{text}");
        }
    }
}
