//! Holds the lists that find nothing to a tenth of a link's time.
//!
//! A check of 1,000 unchanged tracks would otherwise fill a 9.6 kbit/s link for minutes, and every live write would
//! queue up behind it.

use std::time::Duration;

use super::meter::BACKGROUND_SHARE_DIVISOR;

/// How much background time may be used ahead of that share.
const ADVANCE_MAX: Duration = Duration::from_secs(3);
/// The same on a local network.
const LOCAL_ADVANCE_MAX: Duration = Duration::from_secs(30);

/// The background time that a device has used and not yet earned. What it used on a local network doesn't hold it up on
/// another link.
#[derive(Default)]
pub(super) struct BackgroundTime {
    debt: Duration,
    local_debt: Duration,
}

impl BackgroundTime {
    pub(super) fn earn(&mut self, elapsed: Duration) {
        let earned = elapsed / BACKGROUND_SHARE_DIVISOR;
        self.debt = self.debt.saturating_sub(earned);
        self.local_debt = self.local_debt.saturating_sub(earned);
    }

    /// Whether background work may start.
    pub(super) fn is_available(&self, is_local: bool) -> bool {
        if is_local { self.local_debt < LOCAL_ADVANCE_MAX } else { self.debt < ADVANCE_MAX }
    }

    /// Charges the time of a background request. One that brings updates in a quarter of its entries is catching up,
    /// and is free.
    pub(super) fn charge(&mut self, time: Duration, entries: u64, update: u64, is_local: bool) {
        let wasted = entries.max(1).saturating_sub(4 * update);
        let debt = if is_local { &mut self.local_debt } else { &mut self.debt };
        *debt += time.mul_f64(wasted as f64 / entries.max(1) as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn background_work_gets_a_tenth_of_the_time_unless_it_finds_updates() {
        for (update, expected) in [(0, 100..=104), (5, 1000..=1000)] {
            let mut time = BackgroundTime::default();
            let mut used = 0;
            for _ in 0..1000 {
                if time.is_available(false) {
                    time.charge(SECOND, 20, update, false);
                    used += 1;
                }
                time.earn(SECOND);
            }
            assert!(expected.contains(&used), "{used} s of 1,000");
        }
    }

    #[test]
    fn time_used_on_a_local_network_does_not_delay_a_check_on_a_radio_link() {
        let mut time = BackgroundTime::default();
        time.charge(LOCAL_ADVANCE_MAX, 1, 0, true);
        assert!(!time.is_available(true));
        assert!(time.is_available(false));
    }
}
