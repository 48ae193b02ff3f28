//! Encryption of a backup, which is too large for an envelope.
//!
//! ```text
//!   "PBAK" │ form │ seal domain (16) │ u16 LE n │ envelope of the stream key (n) │ chunk │ chunk │ … │ last chunk
//!
//!   position = 0 (3) │ u64 BE chunk number │ is last (1)
//!   form 1: chunk =              AES-256-GCM(stream key, 64 KiB) │ tag (16)    nonce = position, context = "PBAK"
//!   form 2: chunk = nonce (12) │ AES-256-GCM(stream key, 64 KiB) │ tag (16)    context = "PBAK" │ 2 │ position
//! ```
//!
//! This is the STREAM construction. Only the last chunk is shorter than 64 KiB, and it may be empty. Decryption fails if
//! chunks are changed, reordered, dropped or appended. Every stream has its own key.
//!
//! Only form 2 is written, because the FIPS module approves only nonces that it has chosen. Its limit
//! of 2³² chunks is 256 TiB.

use std::io::{self, Read, Write};

use peat_gateway_crypto::{aead, random};
use zeroize::Zeroizing;

use super::envelope::{KEY_BYTES, NONCE_BYTES, TAG_BYTES};
use super::{Binding, KeyError, Keyring, SecretKind};

/// The first bytes of an encrypted stream.
pub const MAGIC: &[u8; 4] = b"PBAK";
const CHUNK_BYTES: usize = 64 << 10;

/// The key of one stream.
pub struct StreamKey {
    bytes: Zeroizing<[u8; KEY_BYTES]>,
    form: Form,
}

/// How a chunk gets its nonce. The value is the stream's fifth byte.
#[derive(Clone, Copy)]
enum Form {
    CounterNonces = 1,
    StoredNonces = 2,
}

/// The start of a stream, which has its key in an envelope.
pub struct Header {
    form: Form,
    seal_domain: [u8; 16],
    envelope: Vec<u8>,
}

/// [`SecretKind`] can't grow, so the record tells a stream's key from the key check, which is also the cluster's own.
fn binding(seal_domain: [u8; 16]) -> Binding<'static> {
    Binding { seal_domain, org: "", kind: SecretKind::KeyCheck, record: "backup", version: 1 }
}

impl Header {
    /// Generates a stream's key, and encrypts it with the keyring's active key.
    ///
    /// # Errors
    /// `Unavailable` if the provider or the random number generator fails.
    pub async fn generate(
        keyring: &Keyring,
        seal_domain: [u8; 16],
    ) -> Result<(Self, StreamKey), KeyError> {
        let form = Form::StoredNonces;
        let mut key = Zeroizing::new([0; KEY_BYTES]);
        random::fill(key.as_mut_slice())
            .map_err(|error| KeyError::Unavailable(error.to_string()))?;
        let envelope = keyring.seal(&binding(seal_domain), key.as_slice()).await?;
        Ok((Self { form, seal_domain, envelope }, StreamKey { bytes: key, form }))
    }

    /// Reads the header from the start of a stream.
    ///
    /// # Errors
    /// The stream can't be read, or isn't an encrypted backup of this format.
    pub fn read(from: &mut impl Read) -> io::Result<Self> {
        let mut start = [0; 5];
        let mut seal_domain = [0; 16];
        let mut length = [0; 2];
        for field in [start.as_mut_slice(), &mut seal_domain, &mut length] {
            from.read_exact(field).map_err(explain_end)?;
        }
        let form = match start.strip_prefix(MAGIC) {
            Some([1]) => Form::CounterNonces,
            Some([2]) => Form::StoredNonces,
            Some(_) => return Err(invalid("its encryption format is newer than this build")),
            None => return Err(invalid("it is not an encrypted backup")),
        };
        let mut envelope = vec![0; u16::from_le_bytes(length).into()];
        from.read_exact(&mut envelope).map_err(explain_end)?;
        Ok(Self { form, seal_domain, envelope })
    }

    /// Decrypts the stream's key.
    ///
    /// # Errors
    /// See [`KeyError`].
    pub async fn open(&self, keyring: &Keyring) -> Result<StreamKey, KeyError> {
        const KIND: &str = "key";
        let opened = keyring.open(&binding(self.seal_domain), &self.envelope).await;
        let opened = opened.map_err(|error| match error {
            KeyError::WrongKey { record, sealed_with, have, .. } => {
                KeyError::WrongKey { kind: KIND, record, sealed_with, have }
            }
            KeyError::Rejected { record, reason, .. } => {
                KeyError::Rejected { kind: KIND, record, reason }
            }
            other => other,
        })?;
        let bytes = super::local::data_key(Some(opened)).map_err(|fault| KeyError::Rejected {
            kind: KIND,
            record: "backup".to_owned(),
            reason: fault.to_string(),
        })?;
        Ok(StreamKey { bytes, form: self.form })
    }
}

