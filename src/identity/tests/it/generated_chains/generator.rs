//! Generates random chains with their CRLs. Each defect is rare, so that it is often the only one in its chain.

use fastrand::Rng;
use ring::signature::{Ed25519KeyPair, KeyPair};

use super::der::*;

/// The time of verification, in the middle of 2030.
pub(super) const NOW_S: u64 = 1_909_000_000;
pub(super) const ANY_POLICY: &str = "2.5.29.32.0";
pub(super) const POLICIES: [&str; 2] = ["1.2.3.1", "1.2.3.2"];

const COMMON_NAME: &str = "2.5.4.3";
const UNIT: &str = "2.5.4.11";
const SUBJECT_KEY_ID: &str = "2.5.29.14";
const KEY_USAGE: &str = "2.5.29.15";
const ALTERNATIVE_NAMES: &str = "2.5.29.17";
const BASIC_CONSTRAINTS: &str = "2.5.29.19";
const REASON_CODE: &str = "2.5.29.21";
const DELTA_CRL: &str = "2.5.29.27";
const CRL_SCOPE: &str = "2.5.29.28";
const NAME_CONSTRAINTS: &str = "2.5.29.30";
const DISTRIBUTION_POINTS: &str = "2.5.29.31";
const CERTIFICATE_POLICIES: &str = "2.5.29.32";
const POLICY_MAPPINGS: &str = "2.5.29.33";
const AUTHORITY_KEY_ID: &str = "2.5.29.35";
const POLICY_CONSTRAINTS: &str = "2.5.29.36";
const PURPOSES: &str = "2.5.29.37";
const INHIBIT_ANY_POLICY: &str = "2.5.29.54";
const UNKNOWN: &str = "1.2.3.99";
const SERVER_AUTH: &str = "1.3.6.1.5.5.7.3.1";
const CLIENT_AUTH: &str = "1.3.6.1.5.5.7.3.2";

const SIGNS_DATA: u8 = 0x80;
const ENCRYPTS_KEYS: u8 = 0x20;
const SIGNS_CERTIFICATES: u8 = 0x04;
const SIGNS_CRLS: u8 = 0x02;
/// The bit strings of one revocation reason and of all of them.
const REASONS: [&[u8]; 2] = [&[6, 0x40], &[7, 0x7f, 0x80]];

// The forms of a `GeneralName`.
const EMAIL: u8 = 1;
const DNS: u8 = 2;
const DIRECTORY: u8 = 4;
const URI: u8 = 6;
const IP: u8 = 7;

/// The part of validation that a chain exercises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Focus {
    Structure,
    Names,
    Policies,
    RequiredPolicy,
    Revocation,
}

/// A chain and its CRLs, as PEM.
#[derive(Default)]
pub(super) struct Chain {
    pub(super) root: String,
    pub(super) intermediates: String,
    pub(super) leaf: String,
    pub(super) crls: String,
    pub(super) has_delta_crl: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Root,
    Intermediate,
    Leaf,
}

struct Subject {
    role: Role,
    name: Der,
    serial: Vec<u8>,
    key: Ed25519KeyPair,
}

pub(super) struct Generator {
    random: Rng,
    focus: Focus,
    crl_url: String,
    /// The form of most names and constraints in the current chain, so that they apply to each other.
    name_form: u8,
}

impl Generator {
    pub(super) fn new(seed: u64, focus: Focus, crl_url: String) -> Self {
        Self { random: Rng::with_seed(seed), focus, crl_url, name_form: DNS }
    }

    /// Returns a chain whose names occur in no other chain.
    pub(super) fn chain(&mut self) -> Chain {
        self.name_form = self.pick(&[EMAIL, DNS, DIRECTORY, URI, IP]);
        let mut issuer = self.subject(Role::Root);
        let mut chain =
            Chain { root: self.certificate(&issuer, &issuer, false), ..Chain::default() };
        let intermediates = match self.focus {
            Focus::Structure => self.random.usize(0..=3),
            Focus::Names | Focus::Revocation => self.pick(&[0, 1, 1, 2]),
            Focus::Policies | Focus::RequiredPolicy => self.random.usize(1..=3),
        };
        for role in std::iter::repeat_n(Role::Intermediate, intermediates).chain([Role::Leaf]) {
            let mut subject = self.subject(role);
            // A key rollover. OpenSSL would accept a CRL from either key, and the gateway only from the issuer's.
            if role == Role::Intermediate && self.focus != Focus::Revocation && self.one_in(5) {
                subject.name.clone_from(&issuer.name);
            }
            let is_partitioned = self.focus == Focus::Revocation && self.random.bool();
            let certificate = self.certificate(&subject, &issuer, is_partitioned);
            match role {
                Role::Leaf => chain.leaf = certificate,
                _ => chain.intermediates += &certificate,
            }
            if self.focus == Focus::Revocation && !self.has_defect(Focus::Revocation) {
                let is_delta = self.has_defect(Focus::Revocation);
                chain.has_delta_crl |= is_delta;
                chain.crls += &self.crl(&subject, &issuer, is_partitioned, is_delta);
            }
            issuer = subject;
        }
        chain
    }

