//! Applies the [spellings](super::spellings) while a file is deserialized.
//!
//! ```text
//!   YAML parser ◄──► Adapter ◄──► the API's types
//! ```
//!
//! It also rejects unknown fields, which types that appear in responses would ignore.
//!
//! The API's types have no spellings, because they also define the API. Rewriting a parsed tree instead would lose the lines
//! of resources and errors, and couldn't tell an enum's variant from text.

use std::fmt;

use serde::de::value::StrDeserializer;
use serde::de::{
    DeserializeSeed, EnumAccess, Error, IgnoredAny, MapAccess, SeqAccess, VariantAccess, Visitor,
};
use serde::{Deserialize, Deserializer};

use super::spellings::{EXTENSION_PREFIX, Unit};

/// A document that may use the CLI's spellings, and have extension keys at its top level.
pub(super) struct Lenient<T>(pub(super) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        T::deserialize(Adapter(from, Position::TopLevel)).map(Self)
    }
}

/// Where a value is, which determines how it may be spelled.
#[derive(Clone, Copy)]
enum Position {
    TopLevel,
    /// In a field whose name has a unit.
    Amount(Unit),
    /// In an enum with these variants.
    Enum(&'static [&'static str]),
    /// In a struct with these fields.
    Struct(&'static [&'static str]),
    Other,
}

/// Wraps a deserializer, a visitor, a seed or an accessor, and in turn wraps those that it passes on.
struct Adapter<T>(T, Position);

macro_rules! forward_requests {
    ($($method:ident($($name:ident: $type:ty),*);)*) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value, D::Error> {
            self.0.$method($($name,)* Adapter(visitor, self.1))
        }
    )*};
}

macro_rules! forward_integer_requests {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
            match self.1 {
                Position::Amount(unit) => self.0.deserialize_any(Amount(visitor, unit)),
                _ => self.0.$method(visitor),
            }
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Adapter<D> {
    type Error = D::Error;

    forward_integer_requests! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
    }

    forward_requests! {
        deserialize_any();
        deserialize_bool();
        deserialize_f32();
        deserialize_f64();
        deserialize_char();
        deserialize_str();
        deserialize_string();
        deserialize_bytes();
        deserialize_byte_buf();
        deserialize_option();
        deserialize_unit();
        deserialize_unit_struct(name: &'static str);
        deserialize_newtype_struct(name: &'static str);
        deserialize_seq();
        deserialize_tuple(length: usize);
        deserialize_tuple_struct(name: &'static str, length: usize);
        deserialize_map();
        deserialize_identifier();
        deserialize_ignored_any();
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let position = match self.1 {
            Position::TopLevel => Position::TopLevel,
            _ => Position::Struct(fields),
        };
        self.0.deserialize_struct(name, fields, Adapter(visitor, position))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.0.deserialize_enum(name, variants, Adapter(visitor, Position::Enum(variants)))
    }
}

macro_rules! forward_visits {
    ($($method:ident($($name:ident: $type:ty),*);)*) => {$(
        fn $method<E: Error>(self $(, $name: $type)*) -> Result<V::Value, E> {
            self.0.$method($($name),*)
        }
    )*};
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Adapter<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    // The methods for the other scalars default to one of these.
    forward_visits! {
        visit_bool(value: bool);
        visit_i64(value: i64);
        visit_i128(value: i128);
        visit_u64(value: u64);
        visit_u128(value: u128);
        visit_f64(value: f64);
        visit_str(value: &str);
        visit_bytes(value: &[u8]);
        visit_none();
        visit_unit();
    }

    fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<V::Value, D::Error> {
        self.0.visit_some(Adapter(from, self.1))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, from: D) -> Result<V::Value, D::Error> {
        self.0.visit_newtype_struct(Adapter(from, self.1))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<V::Value, A::Error> {
        self.0.visit_seq(Adapter(items, self.1))
    }

    fn visit_map<A: MapAccess<'de>>(self, inner: A) -> Result<V::Value, A::Error> {
        self.0.visit_map(Entries { inner, position: self.1, next_value: Position::Other })
    }

    fn visit_enum<A: EnumAccess<'de>>(self, variant: A) -> Result<V::Value, A::Error> {
        self.0.visit_enum(Adapter(variant, self.1))
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Adapter<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(Adapter(from, self.1))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Adapter<A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        self.0.next_element_seed(Adapter(seed, self.1))
    }
}

impl<'de, A: EnumAccess<'de>> EnumAccess<'de> for Adapter<A> {
    type Error = A::Error;
    type Variant = Adapter<A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Adapter<A::Variant>), A::Error> {
        let known: &'static [&'static str] = match self.1 {
            Position::Enum(variants) => variants,
            _ => &[],
        };
        let (variant, payload) = self.0.variant_seed(VariantName { seed, known })?;
        Ok((variant, Adapter(payload, Position::Other)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Adapter<A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.0.newtype_variant_seed(Adapter(seed, self.1))
    }

    fn tuple_variant<V: Visitor<'de>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.0.tuple_variant(length, Adapter(visitor, self.1))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.0.struct_variant(fields, Adapter(visitor, self.1))
    }
}

