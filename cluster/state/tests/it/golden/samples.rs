//! Collects the encoded samples that are compared with the golden files.

use std::collections::BTreeMap;
use std::fmt::Debug;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};
use peat_gateway_state::Command;
use peat_gateway_state::codec::{self, DecodeError};

/// Samples by type and label.
#[derive(Default)]
pub(super) struct Samples(pub(super) BTreeMap<String, Vec<(String, Vec<u8>, Check)>>);

/// Decodes bytes and re-encodes the value.
type Check = fn(&[u8]) -> Result<Vec<u8>, DecodeError>;

impl Samples {
    pub(super) fn add<T>(&mut self, label: &str, value: &T)
    where
        T: Encode<()> + for<'b> Decode<'b, ()> + PartialEq + Debug,
    {
        let bytes = codec::encode(value);
        assert_eq!(&codec::decode_exact::<T>(&bytes).expect("a sample can be decoded"), value);
        let path = std::any::type_name::<T>();
        let name = path.rsplit("::").next().expect("a path has a last part").to_owned();
        let check: Check =
            |bytes| codec::decode_exact::<T>(bytes).map(|value| codec::encode(&value));
        self.0.entry(name).or_default().push((label.to_owned(), bytes, check));
    }

    pub(super) fn add_variants<T>(&mut self, values: &[T])
    where
        T: Encode<()> + for<'b> Decode<'b, ()> + PartialEq + Debug,
    {
        for value in values {
            self.add(&variant_name(value), value);
        }
    }
}

/// Returns the name of an enum value's variant.
pub(super) fn variant_name(value: &impl Debug) -> String {
    format!("{value:?}").chars().take_while(|c| c.is_alphanumeric()).collect()
}

/// The part of a nested command that follows its first tag, which has a golden file of its own.
#[derive(PartialEq)]
pub(super) struct Extension(pub(super) Command);

/// `[200, [`.
const FIRST_TAG: &[u8] = &[0x82, 0x18, 0xc8, 0x81];

impl Samples {
    pub(super) fn add_nested(&mut self, commands: &[Command]) {
        for command in commands {
            self.add(&variant_name(command), &Extension(command.clone()));
        }
    }
}

impl Debug for Extension {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(formatter)
    }
}

impl Encode<()> for Extension {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        _: &mut (),
    ) -> Result<(), encode::Error<W::Error>> {
        let bytes = codec::encode(&self.0);
        let rest = bytes.strip_prefix(FIRST_TAG).expect("the command is nested");
        encoder.writer_mut().write_all(rest).map_err(encode::Error::write)
    }
}

impl<'b> Decode<'b, ()> for Extension {
    fn decode(decoder: &mut Decoder<'b>, _: &mut ()) -> Result<Self, decode::Error> {
        let bytes = [FIRST_TAG, &decoder.input()[decoder.position()..]].concat();
        decoder.skip()?;
        decode(&bytes).map(Self)
    }
}