    fn subject(&mut self, role: Role) -> Subject {
        let unit = self.pick(&["air wing", "air wing", "Air  WING", "air wings"]);
        let unique = self.random.u64(..).to_string();
        let string_type = self.pick(&[UTF8_STRING, PRINTABLE_STRING]);
        // The CRL index hashes serial numbers of 16 bytes or more, and drops the zero that keeps one positive.
        let mut serial = self.pick(&[&[0x7f][..], &[0, 0x80]]).to_vec();
        serial.extend((0..self.pick(&[7, 14, 15, 18])).map(|_| self.random.u8(..)));
        Subject {
            role,
            name: name(string_type, &[(UNIT, unit), (COMMON_NAME, &unique)]),
            serial,
            key: self.key(),
        }
    }

    fn certificate(&mut self, subject: &Subject, issuer: &Subject, is_partitioned: bool) -> String {
        let key_id = extension(SUBJECT_KEY_ID, false, octet_string(subject.key.public_key()));
        let mut extensions = vec![key_id, authority_key_id(issuer)];
        extensions.extend(self.usage(subject.role));
        extensions.extend(match self.focus {
            Focus::Structure => vec![self.unknown_extension(subject.role != Role::Root)],
            Focus::Names => self.names(subject.role),
            Focus::Policies | Focus::RequiredPolicy => self.policies(subject.role),
            Focus::Revocation => vec![self.distribution_point(issuer, is_partitioned)],
        });
        let content = sequence([
            constructed(0, integer([2])),
            integer(&subject.serial),
            algorithm(),
            issuer.name.clone(),
            sequence(self.period(Focus::Structure)),
            subject.name.clone(),
            public_key(&subject.key),
            constructed(3, sequence(extensions)),
        ]);
        let forged = self.has_defect(Focus::Structure).then(|| self.key());
        signed_pem("CERTIFICATE", content, forged.as_ref().unwrap_or(&issuer.key))
    }

    fn usage(&mut self, role: Role) -> Vec<Der> {
        let is_ca = role != Role::Leaf && !self.has_defect(Focus::Structure);
        let has_length = is_ca && self.focus == Focus::Structure && self.one_in(3);
        let basic = sequence([flag(is_ca), only_if(has_length, integer([self.random.u8(0..3)]))]);
        let has_basic = role == Role::Root || !self.has_defect(Focus::Structure);
        let usages = match role {
            Role::Leaf if self.has_defect(Focus::Structure) => ENCRYPTS_KEYS,
            Role::Leaf => SIGNS_DATA,
            _ if self.has_defect(Focus::Structure) => SIGNS_CRLS,
            _ if self.has_defect(Focus::Revocation) => SIGNS_CERTIFICATES,
            _ => SIGNS_CERTIFICATES | SIGNS_CRLS,
        };
        let usages = bit_string(usages.trailing_zeros() as u8, &[usages]);
        let is_for_clients = !self.has_defect(Focus::Structure);
        let purposes = sequence([oid(SERVER_AUTH), only_if(is_for_clients, oid(CLIENT_AUTH))]);
        let has_purposes = role == Role::Leaf || (role == Role::Intermediate && !self.one_in(5));
        vec![
            only_if(has_basic, self.extension(BASIC_CONSTRAINTS, basic)),
            only_if(!self.one_in(5), self.extension(KEY_USAGE, usages)),
            only_if(has_purposes, self.extension(PURPOSES, purposes)),
        ]
    }