/// The entries of a mapping, without the extension keys.
struct Entries<A> {
    inner: A,
    position: Position,
    /// The position that the latest key implies.
    next_value: Position,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Entries<A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        mut seed: S,
    ) -> Result<Option<S::Value>, A::Error> {
        loop {
            match self.inner.next_key_seed(KeyName { seed, position: self.position })? {
                None => return Ok(None),
                Some(Key::Field(key, position)) => {
                    self.next_value = position;
                    return Ok(Some(key));
                }
                Some(Key::Extension(unused)) => {
                    self.inner.next_value::<IgnoredAny>()?;
                    seed = unused;
                }
            }
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.next_value_seed(Adapter(seed, self.next_value))
    }
}

/// Reads a key. The seed runs inside the parser's call, so that the parser adds the line to its errors.
struct KeyName<S> {
    seed: S,
    position: Position,
}

enum Key<S, K> {
    /// The seed's result, and the position of the key's value.
    Field(K, Position),
    /// The key is to be skipped, and the seed is still unused.
    Extension(S),
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for KeyName<S> {
    type Value = Key<S, S::Value>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Key<S, S::Value>, D::Error> {
        from.deserialize_str(self)
    }
}

impl<'de, S: DeserializeSeed<'de>> Visitor<'de> for KeyName<S> {
    type Value = Key<S, S::Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a field name")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<Key<S, S::Value>, E> {
        if matches!(self.position, Position::TopLevel) && name.starts_with(EXTENSION_PREFIX) {
            return Ok(Key::Extension(self.seed));
        }
        if let Position::Struct(fields) = self.position
            && !fields.contains(&name)
        {
            return Err(E::unknown_field(name, fields));
        }
        let key = self.seed.deserialize(StrDeserializer::<E>::new(name))?;
        Ok(Key::Field(key, Unit::of_field(name).map_or(Position::Other, Position::Amount)))
    }
}

/// Reads the name of an enum's variant in any letter case.
struct VariantName<S> {
    seed: S,
    known: &'static [&'static str],
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for VariantName<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<S::Value, D::Error> {
        from.deserialize_identifier(self)
    }
}

impl<'de, S: DeserializeSeed<'de>> Visitor<'de> for VariantName<S> {
    type Value = S::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a variant name")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<S::Value, E> {
        let known = self.known.iter().copied().find(|known| known.eq_ignore_ascii_case(name));
        // An enum that also appears in responses would take a typo for a value of a later release.
        if known.is_none() && !self.known.is_empty() {
            return Err(E::unknown_variant(name, self.known));
        }
        self.seed.deserialize(StrDeserializer::<E>::new(known.unwrap_or(name)))
    }
}

/// Passes a number, or a duration or size converted to one, to an integer's visitor.
struct Amount<V>(V, Unit);

impl<'de, V: Visitor<'de>> Visitor<'de> for Amount<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.1.expected())
    }

    forward_visits! {
        visit_i64(value: i64);
        visit_u64(value: u64);
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<V::Value, E> {
        match self.1.parse(text) {
            Ok(number) => self.0.visit_u64(number),
            Err(why) => Err(E::custom(format!("invalid value {text:?}: {why}"))),
        }
    }
}
