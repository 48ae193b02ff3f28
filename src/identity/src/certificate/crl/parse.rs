//! A streaming parser of CRLs, whose memory use doesn't depend on the size of the input. All functions block.

use std::io::Read;

use x509_cert::der::Decode;
use x509_cert::der::oid::db::rfc5280::{
    ID_CE_DELTA_CRL_INDICATOR, ID_CE_ISSUING_DISTRIBUTION_POINT,
};
use x509_cert::ext::pkix::KeyUsages;
use x509_cert::ext::{Extension, Extensions};
use x509_cert::name::Name;
use x509_cert::time::Time;

use super::signature::SignedContent;
use super::{Blob, Crl, Header, index, pem};
use crate::certificate::crl_error::CrlError;
use crate::certificate::x509::{ParsedCertificate, millis};

/// Maximum size of a CRL as DER. A larger one is rejected.
const CRL_BYTES_MAX: u64 = 1 << 30;
/// Maximum size of the input, which can be PEM preceded by a text dump. The rest is ignored.
const INPUT_BYTES_MAX: u64 = 4 << 30;
/// Maximum size of an entry or any other field. A CRL with a larger one is rejected.
const FIELD_BYTES_MAX: usize = 64 << 10;
/// Enough for everything up to the signature algorithm.
const PREFIX_BYTES: usize = 256;
/// Maximum size of a tag and a length.
const TAG_BYTES_MAX: usize = 6;

const BOOLEAN: u8 = 0x01;
const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const SEQUENCE: u8 = 0x30;
const EXTENSIONS: u8 = 0xa0;

/// The encoded OID of `reasonCode`.
const REASON_CODE: &[u8] = &[0x55, 0x1d, 21];
/// The entry extensions that may be critical: `reasonCode`, `holdInstructionCode`, `invalidityDate` and
/// `certificateIssuer`. None of them can revoke a certificate that isn't listed.
const KNOWN_ENTRY_EXTENSIONS: [&[u8]; 4] =
    [REASON_CODE, &[0x55, 0x1d, 23], &[0x55, 0x1d, 24], &[0x55, 0x1d, 29]];
/// The reason `certificateHold`, as an ENUMERATED in an OCTET STRING.
const ON_HOLD: &[u8] = &[4, 3, 0x0a, 1, 6];

/// Reads consecutive CRLs.
pub(in crate::certificate) struct Parser<'a> {
    der: Box<dyn Read + 'a>,
    buffer: Vec<u8>,
    /// The unconsumed part of `buffer`.
    unread: std::ops::Range<usize>,
    /// The number of bytes consumed.
    offset: u64,
    /// Receives the consumed bytes while they are part of `tbsCertList`.
    signed: Option<SignedContent>,
}

/// The fields before a CRL's entries. Nothing in them has been verified.
pub(in crate::certificate) struct Head {
    pub issuer: Name,
    pub this_update_ms: u64,
    pub signed_bytes: u64,
    next_update_ms: Option<u64>,
    algorithm: Vec<u8>,
    signed_end: u64,
    end: u64,
}

impl<'a> Parser<'a> {
    /// Starts reading DER or PEM.
    pub(in crate::certificate) fn new(input: impl Read + 'a) -> Result<Self, CrlError> {
        let der = pem::decoded(input.take(INPUT_BYTES_MAX)).map_err(CrlError::Unreadable)?;
        Ok(Self {
            der,
            buffer: vec![0; 4 * FIELD_BYTES_MAX],
            unread: 0..0,
            offset: 0,
            signed: None,
        })
    }

    /// Whether the input continues after a CRL, other than with white space.
    pub(in crate::certificate) fn has_more(&mut self) -> Result<bool, CrlError> {
        let rest = self.peek(PREFIX_BYTES)?;
        Ok(rest.len() >= PREFIX_BYTES || !rest.trim_ascii().is_empty())
    }