    fn names(&mut self, role: Role) -> Vec<Der> {
        let names = sequence((0..self.pick(&[1, 1, 2])).map(|_| self.general_name(false)));
        let lists = self.pick(&[&[0][..], &[1], &[0, 1]]).iter().map(|permitted_or_excluded| {
            let subtrees = (0..self.pick(&[1, 1, 2])).map(|_| sequence([self.general_name(true)]));
            constructed(*permitted_or_excluded, subtrees.collect::<Vec<_>>().concat())
        });
        let constraints = sequence(lists);
        vec![
            only_if(role == Role::Leaf || self.one_in(3), self.extension(ALTERNATIVE_NAMES, names)),
            only_if(
                role != Role::Leaf && !self.one_in(3),
                self.extension(NAME_CONSTRAINTS, constraints),
            ),
        ]
    }

    fn general_name(&mut self, is_constraint: bool) -> Der {
        let form = if self.one_in(8) { self.pick(&[EMAIL, DNS, URI, IP]) } else { self.name_form };
        let host = self.pick(&["a.test", "A.Test", "hq.a.test", "hqa.test"]);
        match (form, is_constraint) {
            (DIRECTORY, _) => {
                let unit = self.pick(&["air wing", " AIR wing", "air wings"]);
                let attributes = &[(UNIT, unit), (UNIT, "crew")][..self.pick(&[1, 1, 1, 2])];
                constructed(form, name(self.pick(&[UTF8_STRING, PRINTABLE_STRING]), attributes))
            }
            (IP, _) => {
                let mut address = vec![10, self.pick(&[0, 1, 128])];
                let mut mask = vec![255, self.pick(&[0, 128, 255])];
                let length = self.pick(&[4, 4, 16]);
                address.resize(length, 0);
                mask.resize(length, 0);
                primitive(form, [address, only_if(is_constraint, mask)].concat())
            }
            (_, true) if self.one_in(3) => primitive(form, format!(".{host}")),
            (EMAIL, _) if !is_constraint || self.random.bool() => {
                primitive(form, format!("{}@{host}", self.pick(&["ann", "bob"])))
            }
            (URI, false) => {
                primitive(form, format!("spiffe://{host}{}", self.pick(&["", "/ann", ":1/a"])))
            }
            _ => primitive(form, host),
        }
    }

    fn policies(&mut self, role: Role) -> Vec<Der> {
        let [one, other] = POLICIES;
        let mut asserted = self.pick(&[&[one][..], &[one], &[other], &[one, other], &[]]).to_vec();
        let (from, to) = self.pick(&[(one, other), (one, other), (other, one)]);
        let has_mapping = role != Role::Leaf && self.one_in(3);
        // In a holder's certificate, anyPolicy doesn't satisfy the gateway's `policies`.
        if self.random.bool() && (role, self.focus) != (Role::Leaf, Focus::RequiredPolicy) {
            asserted.truncate(self.pick(&[0, 0, 2]));
            asserted.push(ANY_POLICY);
            // OpenSSL 3.0 can lose the mapping of a policy that is asserted only through anyPolicy.
            asserted.extend((has_mapping && !asserted.contains(&from)).then_some(from));
        }
        let policies = sequence(asserted.iter().map(|policy| sequence([oid(policy)])));
        let mappings = sequence([sequence([oid(from), oid(to)])]);
        let limits = self.pick(&[&[0][..], &[1], &[0, 1]]).iter();
        let limits = sequence(limits.map(|kind| primitive(*kind, [self.pick(&[0, 0, 1, 2, 3])])));
        let inhibit_after = integer([self.pick(&[0, 0, 1, 2])]);
        vec![
            only_if(!asserted.is_empty(), self.extension(CERTIFICATE_POLICIES, policies)),
            only_if(has_mapping, self.extension(POLICY_MAPPINGS, mappings)),
            only_if(self.random.bool(), self.extension(POLICY_CONSTRAINTS, limits)),
            only_if(self.one_in(3), self.extension(INHIBIT_ANY_POLICY, inhibit_after)),
        ]
    }

    fn distribution_point(&mut self, issuer: &Subject, is_partitioned: bool) -> Der {
        // OpenSSL also applies a point's reasons to a complete CRL, although that covers all of them.
        let reasons = only_if(is_partitioned && self.one_in(6), primitive(1, self.pick(&REASONS)));
        let other = name(UTF8_STRING, &[(COMMON_NAME, "other")]);
        let signer = constructed(2, constructed(DIRECTORY, self.pick(&[&issuer.name, &other])));
        let signer = only_if(is_partitioned && self.one_in(6), signer);
        self.extension(
            DISTRIBUTION_POINTS,
            sequence([sequence([self.partition(1), reasons, signer])]),
        )
    }

