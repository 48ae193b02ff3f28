//! Parses XML with the same parser that signature verification uses, so that the gateway reads exactly the
//! signed content.
//!
//! The `saml_rs` tree drops namespaces: it treats `xmlns:NotOnOrAfter="…"`, which a signature doesn't cover, as an
//! attribute. That tree is therefore built only to enforce the limits.

use saml_rs::error::SamlError;
use saml_rs::xml::{XmlLimits, dom};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use uppsala::{Document, NodeId};

pub(super) const ASSERTION: &str = "urn:oasis:names:tc:SAML:2.0:assertion";
pub(super) const PROTOCOL: &str = "urn:oasis:names:tc:SAML:2.0:protocol";
pub(super) const METADATA: &str = "urn:oasis:names:tc:SAML:2.0:metadata";
pub(super) const SIGNATURE: &str = "http://www.w3.org/2000/09/xmldsig#";
pub(super) const POST_BINDING: &str = "urn:oasis:names:tc:SAML:2.0:bindings:HTTP-POST";
pub(super) const REDIRECT_BINDING: &str = "urn:oasis:names:tc:SAML:2.0:bindings:HTTP-Redirect";

/// Maximum size of a document. Larger documents are rejected without being parsed.
pub(super) const BYTES_MAX: usize = 256 * 1024;
/// Maximum nesting depth of elements. Deeper documents are rejected.
const DEPTH_MAX: usize = 32;

/// Why a document can't be parsed, or doesn't have the expected structure.
#[derive(Debug, thiserror::Error)]
pub(super) enum XmlError {
    /// The document is malformed, has a DTD or exceeds a limit.
    #[error(transparent)]
    Screening(Box<SamlError>),
    #[error(transparent)]
    Syntax(uppsala::XmlError),
    #[error("it has no element")]
    Empty,
    #[error("an element has two attributes with the same name")]
    DuplicateAttribute,
    #[error("its {parent} must have exactly one {child}")]
    NotExactlyOne { parent: String, child: &'static str },
}

/// An element with its namespace resolved.
pub(super) struct Element {
    namespace: String,
    pub(super) name: String,
    /// The attributes without a namespace: SAML defines no others.
    attributes: Vec<(String, String)>,
    /// The prefixes and URIs of the namespaces that this element declares.
    pub(super) declarations: Vec<(String, String)>,
    pub(super) children: Vec<Element>,
    /// All text content, trimmed. A comment doesn't terminate the text, because signatures ignore comments.
    pub(super) text: String,
}

impl Element {
    /// Parses a document and returns its root element.
    pub(super) fn parse(xml: &str) -> Result<Self, XmlError> {
        let limits =
            XmlLimits { max_bytes: BYTES_MAX, max_depth: DEPTH_MAX, ..XmlLimits::default() };
        dom::parse_with_limits(xml, limits)
            .map_err(|error| XmlError::Screening(Box::new(error)))?;
        let document = uppsala::parse(xml).map_err(XmlError::Syntax)?;
        Self::read(&document, document.document_element().ok_or(XmlError::Empty)?)
    }

    fn read(document: &Document<'_>, node: NodeId) -> Result<Self, XmlError> {
        let element = document.element(node).ok_or(XmlError::Empty)?;
        let mut attributes = Vec::new();
        for (position, attribute) in element.attributes.iter().enumerate() {
            let name = &attribute.name.local_name;
            // The signature library looks up attributes by local name, and might mistake `x:ID` for `ID`.
            if element.attributes[..position].iter().any(|other| other.name.local_name == *name) {
                return Err(XmlError::DuplicateAttribute);
            }
            if attribute.name.prefix.is_none() {
                attributes.push((name.to_string(), attribute.value.to_string()));
            }
        }
        let children =
            document.children_iter(node).filter(|child| document.element(*child).is_some());
        Ok(Self {
            namespace: element.name.namespace_uri.as_deref().unwrap_or_default().to_owned(),
            name: element.name.local_name.to_string(),
            attributes,
            declarations: (element.namespace_declarations.iter())
                .map(|(prefix, uri)| (prefix.to_string(), uri.to_string()))
                .collect(),
            children: children
                .map(|child| Self::read(document, child))
                .collect::<Result<_, _>>()?,
            text: document.text_content_deep(node).trim().to_owned(),
        })
    }

    pub(super) fn is(&self, namespace: &str, name: &str) -> bool {
        self.namespace == namespace && self.name == name
    }

    pub(super) fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the children with the given name.
    pub(super) fn all(
        &self,
        namespace: &'static str,
        name: &'static str,
    ) -> impl Iterator<Item = &Self> {
        self.children.iter().filter(move |child| child.is(namespace, name))
    }

    /// Returns the only child with the given name, or an error if there is none or more than one.
    pub(super) fn one(
        &self,
        namespace: &'static str,
        name: &'static str,
    ) -> Result<&Self, XmlError> {
        let mut found = self.all(namespace, name);
        match (found.next(), found.next()) {
            (Some(only), None) => Ok(only),
            _ => Err(XmlError::NotExactlyOne { parent: self.name.clone(), child: name }),
        }
    }

    /// Returns the elements with the given name at any depth and in any namespace, including this element.
    pub(super) fn anywhere(&self, name: &str) -> Vec<&Self> {
        let below = self.children.iter().flat_map(|child| child.anywhere(name));
        (self.name == name).then_some(self).into_iter().chain(below).collect()
    }
}

/// Parses a timestamp as Unix time in ms. Times before 1970 become 0.
pub(super) fn time_ms(text: &str) -> Option<u64> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    Some(u64::try_from(time.unix_timestamp_nanos() / 1_000_000).unwrap_or_default())
}

/// Formats Unix time in ms as a UTC timestamp with whole seconds.
pub(super) fn timestamp(unix_ms: u64) -> String {
    let time = i64::try_from(unix_ms / 1000).ok().map(OffsetDateTime::from_unix_timestamp);
    time.and_then(|time| time.ok()?.format(&Rfc3339).ok()).unwrap_or_default()
}
