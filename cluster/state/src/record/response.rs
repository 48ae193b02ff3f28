//! A destination's own words in the stored text of a failure.
//!
//! A destination may quote what it was sent, so its words need the same permission as the content. They always come
//! last, in quotes, which is also how cluster versions before 10 stored a webhook's response.

const START: &str = ": \"";

/// Appends a destination's own words to the gateway's description of a failure.
pub fn with_response(reason: &str, response: &str) -> String {
    format!("{reason}: {response:?}")
}

/// Returns only the gateway's description of a failure.
pub fn without_response(text: &str) -> &str {
    text.split_once(START).map_or(text, |(reason, _)| reason)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn no_part_of_a_response_is_left_in_the_reason(reason in "[a: ]{0,8}", response in "[a: \"]{0,8}") {
            let text = with_response(&reason, &response);
            prop_assert_eq!(without_response(&text), reason.as_str());
        }
    }
}
