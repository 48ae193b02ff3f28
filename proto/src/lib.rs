//! gRPC and storage format definitions for peat-gateway.
//!
//! The `.proto` files are the source. `src/gen` is generated from them and checked in, so that builds
//! don't need `protoc` and wire format changes are visible in review. `tests/generated.rs` fails if
//! the two differ; `UPDATE=1 cargo test --workspace --test generated` regenerates the code.
//!
//! Nodes of two releases run side by side during an upgrade, so a field's number and type never change, and the
//! number of a removed field is marked `reserved`.
#![allow(missing_docs, reason = "generated code is documented in the .proto files")]

/// The root of the protobuf packages; generated code refers to other packages through this nesting.
pub mod peat {
    /// The gateway's protobuf packages.
    pub mod gateway {
        /// The peer protocol between nodes.
        pub mod cluster {
            /// The package `peat.gateway.cluster.v1`.
            pub mod v1 {
                include!("gen/peat.gateway.cluster.v1.rs");
            }
        }
        /// The transfer of snapshots between nodes.
        pub mod snapshot {
            /// The package `peat.gateway.snapshot.v1`.
            pub mod v1 {
                include!("gen/peat.gateway.snapshot.v1.rs");
            }
        }
        /// On-disk formats of the consensus layer.
        pub mod stored {
            /// The package `peat.gateway.stored.v1`.
            pub mod v1 {
                include!("gen/peat.gateway.stored.v1.rs");
            }
        }
    }
}

pub use peat::gateway::cluster::v1 as cluster;
pub use peat::gateway::snapshot::v1 as snapshot;
pub use peat::gateway::stored::v1 as stored;
