//! Compiles the event loops of a replica in the crate that defines it.
//!
//! Generic code is compiled in the crate that names its types, with that crate's level of optimization. For the driver
//! and the simulator that would be each of the crates on top, which are compiled last. But the compiler shares a generic
//! function that is `#[inline(never)]` with the crates above, if it finds a use below them. So the large entrances of the
//! driver and the simulator have that attribute. Only speed depends on this.

use std::hint::black_box;

use super::driver;
use super::sim::World;
use crate::replica::Replica;

/// Names the event loops of a replica. Its crate keeps this function in a static that is `#[used]`, but not in its
/// unit tests, which would compile all of it for nothing.
pub fn compile<R: Replica>() {
    black_box(World::<R>::run_until_news as fn(_, _) -> _);
    black_box(World::<R>::restart as fn(_, _));
    black_box(World::<R>::resume as fn(_, _));
    black_box(driver::start_process::<R> as fn(_, _, _) -> _);
}
