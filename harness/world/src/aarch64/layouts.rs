//! The structures and files that other architectures lay out differently.

use nix::libc;

use crate::abi::Plain;

// SAFETY: it is a structure of integers, and on arm64 its padding is declared as fields.
unsafe impl Plain for libc::stat {}

/// A `struct epoll_event`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct EpollEvent {
    pub events: u32,
    padding: u32,
    pub data: u64,
}

// SAFETY: it is three integers with nothing between them.
unsafe impl Plain for EpollEvent {}

const _: () = assert!(size_of::<EpollEvent>() == size_of::<libc::epoll_event>());

impl EpollEvent {
    pub(crate) fn new(events: u32, data: u64) -> EpollEvent {
        EpollEvent { events, padding: 0, data }
    }
}

/// Returns `/proc/cpuinfo` for so many processors of the model of the first real one.
pub(crate) fn processor_info(real: &str, processors: u32) -> String {
    let first = real.lines().take_while(|line| !line.is_empty());
    let model: Vec<String> = first.filter(|line| !line.starts_with("processor")).map(without_hidden_features).collect();
    let model = model.join("\n");

    (0..processors).map(|number| format!("processor\t: {number}\n{model}\n\n")).collect()
}

fn without_hidden_features(line: &str) -> String {
    let words = line.split(' ').filter(|word| !super::instructions::is_hidden_feature(word));
    words.collect::<Vec<_>>().join(" ")
}
