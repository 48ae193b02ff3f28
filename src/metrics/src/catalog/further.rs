//! The metrics whose constants no release has exported. Their names and labels are public like all others.

use super::ALL;
use super::data::SINKS;

catalog! { FURTHER:
    "Cryptography" {
        FIPS_MODE = GAUGE "peat_fips_mode" [] ALL,
            "1 if the node runs the FIPS build, which starts only in FIPS mode, and 0 otherwise.";
    }
    "Problems" {
        PROBLEMS = GAUGE "peat_problems" [kind] ALL,
            "Entries of `peat-gateway problems` by kind: those of the cluster and all organizations, and this node's own.";
    }
    "Destinations" {
        SINK_DESTINATION = GAUGE "peat_sink_destination_info" [org, sink, kind] SINKS,
            "Always 1. Maps a sink's ID to the kind of its destination, which tells s3 from file.";
    }
}