    fn crl(
        &mut self,
        subject: &Subject,
        issuer: &Subject,
        is_partitioned: bool,
        is_delta: bool,
    ) -> String {
        let mut entries = Vec::new();
        for _ in 0..self.random.usize(0..4) {
            let mut similar = subject.serial.clone();
            let last = similar.len() - 1;
            similar[self.pick(&[2, last])] ^= 1 << self.random.u8(0..2);
            entries.push(self.entry(&similar));
        }
        if self.one_in(8) {
            entries.insert(self.random.usize(..=entries.len()), self.entry(&subject.serial));
        }
        let extensions = [
            authority_key_id(issuer),
            self.scope(subject, issuer, is_partitioned),
            self.unknown_extension(true),
            only_if(is_delta, self.extension(DELTA_CRL, integer([1]))),
        ];
        let content = sequence([
            integer([1]),
            algorithm(),
            issuer.name.clone(),
            self.period(Focus::Revocation).concat(),
            only_if(!entries.is_empty(), sequence(entries)),
            constructed(0, sequence(extensions)),
        ]);
        let forged = self.has_defect(Focus::Revocation).then(|| self.key());
        signed_pem("X509 CRL", content, forged.as_ref().unwrap_or(&issuer.key))
    }

    fn entry(&mut self, serial: &[u8]) -> Der {
        let reason = extension(REASON_CODE, false, enumerated(self.pick(&[0, 1, 4, 6])));
        let mut extensions = [reason, self.unknown_extension(true)];
        self.random.shuffle(&mut extensions);
        sequence([integer(serial), time(2029), only_if(!self.one_in(3), sequence(extensions))])
    }

    /// Returns a CRL's issuing distribution point, or nothing.
    fn scope(&mut self, subject: &Subject, issuer: &Subject, is_partitioned: bool) -> Der {
        let [users, cas, indirect, attributes] = [1, 2, 4, 5].map(|field| primitive(field, [0xff]));
        let (own, other) = if subject.role == Role::Leaf { (users, cas) } else { (cas, users) };
        let restriction = if self.one_in(10) {
            self.pick(&[&other, &primitive(3, REASONS[0]), &indirect, &attributes]).clone()
        } else {
            // OpenSSL also looks up the root in its own CRL.
            only_if(issuer.role != Role::Root && self.random.bool(), own)
        };
        let number = if self.one_in(12) { 2 } else { 1 };
        let fields = [only_if(is_partitioned, self.partition(number)), restriction].concat();
        only_if(!fields.is_empty(), extension(CRL_SCOPE, true, sequence([fields])))
    }

    /// Returns the name of a distribution point.
    fn partition(&self, number: u8) -> Der {
        constructed(0, constructed(0, primitive(URI, format!("{}?{number}", self.crl_url))))
    }

    fn period(&mut self, focus: Focus) -> [Der; 2] {
        let years = match (self.has_defect(focus), self.has_defect(focus)) {
            (true, _) => [2029, 2030],
            (_, true) => [2031, 2032],
            _ => [self.pick(&[1999, 2030]), self.pick(&[2031, 2049, 2050])],
        };
        years.map(time)
    }

    fn unknown_extension(&mut self, may_be_critical: bool) -> Der {
        let is_critical = may_be_critical && self.has_defect(self.focus);
        only_if(is_critical || self.one_in(4), extension(UNKNOWN, is_critical, integer([1])))
    }

    fn extension(&mut self, id: &str, value: Der) -> Der {
        extension(id, self.random.bool(), value)
    }

    fn key(&mut self) -> Ed25519KeyPair {
        let seed = [(); 32].map(|()| self.random.u8(..));
        Ed25519KeyPair::from_seed_unchecked(&seed).expect("any seed is a key")
    }

    fn has_defect(&mut self, focus: Focus) -> bool {
        self.focus == focus && self.one_in(30)
    }

    fn one_in(&mut self, cases: u32) -> bool {
        self.random.u32(..cases) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.usize(..choices.len())]
    }
}

fn authority_key_id(issuer: &Subject) -> Der {
    extension(AUTHORITY_KEY_ID, false, sequence([primitive(0, issuer.key.public_key())]))
}