fn invalid(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

fn explain_end(error: io::Error) -> io::Error {
    if error.kind() == io::ErrorKind::UnexpectedEof { invalid("it is truncated") } else { error }
}

/// What ties a chunk to its place in the stream.
type Position = [u8; NONCE_BYTES];

fn position(number: u64, is_last: bool) -> Position {
    let [_, _, _, _, position @ ..] = (u128::from(number) << 8 | u128::from(is_last)).to_be_bytes();
    position
}

impl StreamKey {
    /// Returns the stored size of every chunk but the last.
    fn full_chunk_bytes(&self) -> usize {
        match self.form {
            Form::CounterNonces => CHUNK_BYTES + TAG_BYTES,
            Form::StoredNonces => NONCE_BYTES + CHUNK_BYTES + TAG_BYTES,
        }
    }

    fn encrypt(&self, position: &Position, chunk: &[u8]) -> Result<Vec<u8>, random::Error> {
        let encrypted = aead::encrypt(&self.bytes, chunk, &self.context(position))?;
        Ok([encrypted.nonce.as_slice(), &encrypted.ciphertext].concat())
    }

    fn decrypt(&self, position: &Position, stored: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        match self.form {
            Form::CounterNonces => aead::decrypt(&self.bytes, position, stored, MAGIC),
            Form::StoredNonces => {
                let (nonce, ciphertext) = stored.split_first_chunk()?;
                aead::decrypt(&self.bytes, nonce, ciphertext, &self.context(position))
            }
        }
    }

    fn context(&self, position: &Position) -> Vec<u8> {
        [MAGIC.as_slice(), &[self.form as u8], position].concat()
    }
}

/// Encrypts what is written to it. The stream is invalid until [`Encryptor::finish`].
pub struct Encryptor<W> {
    to: W,
    key: StreamKey,
    chunk: Vec<u8>,
    number: u64,
}

impl<W: Write> Encryptor<W> {
    /// Writes the header.
    ///
    /// # Errors
    /// The destination can't be written.
    pub fn new(mut to: W, header: &Header, key: StreamKey) -> io::Result<Self> {
        let length = u16::try_from(header.envelope.len()).map_err(io::Error::other)?.to_le_bytes();
        to.write_all(
            &[
                MAGIC.as_slice(),
                &[header.form as u8],
                &header.seal_domain,
                &length,
                &header.envelope,
            ]
            .concat(),
        )?;
        Ok(Self { to, key, chunk: Vec::with_capacity(CHUNK_BYTES), number: 0 })
    }

    /// Writes the last chunk.
    ///
    /// # Errors
    /// The destination can't be written.
    pub fn finish(mut self) -> io::Result<()> {
        self.write_chunk()
    }

    fn write_chunk(&mut self) -> io::Result<()> {
        let position = position(self.number, self.chunk.len() < CHUNK_BYTES);
        let encrypted = self.key.encrypt(&position, &self.chunk);
        let encrypted = encrypted.map_err(|error| io::Error::other(error.to_string()))?;
        self.number += 1;
        self.chunk.clear();
        self.to.write_all(&encrypted)
    }
}

impl<W: Write> Write for Encryptor<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.get(..CHUNK_BYTES - self.chunk.len()).unwrap_or(bytes);
        self.chunk.extend_from_slice(taken);
        if self.chunk.len() == CHUNK_BYTES {
            self.write_chunk()?;
        }
        Ok(taken.len())
    }

    /// A partial chunk stays buffered, because writing it would end the stream.
    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// Decrypts the chunks that follow a [`Header`]. Returns only bytes that are authentic.
pub struct Decryptor<R> {
    from: R,
    key: StreamKey,
    chunk: io::Cursor<Zeroizing<Vec<u8>>>,
    /// The number of the next chunk; `None` after the last.
    next: Option<u64>,
}

impl<R: Read> Decryptor<R> {
    /// `from` is positioned after the header.
    pub fn new(from: R, key: StreamKey) -> Self {
        Self { from, key, chunk: io::Cursor::default(), next: Some(0) }
    }
}

