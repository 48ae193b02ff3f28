//! Serializes a document's state.
//!
//! ```text
//!  checkpoint  "PGMS" │ version │ zlib(changes │ n × head │ n × root hash │ n × detached │ the body of each object, by ID)
//!  head        hash │ actor │ seq
//!  detached    ID │ kind │ parent's ID │ 0, key or 1, element's ID
//!  map         n × (key │ values)
//!  sequence    n × (ID │ 0, or 1, mark's name, scalar, or 2 for a mark's end │ values)
//!  values      n × (ID │ kind, or 3, scalar)
//!  ID          actor │ difference from the previous ID's counter
//!  actor       0, bytes at its first use; afterward, its number in order of first use
//! ```
//!
//! Numbers are LEB128. An object's body needs no header, because its parent's body comes first and declares it.

use std::collections::{BTreeSet, HashMap};
use std::io::Write as _;

use automerge::legacy::OpId;
use automerge::{ActorId, ChangeHash, ScalarValue};
use flate2::Compression;
use flate2::bufread::ZlibDecoder;
use flate2::write::ZlibEncoder;

use crate::document::{Document, Head, root_id};
use crate::encoding::{self, Writer, array, field, inflate, signed, take, unsigned, utf8};
use crate::entry::{Content, Entry, Kind, Slot};
use crate::error::DecodeError;
use crate::object::{Body, Object};
use crate::sequence::Boundary;

/// Differs from Automerge's magic bytes, so that neither format can be mistaken for the other.
const MAGIC: [u8; 4] = *b"PGMS";
const VERSION: u8 = 1;
/// Maximum size of a checkpoint after decompression. A larger one is rejected.
const INFLATED_BYTES_MAX: u64 = 1 << 30;
/// The kinds of objects, by their tags.
const KINDS: [Kind; 3] = [Kind::Map, Kind::List, Kind::Text];
const SCALAR_TAG: u64 = 3;
const UNKNOWN_TAG: DecodeError = DecodeError::Malformed("a checkpoint has an unknown tag");

impl Document {
    /// Returns the state as a checkpoint. A document that is restored from it produces the same patches.
    #[must_use]
    pub fn to_checkpoint(&self) -> Vec<u8> {
        let mut encoder = Encoder::default();
        encoder.document(self);
        let mut zlib = ZlibEncoder::new([&MAGIC[..], &[VERSION]].concat(), Compression::new(3));
        let written = zlib.write_all(&encoder.out.0).and_then(|()| zlib.finish());
        written.expect("writing to a vector can't fail")
    }

    /// Whether stored bytes are a checkpoint, as opposed to Automerge chunks.
    #[must_use]
    pub fn is_checkpoint(bytes: &[u8]) -> bool {
        bytes.starts_with(&MAGIC)
    }

    /// Restores a document from a checkpoint.
    ///
    /// # Errors
    /// The checkpoint is corrupt, or has a newer format.
    pub fn from_checkpoint(bytes: &[u8]) -> Result<Self, DecodeError> {
        let body = inflate(open(bytes)?, &mut { INFLATED_BYTES_MAX })?;
        let decoder = Decoder {
            rest: &body,
            actors: Vec::new(),
            counter: 0,
            document: Self::default(),
            pending: BTreeSet::from([root_id()]),
        };
        decoder.document()
    }

    /// Returns the [`Document::change_count`] of a checkpoint without decoding its state.
    ///
    /// # Errors
    /// The start of the checkpoint is corrupt, or it has a newer format.
    pub fn checkpoint_change_count(bytes: &[u8]) -> Result<u64, DecodeError> {
        leb128::read::unsigned(&mut open(bytes)?)
            .map_err(|_| DecodeError::Malformed("compressed data is corrupt"))
    }
}

