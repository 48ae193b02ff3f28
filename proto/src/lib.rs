//! gRPC and stored-format definitions of peat-gateway.
//!
//! The `.proto` files are the source; `src/gen` is generated from them and checked in, so that a
//! build needs no `protoc` and a change of the wire shows in review. `tests/generated.rs` fails when
//! the two differ; `UPDATE=1 cargo test --workspace --test generated` writes the new code.
//!
//! Nodes of two releases run side by side during an upgrade. So a field keeps its number and type for ever, and the
//! number of a removed field is marked `reserved`.
#![allow(missing_docs, reason = "generated code is documented in the .proto files")]

/// The root of the protobuf packages; generated code refers to other packages through this nesting.
pub mod peat {
    /// The gateway's protobuf packages.
    pub mod gateway {
        /// What nodes say to each other.
        pub mod cluster {
            /// The package `peat.gateway.cluster.v1`.
            pub mod v1 {
                include!("gen/peat.gateway.cluster.v1.rs");
            }
        }
        /// What consensus keeps on disk.
        pub mod stored {
            /// The package `peat.gateway.stored.v1`.
            pub mod v1 {
                include!("gen/peat.gateway.stored.v1.rs");
            }
        }
    }
}

pub use peat::gateway::cluster::v1 as cluster;
pub use peat::gateway::stored::v1 as stored;
