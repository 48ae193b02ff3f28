//! All metrics, grouped as in the reference. Names and labels are public: queries depend on them.
//!
//! A label's values must be bounded by stored resources or by a fixed list, never chosen by a client.

/// Defines a constant per metric, and a list of the sections that they belong to.
macro_rules! catalog {
    ($list:ident: $($title:literal {
        $($constant:ident = $kind:ident $name:literal [$($label:ident),*] $nodes:expr, $help:literal;)+
    })+) => {
        $($(
            #[doc = $help]
            pub const $constant: $crate::metrics::Definition = $crate::metrics::Definition {
                name: $name,
                kind: prometheus::proto::MetricType::$kind,
                labels: &[$(stringify!($label)),*],
                reported_by: $nodes,
                help: $help,
            };
        )+)+
        pub(super) const $list: &[super::Section] = &[$(($title, &[$($constant),+])),+];
    };
}

mod data;
mod node;

pub use data::*;
pub use node::*;

/// A heading of the reference, and its metrics.
pub type Section = (&'static str, &'static [crate::metrics::Definition]);

const ALL: &str = "All";

/// Returns all metrics in the order of the reference.
pub fn sections() -> Vec<Section> {
    [NODE, DATA].concat()
}