/// Checks a checkpoint's header, and returns a reader of its body.
fn open(mut bytes: &[u8]) -> Result<ZlibDecoder<&[u8]>, DecodeError> {
    if array(&mut bytes)? != MAGIC {
        return Err(DecodeError::Malformed("the bytes aren't a checkpoint"));
    }
    match array(&mut bytes)? {
        [VERSION] => Ok(ZlibDecoder::new(bytes)),
        [version] => Err(DecodeError::UnknownVersion(version)),
    }
}

#[derive(Default)]
struct Encoder<'d> {
    out: Writer,
    actors: HashMap<&'d ActorId, usize>,
    counter: u64,
}

impl<'d> Encoder<'d> {
    fn document(&mut self, document: &'d Document) {
        self.out.unsigned(document.changes);
        self.out.count(document.heads.len());
        for Head { hash, actor, seq } in &document.heads {
            self.out.0.extend(hash.0);
            self.actor(actor);
            self.out.unsigned(*seq);
        }
        self.out.count(document.roots.len());
        document.roots.iter().for_each(|root| self.out.0.extend(root.0));
        self.out.count(document.detached().len());
        for id in document.detached() {
            let object = document.object(id).expect("a detached object exists until it is dropped");
            let (parent, slot) = object.parent.as_ref().expect("only children are detached");
            self.id(id);
            self.kind(object.kind());
            self.id(parent);
            self.out.unsigned(matches!(slot, Slot::Element(_)).into());
            match slot {
                Slot::Key(key) => self.out.field(key.as_bytes()),
                Slot::Element(element) => self.id(element),
            }
        }
        document.objects().for_each(|(_, object)| self.body(object));
    }

    fn body(&mut self, object: &'d Object) {
        match object.body() {
            Body::Map(map) => {
                self.out.count(map.len());
                for (key, values) in map {
                    self.out.field(key.as_bytes());
                    self.values(values);
                }
            }
            Body::Sequence(sequence) => {
                self.out.count(sequence.count());
                for element in sequence.iter() {
                    self.id(&element.id);
                    self.boundary(sequence.boundaries.get(&element.id));
                    self.values(&element.values);
                }
            }
        }
    }

    fn boundary(&mut self, boundary: Option<&Boundary>) {
        match boundary {
            None => self.out.unsigned(0),
            Some(Boundary::Begin { name, value }) => {
                self.out.unsigned(1);
                self.out.field(name.as_bytes());
                self.out.scalar(value);
            }
            Some(Boundary::End) => self.out.unsigned(2),
        }
    }

    fn values(&mut self, values: &'d [Entry]) {
        self.out.count(values.len());
        for Entry { id, content } in values {
            self.id(id);
            match content {
                Content::Object(kind) => self.kind(*kind),
                Content::Scalar(value) => {
                    self.out.unsigned(SCALAR_TAG);
                    self.out.scalar(value);
                }
            }
        }
    }

    fn kind(&mut self, kind: Kind) {
        self.out.count(KINDS.iter().take_while(|other| **other != kind).count());
    }

    fn id(&mut self, id: &'d OpId) {
        self.actor(id.actor());
        self.out.signed(id.counter().wrapping_sub(self.counter).cast_signed());
        self.counter = id.counter();
    }

    fn actor(&mut self, actor: &'d ActorId) {
        if let Some(number) = self.actors.get(actor) {
            return self.out.count(*number);
        }
        self.actors.insert(actor, self.actors.len() + 1);
        self.out.unsigned(0);
        self.out.field(actor.to_bytes());
    }
}

struct Decoder<'b> {
    rest: &'b [u8],
    actors: Vec<ActorId>,
    counter: u64,
    document: Document,
    /// The objects that are declared, and whose bodies are still to come.
    pending: BTreeSet<OpId>,
}

