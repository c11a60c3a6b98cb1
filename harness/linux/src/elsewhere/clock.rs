//! No clock can be changed.

pub use node_clock::{NodeClock, WholeNode};

use super::NEEDS_LINUX;
use crate::clock::TimedWait;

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