    /// Reads a CRL up to its entries.
    pub(in crate::certificate) fn head(&mut self) -> Result<Head, CrlError> {
        let start = self.offset;
        let prefix = self.peek(PREFIX_BYTES)?;
        let sequence = |bytes| match tag_and_length(bytes) {
            Some(TagAndLength { tag: SEQUENCE, header_bytes, content_bytes }) => {
                Ok((header_bytes, (header_bytes + content_bytes) as u64))
            }
            _ => Err(CrlError::Malformed),
        };
        let (outer, bytes) = sequence(prefix)?;
        if bytes > CRL_BYTES_MAX {
            return Err(CrlError::TooLarge { bytes, bytes_max: CRL_BYTES_MAX });
        }
        let (inner, signed_bytes) = sequence(&prefix[outer..])?;
        let mut fields = &prefix[outer + inner..];
        // Version 1 CRLs omit the version.
        if let [INTEGER, 1, 0 | 1, rest @ ..] = fields {
            fields = rest;
        }
        let (algorithm, rest) = match element(fields) {
            Some(Element { tag: SEQUENCE, content, rest }) => (content.to_vec(), rest),
            Some(Element { tag: EXTENSIONS, .. }) => {
                return Err(CrlError::IsCertificate);
            }
            _ => return Err(CrlError::Malformed),
        };
        let signed_prefix = prefix.len() - rest.len() - outer;
        let signed = SignedContent::new(&algorithm, signed_bytes)?;
        self.consume(outer);
        self.signed = Some(signed);
        self.consume(signed_prefix);

        let signed_end = start + outer as u64 + signed_bytes;
        let issuer = Name::from_der(&self.field()?).map_err(|_| CrlError::Malformed)?;
        let this_update_ms = self.time()?;
        let next_update_ms = match self.next_tag(signed_end)? {
            Some(UTC_TIME | GENERALIZED_TIME) => Some(self.time()?),
            _ => None,
        };
        let end = start + bytes;
        Ok(Head {
            issuer,
            this_update_ms,
            signed_bytes,
            next_update_ms,
            algorithm,
            signed_end,
            end,
        })
    }

    /// Reads the rest of a CRL into an index in `blob`, and verifies that one of `signers` signed it.
    pub(in crate::certificate) fn finish(
        &mut self,
        head: &Head,
        signers: &[ParsedCertificate],
        blob: Blob,
        url: Option<String>,
    ) -> Result<Crl, CrlError> {
        let signers: Vec<_> = (signers.iter())
            .filter(|one| one.fields.subject == head.issuer && one.permits(KeyUsages::CRLSign))
            .collect();
        if signers.is_empty() {
            return Err(CrlError::UnknownIssuer { issuer: head.issuer.to_string() });
        }
        self.signed.as_mut().ok_or(CrlError::Malformed)?.expect_signers(&signers);
        let mut index = index::Writer::new(blob);
        if self.next_tag(head.signed_end)? == Some(SEQUENCE) {
            self.entries(head.signed_end, &mut index)?;
        }
        let scope = match self.next_tag(head.signed_end)? {
            Some(EXTENSIONS) => scope(&self.field()?)?,
            _ => None,
        };
        let signed = self.signed.take().filter(|_| self.offset == head.signed_end);
        let signed = signed.ok_or(CrlError::Malformed)?;
        let algorithm = self.field()?;
        let signature = self.field()?;
        let Some(Element { tag: SEQUENCE, content: algorithm, .. }) = element(&algorithm) else {
            return Err(CrlError::Malformed);
        };
        let Some(Element { tag: BIT_STRING, content: [0, signature @ ..], .. }) =
            element(&signature)
        else {
            return Err(CrlError::Malformed);
        };
        if algorithm != head.algorithm || self.offset != head.end {
            return Err(CrlError::Malformed);
        }
        let signer = signed.signer(&signers, signature);
        let header = Header {
            issuer: hex::encode(&signer.ok_or(CrlError::InvalidSignature)?.der),
            scope,
            this_update_ms: head.this_update_ms,
            next_update_ms: head.next_update_ms,
            entries: index.entries,
            signed_bytes: head.signed_bytes,
            url,
        };
        let (id, blob) = index.finish(&header).map_err(CrlError::NotStored)?;
        Crl::new(id, header, blob)
    }

