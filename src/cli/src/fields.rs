//! JSON pointers that the compiler checks against the API's types.
//!
//! Tables are rendered from the JSON as received, because a gateway of another version may omit a field or use an
//! unknown enum variant, which must affect only one cell. The macros here derive each pointer from a path through the
//! response type, so that a pointer to a renamed field doesn't compile.
//!
//! | path             | pointer         | the first step is  |
//! |------------------|-----------------|--------------------|
//! | `stop.verdict`   | `/stop/verdict` | a struct           |
//! | `change?.hash`   | `/change/hash`  | an `Option`        |
//! | `nodes[0].name`  | `/nodes/0/name` | a list             |
//! | `(rights).tier`  | `/tier`         | flattened by serde |
//! | `kind as "type"` | `/type`         | renamed by serde   |
//!
//! The compiler doesn't see serde's attributes, so it can't check whether a step is flattened or renamed.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::output::full_cell;

/// The location of a `T` in the JSON of an API type. [`field!`] creates one.
pub(crate) struct Field<T> {
    pointer: &'static str,
    value: PhantomData<fn() -> T>,
}

impl<T> Field<T> {
    /// `_path` is never called. It makes the compiler check the path and infer `T`.
    pub(crate) const fn new<Root>(pointer: &'static str, _path: fn(&Root) -> Option<&T>) -> Self {
        Self { pointer, value: PhantomData }
    }

    pub(crate) const fn pointer(&self) -> &'static str {
        self.pointer
    }

    /// Returns the field's name in its object.
    pub(crate) fn name(&self) -> &'static str {
        self.pointer.rsplit('/').next().unwrap_or_default()
    }

    /// Returns the field's JSON, or `null` if it is absent.
    pub(crate) fn json<'a>(&self, root: &'a Value) -> &'a Value {
        root.pointer(self.pointer).unwrap_or(&Value::Null)
    }

    /// Returns the JSON of a list's items, or nothing if the list is absent.
    pub(crate) fn items<'a>(&self, root: &'a Value) -> &'a [Value] {
        items(self.json(root))
    }

    /// Renders the field in full, for a terminal.
    pub(crate) fn text(&self, root: &Value) -> String {
        full_cell(root.pointer(self.pointer))
    }

    /// Decodes only this field, which also works if the rest of the response is from another version. Returns `None`
    /// if the field is absent or has another type.
    pub(crate) fn decode(&self, root: &Value) -> Option<T>
    where
        T: DeserializeOwned,
    {
        T::deserialize(root.pointer(self.pointer)?).ok()
    }
}

/// Returns the items of an array, and nothing for any other value.
pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the [`Field`] at a path: `field!(NodeView: stop.verdict)`.
macro_rules! field {
    ($root:ty: $($path:tt)+) => {
        $crate::fields::Field::new::<$root>($crate::fields::pointer!($($path)+), |root| {
            Some(&$crate::fields::follow!(root, $($path)+))
        })
    };
}

/// Returns table columns for a constant: `columns! { NodeView: ("NAME", name), ("STOP", stop.verdict) }`.
macro_rules! columns {
    ($root:ty: $(($heading:literal, $($path:tt)+)),+ $(,)?) => {
        &[$(($heading, $crate::fields::field!($root: $($path)+).pointer())),+]
    };
}

/// Converts a path to a JSON pointer.
macro_rules! pointer {
    () => { "" };
    (. $($rest:tt)*) => { $crate::fields::pointer!($($rest)*) };
    (? $($rest:tt)*) => { $crate::fields::pointer!($($rest)*) };
    (($flattened:ident) $($rest:tt)*) => { $crate::fields::pointer!($($rest)*) };
    ([$index:literal] $($rest:tt)*) => { concat!("/", $index, $crate::fields::pointer!($($rest)*)) };
    ($field:ident as $name:literal) => { concat!("/", $name) };
    ($field:ident $($rest:tt)*) => { concat!("/", stringify!($field), $crate::fields::pointer!($($rest)*)) };
}

/// Converts a path to the expression that follows it from `$value`.
macro_rules! follow {
    ($value:expr,) => { $value };
    ($value:expr, . $($rest:tt)*) => { $crate::fields::follow!($value, $($rest)*) };
    ($value:expr, ? $($rest:tt)*) => { $crate::fields::follow!($value.as_ref()?, $($rest)*) };
    ($value:expr, ($flattened:ident) $($rest:tt)*) => { $crate::fields::follow!($value.$flattened, $($rest)*) };
    ($value:expr, [$index:literal] $($rest:tt)*) => { $crate::fields::follow!($value[$index], $($rest)*) };
    ($value:expr, $field:ident as $name:literal) => { $value.$field };
    ($value:expr, $field:ident $($rest:tt)*) => { $crate::fields::follow!($value.$field, $($rest)*) };
}

pub(crate) use {columns, field, follow, pointer};

#[cfg(test)]
mod tests {
    use peat_gateway_api_types::{ClusterView, DocumentField, MemberBackups};
    use serde_json::json;

    #[test]
    fn paths_become_pointers() {
        assert_eq!(field!(MemberBackups: (member).name).pointer(), "/name");
        let index = field!(MemberBackups: backups?.snapshots[0].index);
        assert_eq!((index.pointer(), index.name()), ("/backups/snapshots/0/index", "index"));
        assert_eq!(field!(DocumentField: (current).kind as "type").pointer(), "/type");
    }

    #[test]
    fn field_is_decoded_even_if_the_rest_is_from_another_version() {
        let cluster = json!({"version": 3, "joint": "maybe", "nodes": [{"role": "witness"}]});
        assert_eq!(field!(ClusterView: version).decode(&cluster), Some(3));
        assert_eq!(field!(ClusterView: joint).decode(&cluster), None);
        assert_eq!(field!(ClusterView: nodes[0].role).text(&cluster), "witness");
        assert_eq!(field!(ClusterView: leader).text(&cluster), "-");
        assert!(field!(ClusterView: removed).items(&cluster).is_empty());
    }
}
