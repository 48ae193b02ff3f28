//! Chooses which documents to trim for a size limit: all of those above a common cap, so that the largest
//! histories shrink first.

use peat_gateway_state::record::EVENTS_KEPT;

/// Number of caps between one power of two and the next.
const CAPS_PER_DOUBLING: usize = 16;
/// A document is trimmed only if that frees one part in this many, because a trim costs as much as its state.
const SAVING_DIVISOR: u64 = 16;

/// A document's size, and how much of it is history that can be trimmed.
#[derive(Clone, Copy, Debug)]
pub(super) struct DocumentSize {
    pub bytes: u64,
    pub trimmable_events: u64,
}

impl DocumentSize {
    /// Estimates the bytes that trimming to `cap` frees, assuming events of equal size. Returns 0 if a trim isn't
    /// worthwhile.
    pub(super) fn saving(self, cap: u64) -> u64 {
        let trimmable = scale(self.bytes, self.trimmable_events, self.retained_events());
        let saving = self.bytes.saturating_sub(cap).min(trimmable);
        if saving >= self.bytes / SAVING_DIVISOR { saving } else { 0 }
    }

    /// Returns how many events to trim next to approach `cap`. That is at most half of them, because the oldest
    /// events may be much larger than the others.
    pub(super) fn events_to_trim(self, cap: u64) -> u64 {
        let events = self.retained_events();
        if self.saving(cap) == 0 {
            return 0;
        }
        let wanted = (scale(events, self.bytes - cap, self.bytes) + 1).min(events / 2);
        // A small rest would never be worth a trim, and a saved base is only split by the last one.
        if wanted + 2 * EVENTS_KEPT / SAVING_DIVISOR > self.trimmable_events {
            self.trimmable_events
        } else {
            wanted
        }
    }

    fn retained_events(self) -> u64 {
        self.trimmable_events + EVENTS_KEPT
    }
}

/// The bytes that each cap would free. Its memory doesn't depend on the number of documents.
#[derive(Debug, Default)]
pub(super) struct Savings(Vec<u64>);

impl Savings {
    /// Adds a document.
    pub(super) fn add(&mut self, size: DocumentSize) {
        let savings = (0..).map(|step| size.saving(cap(step))).take_while(|saving| *saving > 0);
        for (step, saving) in savings.enumerate() {
            match self.0.get_mut(step) {
                Some(sum) => *sum += saving,
                None => self.0.push(saving),
            }
        }
    }

    /// Returns the bytes that trimming every document as far as possible would free.
    pub(super) fn max(&self) -> u64 {
        self.0.first().copied().unwrap_or_default()
    }

    /// Returns the largest cap that frees `bytes`, or 0 if none does.
    pub(super) fn cap_for(&self, bytes: u64) -> u64 {
        self.0.iter().rposition(|saving| *saving >= bytes).map_or(0, cap)
    }
}

/// Returns the caps in ascending order. They grow by at most a sixteenth per step.
fn cap(step: usize) -> u64 {
    let mantissa = (CAPS_PER_DOUBLING + step % CAPS_PER_DOUBLING) as u64;
    mantissa.saturating_mul(2_u64.saturating_pow((step / CAPS_PER_DOUBLING) as u32))
}

/// Returns `value * part / whole`, for `part <= whole`.
fn scale(value: u64, part: u64, whole: u64) -> u64 {
    (u128::from(value) * u128::from(part) / u128::from(whole.max(1))) as u64
}