    fn entries(&mut self, signed_end: u64, index: &mut index::Writer) -> Result<(), CrlError> {
        let start = tag_and_length(self.peek(TAG_BYTES_MAX)?).ok_or(CrlError::Malformed)?;
        self.consume(start.header_bytes);
        let end = self.offset + start.content_bytes as u64;
        if end > signed_end {
            return Err(CrlError::Malformed);
        }
        while self.offset < end {
            let wanted = (end - self.offset).min(FIELD_BYTES_MAX as u64) as usize;
            let mut rest = self.peek(wanted)?.get(..wanted).ok_or(CrlError::Truncated)?;
            while let Some(Element { tag: SEQUENCE, content: fields, rest: after }) = element(rest)
            {
                let (serial, extensions) = entry(fields).ok_or(CrlError::Malformed)?;
                index.add(serial, is_on_hold(extensions)?).map_err(CrlError::NotStored)?;
                rest = after;
            }
            match wanted - rest.len() {
                0 => return Err(CrlError::Malformed),
                parsed => self.consume(parsed),
            }
        }
        Ok(())
    }

    /// Returns the tag of the next field, if it starts before the offset `end`.
    fn next_tag(&mut self, end: u64) -> Result<Option<u8>, CrlError> {
        let is_inside = self.offset < end;
        Ok(self.peek(1)?.first().copied().filter(|_| is_inside))
    }

    /// Consumes a field, and returns it with its tag and length.
    fn field(&mut self) -> Result<Vec<u8>, CrlError> {
        let start = self.peek(TAG_BYTES_MAX)?;
        let why =
            if start.len() < TAG_BYTES_MAX { CrlError::Truncated } else { CrlError::Malformed };
        let length = tag_and_length(start).map(|start| start.header_bytes + start.content_bytes);
        let length = length.filter(|length| *length <= FIELD_BYTES_MAX).ok_or(why)?;
        let field = self.peek(length)?.get(..length).ok_or(CrlError::Truncated)?.to_vec();
        self.consume(length);
        Ok(field)
    }

    fn time(&mut self) -> Result<u64, CrlError> {
        let time = Time::from_der(&self.field()?).map_err(|_| CrlError::Malformed)?;
        Ok(millis(time.to_unix_duration()))
    }

    /// Returns the next bytes: at least `length`, unless the input ends first.
    fn peek(&mut self, length: usize) -> Result<&[u8], CrlError> {
        if self.unread.len() < length {
            self.buffer.copy_within(self.unread.clone(), 0);
            self.unread = 0..self.unread.len();
        }
        while self.unread.len() < length {
            let free = &mut self.buffer[self.unread.end..];
            match self.der.read(free).map_err(CrlError::Unreadable)? {
                0 => break,
                read => self.unread.end += read,
            }
        }
        Ok(&self.buffer[self.unread.clone()])
    }

    /// Consumes bytes that [`Parser::peek`] has returned.
    fn consume(&mut self, length: usize) {
        if let Some(signed) = &mut self.signed {
            signed.update(&self.buffer[self.unread.start..][..length]);
        }
        self.unread.start += length;
        self.offset += length as u64;
    }
}

/// The start of a DER element.
struct TagAndLength {
    tag: u8,
    /// The size of the encoded tag and length.
    header_bytes: usize,
    content_bytes: usize,
}

/// A DER element at the start of some bytes.
struct Element<'b> {
    tag: u8,
    content: &'b [u8],
    /// The bytes after the element.
    rest: &'b [u8],
}

/// Parses the tag and length of the first element.
fn tag_and_length(bytes: &[u8]) -> Option<TagAndLength> {
    let (tag, header_bytes, length) = match *bytes {
        [tag, length @ 0..=0x7f, ..] => (tag, 2, [0, 0, 0, length]),
        [tag, 0x81, a, ..] => (tag, 3, [0, 0, 0, a]),
        [tag, 0x82, a, b, ..] => (tag, 4, [0, 0, a, b]),
        [tag, 0x83, a, b, c, ..] => (tag, 5, [0, a, b, c]),
        [tag, 0x84, a, b, c, d, ..] => (tag, 6, [a, b, c, d]),
        _ => return None,
    };
    Some(TagAndLength { tag, header_bytes, content_bytes: u32::from_be_bytes(length) as usize })
}

/// Parses the first element.
fn element(bytes: &[u8]) -> Option<Element<'_>> {
    let TagAndLength { tag, header_bytes, content_bytes } = tag_and_length(bytes)?;
    let (whole, rest) = bytes.split_at_checked(header_bytes + content_bytes)?;
    Some(Element { tag, content: &whole[header_bytes..], rest })
}

