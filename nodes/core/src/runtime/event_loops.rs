//! Compiles the event loops of a replica in the crate that defines it.
//!
//! Generic code is compiled in the crate that names its types, with that crate's level of optimization. For the driver
//! and the simulator that would be the crates on top, which are optimized for size and are compiled last. But the
//! compiler shares a generic function that is `#[inline(never)]` with the crates above, if it finds a use below them.
//! Only speed depends on this.

use std::hint::black_box;

use super::driver;
use super::sim::World;
use crate::replica::Replica;

/// Names the event loops of a replica. Its crate keeps this function in a static that is `#[used]`.
pub fn compile<R: Replica>() {
    black_box(World::<R>::run_until_news as fn(_, _) -> _);
    black_box(driver::start_process::<R> as fn(_, _, _) -> _);
}
