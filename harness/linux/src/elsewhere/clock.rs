//! No clock can be changed. The types that describe such changes are the real ones, since tests and histories have them.

#[path = "../clock/helper.rs"]
mod helper;
#[path = "../clock/offset.rs"]
pub mod offset;
#[path = "../clock/protocol.rs"]
mod protocol;

pub use helper::*;
pub use node_clock::{NodeClock, WholeNode};
pub use offset::{ClockSettings, OffsetFn};
pub use protocol::*;

use super::{NEEDS_LINUX, refuse_in_words};

pub const IS_BUILT: bool = false;
pub const MAX_COARSE_LAG: i64 = 0;

pub fn method() -> Result<&'static str, String> {
    refuse_in_words()
}

fn execute(_: &ClockRequest, _: &mut [WholeNode]) -> Result<ClockResponse, String> {
    refuse_in_words()
}

pub fn timed_waits(_pid: i32) -> Vec<TimedWait> {
    Vec::new()
}

pub fn monotonic() -> i64 {
    unreachable!("{NEEDS_LINUX}")
}

pub fn time_of_day(_moment: i64) -> i64 {
    unreachable!("{NEEDS_LINUX}")
}

mod node_clock {
    use std::sync::Arc;
    use std::time::Duration;

    use serde::{Deserialize, Serialize};
    use tokio::sync::{Mutex, OwnedMutexGuard};

    use crate::seccomp::{Call, Rule};

    #[derive(Clone, Default)]
    pub struct NodeClock(Arc<Mutex<()>>);

    #[derive(Clone, Debug, Serialize, Deserialize)]
    pub struct WholeNode;

    impl NodeClock {
        pub fn rules() -> &'static [Rule] {
            &[]
        }

        pub fn pass_on(&self, _: &Call) {}

        pub async fn hold_new_programs(&self) -> OwnedMutexGuard<()> {
            Arc::clone(&self.0).lock_owned().await
        }

        pub fn whole_node(&self, _init: Option<i32>) -> WholeNode {
            WholeNode
        }

        pub fn follow(&self, _: WholeNode) {}

        pub fn catching_up(&self) -> Option<Duration> {
            None
        }
    }
}
