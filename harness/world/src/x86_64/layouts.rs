//! The structures and files that other architectures lay out differently.

use nix::libc;

use crate::abi::Plain;

// SAFETY: it is a structure of integers, and on x86-64 its padding is declared as fields.
unsafe impl Plain for libc::stat {}

/// A `struct epoll_event`. Here it is packed, as it is for 32-bit programs.
#[derive(Clone, Copy)]
#[repr(C, packed)]
pub(crate) struct EpollEvent {
    pub events: u32,
    pub data: u64,
}

// SAFETY: it is two integers with nothing between them.
unsafe impl Plain for EpollEvent {}

const _: () = assert!(size_of::<EpollEvent>() == size_of::<libc::epoll_event>());

impl EpollEvent {
    pub(crate) fn new(events: u32, data: u64) -> EpollEvent {
        EpollEvent { events, data }
    }
}

/// Returns `/proc/cpuinfo` for so many processors of the real model, without its speed of the moment.
pub(crate) fn processor_info(real: &str, processors: u32) -> String {
    const KEPT: [&str; 6] = ["vendor_id", "cpu family", "model", "stepping", "cache size", "flags"];

    let first = real.lines().take_while(|line| !line.is_empty());
    let model: Vec<&str> = first.filter(|line| KEPT.iter().any(|name| line.starts_with(name))).collect();
    let model = model.join("\n");

    let mut text = String::new();
    for number in 0..processors {
        text += &format!("processor\t: {number}\n{model}\ncpu MHz\t\t: 2000.000\n");
        text += &format!(
            "physical id\t: 0\nsiblings\t: {processors}\ncore id\t\t: {number}\ncpu cores\t: {processors}\n\n"
        );
    }
    text
}