impl<R: Read> Read for Decryptor<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.chunk.read(into)?;
        let Some(number) = self.next.filter(|_| count == 0 && !into.is_empty()) else {
            return Ok(count);
        };
        let full = self.key.full_chunk_bytes();
        let mut encrypted = Vec::with_capacity(full);
        let is_last = self.from.by_ref().take(full as u64).read_to_end(&mut encrypted)? < full;
        let chunk = self.key.decrypt(&position(number, is_last), &encrypted);
        self.chunk = io::Cursor::new(chunk.ok_or_else(|| invalid("it is corrupt or truncated"))?);
        self.next = (!is_last).then_some(number + 1);
        self.chunk.read(into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Kek;

    /// Encrypts as the releases before cluster version 11 did.
    async fn encrypted_in_form_1(keyring: &Keyring, content: &[u8]) -> Vec<u8> {
        let (header, key) = Header::generate(keyring, [3; 16]).await.unwrap();
        let length = u16::try_from(header.envelope.len()).unwrap().to_le_bytes();
        let mut stream = [MAGIC.as_slice(), &[1], &[3; 16], &length, &header.envelope].concat();
        let last = content.len() / CHUNK_BYTES;
        for number in 0..=last {
            let chunk =
                &content[number * CHUNK_BYTES..content.len().min((number + 1) * CHUNK_BYTES)];
            let nonce = position(number as u64, number == last);
            stream.extend(aead::encrypt_with_counter_nonce(&key.bytes, &nonce, chunk, MAGIC));
        }
        stream
    }

    async fn encrypted(form: u8, keyring: &Keyring, content: &[u8]) -> Vec<u8> {
        if form == 1 {
            return encrypted_in_form_1(keyring, content).await;
        }
        let (header, key) = Header::generate(keyring, [3; 16]).await.unwrap();
        let mut stream = Vec::new();
        let mut encryptor = Encryptor::new(&mut stream, &header, key).unwrap();
        content.chunks(10_007).for_each(|part| encryptor.write_all(part).unwrap());
        encryptor.finish().unwrap();
        stream
    }

    async fn decrypted(keyring: &Keyring, mut stream: &[u8]) -> Option<Vec<u8>> {
        let key = Header::read(&mut stream).ok()?.open(keyring).await.ok()?;
        let mut content = Vec::new();
        Decryptor::new(stream, key).read_to_end(&mut content).ok().map(|_| content)
    }

    #[tokio::test]
    async fn stream_decrypts_only_unchanged_and_with_its_key() {
        let [keyring, other] = [1, 2].map(|byte| Keyring::local(Kek::from_bytes(&[byte; 32])));
        let mut random = fastrand::Rng::with_seed(56);
        let lengths = [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, 2 * CHUNK_BYTES + 1];
        let forms = [(1, TAG_BYTES), (2, NONCE_BYTES + TAG_BYTES)];
        let cases = forms.into_iter().flat_map(|form| lengths.map(|length| (form, length)));
        for ((form, overhead), length) in cases {
            let content = vec![b'x'; length];
            let stream = encrypted(form, &keyring, &content).await;
            assert_eq!(stream[MAGIC.len()], form);
            assert!(!stream.windows(8).any(|window| window == b"xxxxxxxx"));
            assert!(decrypted(&keyring, &stream).await == Some(content));
            assert!(decrypted(&other, &stream).await.is_none());

            let last_chunk = stream.len() - length % CHUNK_BYTES - overhead;
            let mut changed = vec![stream[..last_chunk].to_vec(), [&stream[..], b"x"].concat()];
            let mut other_form = stream.clone();
            other_form[MAGIC.len()] = 3 - form;
            changed.push(other_form);
            for _ in 0..8 {
                let at = random.usize(..stream.len());
                let mut flipped = stream.clone();
                flipped[at] ^= 1 << random.u8(..8);
                changed.extend([flipped, stream[..at].to_vec()]);
            }
            if let Some(first) = last_chunk.checked_sub(2 * (CHUNK_BYTES + overhead)) {
                let mut swapped = stream.clone();
                swapped[first..last_chunk].rotate_left(CHUNK_BYTES + overhead);
                changed.push(swapped);
            }
            for (case, stream) in changed.iter().enumerate() {
                assert!(decrypted(&keyring, stream).await.is_none(), "{length} bytes, case {case}");
            }
        }
    }
}
