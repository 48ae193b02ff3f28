//! Finds the one assertion that the provider signed.
//!
//! Signature wrapping requires a second assertion, or a signature that is detached from the signed
//! element. Only the structure in SAML core §5.4 is accepted, which allows neither.

use saml_rs::crypto::verify_signature;

use super::Rejection;
use super::xml::{ASSERTION, Element, PROTOCOL, SIGNATURE};

pub(super) const RSA_SHA256: &str = "http://www.w3.org/2001/04/xmldsig-more#rsa-sha256";
pub(super) const SHA256: &str = "http://www.w3.org/2001/04/xmlenc#sha256";
pub(super) const EXCLUSIVE: &str = "http://www.w3.org/2001/10/xml-exc-c14n#";
pub(super) const ENVELOPED: &str = "http://www.w3.org/2000/09/xmldsig#enveloped-signature";
const METHODS: [&str; 6] = [
    RSA_SHA256,
    "http://www.w3.org/2001/04/xmldsig-more#rsa-sha384",
    "http://www.w3.org/2001/04/xmldsig-more#rsa-sha512",
    "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha256",
    "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha384",
    "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha512",
];
const DIGESTS: [&str; 3] = [
    SHA256,
    "http://www.w3.org/2001/04/xmldsig-more#sha384",
    "http://www.w3.org/2001/04/xmlenc#sha512",
];
/// Other transforms, such as XPath, could leave parts of the assertion unsigned.
const TRANSFORMS: [&str; 2] = [ENVELOPED, EXCLUSIVE];

/// Returns the assertion of `root`, which was parsed from `xml`, if one of `certificates` signed
/// the assertion or the enclosing response.
pub(super) fn signed_assertion<'a>(
    xml: &str,
    root: &'a Element,
    certificates: &[String],
) -> Result<&'a Element, Rejection> {
    let assertion = if root.is(PROTOCOL, "Response") {
        root.one(ASSERTION, "Assertion")?
    } else if root.is(ASSERTION, "Assertion") {
        root
    } else {
        return Err("it is not a SAML 2.0 Response or Assertion".into());
    };
    if root.anywhere("Assertion").len() != 1 {
        return Err("it must have exactly one Assertion".into());
    }
    if root.is(PROTOCOL, "Response") {
        verify(xml, root, &[root, assertion], certificates)?
    } else {
        verify(xml, root, &[root], certificates)?
    }
    Ok(assertion)
}

/// Verifies that one of `certificates` signed one of the `signable` elements of `root`, and that no other
/// element has a signature.
pub(super) fn verify(
    xml: &str,
    root: &Element,
    signable: &[&Element],
    certificates: &[String],
) -> Result<(), Rejection> {
    let mut well_placed = 0;
    for signed in signable {
        if let Ok(signature) = signed.one(SIGNATURE, "Signature") {
            check_structure(signature, signed)?;
            well_placed += 1;
        }
    }
    if root.anywhere("Signature").len() != well_placed {
        return Err("a signature is in an unexpected location".into());
    }
    if well_placed == 0 {
        return Err("it isn't signed: configure the provider to sign assertions".into());
    }
    // The library verifies the first signature. Each of the two possible ones covers the assertion.
    match verify_signature(xml, certificates) {
        Ok((true, Some(_))) => Ok(()),
        _ => Err(Rejection::UnknownKey),
    }
}

/// Checks that a signature covers its entire enclosing element and uses strong algorithms.
fn check_structure(signature: &Element, signed: &Element) -> Result<(), Rejection> {
    let reference = signature.one(SIGNATURE, "SignedInfo")?.one(SIGNATURE, "Reference")?;
    let target = reference.attribute("URI").and_then(|uri| uri.strip_prefix('#'));
    if target.is_none_or(str::is_empty)
        || target != signed.attribute("ID")
        || signature.anywhere("Reference").len() != 1
        || signature.anywhere("Transform").len() > TRANSFORMS.len()
        || !signature.anywhere("Object").is_empty()
    {
        return Err("a signature must cover exactly its enclosing element".into());
    }
    let allowed: [(&str, &[&str]); 4] = [
        ("SignatureMethod", &METHODS),
        ("DigestMethod", &DIGESTS),
        ("CanonicalizationMethod", &[EXCLUSIVE]),
        ("Transform", &TRANSFORMS),
    ];
    for (name, algorithms) in allowed {
        let is_allowed = |step: &Element| {
            step.attribute("Algorithm").is_some_and(|used| algorithms.contains(&used))
        };
        if !signature.anywhere(name).into_iter().all(is_allowed) {
            let preferred = algorithms[0];
            let why =
                format!("its {name} isn't accepted: configure the provider to use {preferred}");
            return Err(why.into());
        }
    }
    Ok(())
}
