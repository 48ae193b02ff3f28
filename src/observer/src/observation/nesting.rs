//! Detects documents whose JSON is cut off at the nesting limit.

use peat_gateway_mesh::json::JSON_DEPTH_MAX;

/// The bracket depth of a patch's path: `[{"path": [`.
const PATH_DEPTH: usize = 3;

/// Whether an event's JSON, patches or a whole document, comes close to the limit. This spares
/// nearly every change a walk over its whole document.
pub(super) fn may_be_too_deep(json: &[u8]) -> bool {
    let mut depth = 0_usize;
    let mut steps = 0;
    let mut is_in_string = false;
    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => drop(bytes.next()),
            _ if is_in_string => {}
            b'[' | b'{' => {
                depth += 1;
                steps = 0;
            }
            b']' | b'}' => {
                depth = depth.saturating_sub(1);
                steps = 0;
            }
            b',' if depth == PATH_DEPTH => steps += 1,
            _ => {}
        }
        if depth + steps >= JSON_DEPTH_MAX {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use automerge::transaction::Transactable;
    use automerge::{AutoCommit, ObjType, ROOT};
    use peat_gateway_materialized::State;
    use peat_gateway_mesh::{json, patches};

    use super::*;

    #[test]
    fn nesting_is_reported_from_the_first_level_that_reads_as_null() {
        let mut document = AutoCommit::new();
        let mut object = ROOT;
        for levels in 2..=JSON_DEPTH_MAX + 1 {
            object = document.put_object(&object, "]\"", ObjType::Map).unwrap();
            let patches = patches::to_json(&document.diff_incremental());
            let whole = json::document(&document).to_string();
            let is_cut_off = whole.contains("null");
            assert_eq!(is_cut_off, levels > JSON_DEPTH_MAX);
            let state = State::Automerge(Box::new(document.document().clone()));
            assert_eq!(state.is_too_deep(), is_cut_off, "{levels} levels");
            for text in [patches, whole] {
                let is_suspect = may_be_too_deep(text.as_bytes());
                assert!(if is_suspect { levels > 90 } else { !is_cut_off }, "{levels} levels");
            }
        }
    }
}