impl Decoder<'_> {
    fn document(mut self) -> Result<Document, DecodeError> {
        self.document.changes = self.number()?;
        for _ in 0..self.number()? {
            let hash = ChangeHash(array(&mut self.rest)?);
            let head = Head { hash, actor: self.actor()?, seq: self.number()? };
            self.document.heads.push(head);
        }
        for _ in 0..self.number()? {
            self.document.roots.push(ChangeHash(array(&mut self.rest)?));
        }
        let detached = (0..self.number()?).map(|_| self.detached()).collect::<Result<_, _>>()?;
        while let Some(id) = self.pending.pop_first() {
            self.body(&id)?;
        }
        let is_sorted = self.document.heads.is_sorted_by(|a, b| a.hash < b.hash)
            && self.document.roots.is_sorted_by(|a, b| a < b);
        if !self.rest.is_empty() || !is_sorted {
            return Err(DecodeError::Malformed("a checkpoint has extra bytes or unsorted hashes"));
        }
        self.document.detach(detached);
        Ok(self.document)
    }

    fn detached(&mut self) -> Result<OpId, DecodeError> {
        let id = self.id()?;
        let kind = kind(self.number()?)?;
        let parent = self.id()?;
        let slot = match self.number()? {
            0 => Slot::Key(self.text()?),
            1 => Slot::Element(self.id()?),
            _ => return Err(UNKNOWN_TAG),
        };
        if id.counter() <= parent.counter() || !self.pending.insert(id.clone()) {
            return Err(DecodeError::Malformed("an object is repeated or precedes its parent"));
        }
        self.document.create(id.clone(), kind, Some((parent, slot)));
        Ok(id)
    }

    fn body(&mut self, object: &OpId) -> Result<(), DecodeError> {
        let is_map = self.document.object(object).map(Object::kind) == Some(Kind::Map);
        for _ in 0..self.number()? {
            let slot = if is_map { Slot::Key(self.text()?) } else { self.element(object)? };
            for _ in 0..self.number()? {
                let id = self.id()?;
                let content = match self.number()? {
                    SCALAR_TAG => Content::Scalar(self.scalar()?),
                    tag => {
                        self.pending.insert(id.clone());
                        Content::Object(kind(tag)?)
                    }
                };
                self.document.restore_value(object, &slot, Entry { id, content })?;
            }
        }
        Ok(())
    }

    fn element(&mut self, object: &OpId) -> Result<Slot, DecodeError> {
        let id = self.id()?;
        let boundary = match self.number()? {
            0 => None,
            1 => Some(Boundary::Begin { name: self.text()?, value: self.scalar()? }),
            2 => Some(Boundary::End),
            _ => return Err(UNKNOWN_TAG),
        };
        self.document.restore_element(object, id.clone(), boundary)?;
        Ok(Slot::Element(id))
    }

    fn id(&mut self) -> Result<OpId, DecodeError> {
        let actor = self.actor()?;
        self.counter = self.counter.wrapping_add_signed(signed(&mut self.rest)?);
        Ok(OpId(self.counter, actor))
    }

    fn actor(&mut self) -> Result<ActorId, DecodeError> {
        let Some(at) = self.number()?.checked_sub(1) else {
            let actor = ActorId::from(field(&mut self.rest)?);
            self.actors.push(actor.clone());
            return Ok(actor);
        };
        let actor = usize::try_from(at).ok().and_then(|at| self.actors.get(at));
        actor.cloned().ok_or(DecodeError::Malformed("an actor is unknown"))
    }

    fn scalar(&mut self) -> Result<ScalarValue, DecodeError> {
        let meta = self.number()?;
        encoding::scalar(meta, take(&mut self.rest, meta >> 4)?)
    }

    fn text(&mut self) -> Result<String, DecodeError> {
        Ok(utf8(field(&mut self.rest)?)?.to_owned())
    }

    fn number(&mut self) -> Result<u64, DecodeError> {
        unsigned(&mut self.rest)
    }
}

fn kind(tag: u64) -> Result<Kind, DecodeError> {
    usize::try_from(tag).ok().and_then(|tag| KINDS.get(tag)).copied().ok_or(UNKNOWN_TAG)
}