/// Returns an entry's serial number and its extensions.
fn entry(fields: &[u8]) -> Option<(&[u8], &[u8])> {
    let Element { tag: INTEGER, content: serial, rest } = element(fields)? else { return None };
    let Element { tag: UTC_TIME | GENERALIZED_TIME, rest, .. } = element(rest)? else {
        return None;
    };
    let Some(Element { tag: SEQUENCE, content: extensions, .. }) = element(rest) else {
        return Some((serial, &[]));
    };
    Some((serial, extensions))
}

/// Whether an entry's reason is `certificateHold`. Any other entry counts as revoked. An unknown critical extension
/// may affect other certificates too, so it makes the whole CRL unusable (RFC 5280 §5.3).
fn is_on_hold(mut extensions: &[u8]) -> Result<bool, CrlError> {
    let mut is_on_hold = None;
    while let Some(Element { content: extension, rest, .. }) = element(extensions) {
        match element(extension) {
            Some(Element { content: REASON_CODE, rest: value, .. }) => {
                is_on_hold.get_or_insert_with(|| value.ends_with(ON_HOLD));
            }
            Some(Element { content: id, rest: [BOOLEAN, 1, 1..=0xff, ..], .. })
                if !KNOWN_ENTRY_EXTENSIONS.contains(&id) =>
            {
                return Err(CrlError::UnsupportedEntryExtension);
            }
            _ => {}
        }
        extensions = rest;
    }
    Ok(is_on_hold == Some(true))
}

/// Checks a CRL's extensions, and returns its issuing distribution point in hex.
fn scope(field: &[u8]) -> Result<Option<String>, CrlError> {
    let extensions = element(field).and_then(|list| Extensions::from_der(list.content).ok());
    let mut scope = None;
    for Extension { extn_id, critical, extn_value } in extensions.ok_or(CrlError::Malformed)? {
        if extn_id == ID_CE_ISSUING_DISTRIBUTION_POINT {
            scope = Some(hex::encode(extn_value.as_bytes()));
        } else if critical || extn_id == ID_CE_DELTA_CRL_INDICATOR {
            return Err(CrlError::UnsupportedExtension(extn_id));
        }
    }
    Ok(scope)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use rcgen::{
        CertificateParams, CertificateRevocationListParams, Issuer, KeyIdMethod, KeyPair,
        RevocationReason, RevokedCertParams, date_time_ymd,
    };

    use super::*;
    use crate::certificate::CrlBudget;

    fn parse(input: &[u8], signer: &ParsedCertificate) -> Result<Crl, CrlError> {
        let blob =
            Blob::create(None, CrlBudget::new(u64::MAX, None)).map_err(CrlError::NotStored)?;
        let mut parser = Parser::new(input)?;
        let head = parser.head()?;
        parser.finish(&head, std::slice::from_ref(signer), blob, None)
    }

    #[test]
    fn a_changed_or_truncated_crl_is_rejected_without_a_panic() {
        let key = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
        let params = CertificateParams::default();
        let signer = ParsedCertificate::new(params.self_signed(&key).unwrap().der()).unwrap();
        let entry = |serial: u64| RevokedCertParams {
            serial_number: serial.into(),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code: Some(RevocationReason::CertificateHold),
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(2060, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: (1..9).map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = list.signed_by(&Issuer::new(params, key)).unwrap();
        let der = list.der().to_vec();
        let pem = list.pem().unwrap();
        let id = parse(&der, &signer).unwrap().id;
        let edited = format!("\u{feff}Issuer: CA\n{}", pem.replace('\n', " \r\n\t"));
        assert_eq!(parse(edited.as_bytes(), &signer).unwrap().id, id);
        assert!(matches!(parse(&signer.der, &signer), Err(CrlError::IsCertificate)));

        let config = ProptestConfig {
            cases: 1000,
            rng_seed: RngSeed::Fixed(5280),
            failure_persistence: None,
            ..ProptestConfig::default()
        };
        proptest!(config, |(at in 0..der.len(), flipped in 1..=u8::MAX)| {
            let mut changed = der.clone();
            let mut text = pem.clone().into_bytes();
            changed[at] ^= flipped;
            text[at] ^= flipped;
            prop_assert!(parse(&changed, &signer).is_err());
            prop_assert!(parse(&der[..at], &signer).is_err());
            prop_assert!(parse(&text, &signer).ok().is_none_or(|list| list.id == id));
        });
    }
}
