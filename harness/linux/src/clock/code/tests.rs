//! Runs the machine code in this process, on a function that replaces the clock, and compares it with the model.

use std::cell::Cell;
use std::ffi::c_void;

use nix::libc::{c_int, time_t, timespec, timeval};
use nix::sys::mman::{MapFlags, ProtFlags, mmap_anonymous, munmap};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::super::arch::code::{far_jump, make_runnable};
use super::super::offset::{ClockSettings, OffsetFn};
use super::super::param_block::{ClockTimes, OffsetPath, ParamBlock, SIZE, STRIDE};
use super::super::vdso::FUNCTIONS;
use super::*;

thread_local! {
    /// Time returned by the original, in nanoseconds.
    static TRUE_TIME: Cell<i64> = const { Cell::new(0) };
}

extern "C" fn original(clock: c_int, time: *mut timespec) -> c_int {
    if clock == 99 {
        return -22;
    }

    let now = TRUE_TIME.get();
    // SAFETY: the tests hand in a timespec of theirs, as the hook does.
    unsafe { time.write(timespec { tv_sec: now.div_euclid(1_000_000_000), tv_nsec: now.rem_euclid(1_000_000_000) }) };
    0
}

/// The hook in a mapping of its own.
struct Bench {
    code: std::ptr::NonNull<c_void>,
    template: HookTemplate,
}

impl Bench {
    fn new() -> Bench {
        let template = template();
        let mut bytes = template.bytes.to_vec();
        bytes.extend(far_jump(original as *const () as u64));

        let length = bytes.len().try_into().expect("some bytes");
        // SAFETY: a new mapping, filled before anything runs in it.
        let code = unsafe {
            let code = mmap_anonymous(
                None,
                length,
                ProtFlags::PROT_READ | ProtFlags::PROT_WRITE | ProtFlags::PROT_EXEC,
                MapFlags::MAP_PRIVATE,
            );

            let code = code.expect("a page for code");
            std::ptr::copy_nonoverlapping(bytes.as_ptr(), code.as_ptr().cast(), bytes.len());
            make_runnable(std::slice::from_raw_parts(code.as_ptr().cast(), bytes.len()));
            code
        };
        Bench { code, template }
    }

    fn at(&self, offset: usize) -> *mut u8 {
        // SAFETY: the template's offsets lie inside.
        unsafe { self.code.as_ptr().cast::<u8>().add(offset) }
    }

    fn put(&self, slot: usize, parameters: &ParamBlock) {
        let bytes = parameters.encode();
        // SAFETY: both slots lie inside, and only this thread reads them.
        unsafe {
            std::ptr::copy_nonoverlapping(bytes.as_ptr(), self.at(slot * STRIDE), SIZE);
            *self.at(self.template.selector) = u8::try_from(slot).expect("the index is 0 or 1");
        }
    }

    fn clock_gettime(&self, clock: c_int) -> (c_int, i64) {
        let mut time = timespec { tv_sec: 7, tv_nsec: 7 };
        // SAFETY: the code is a function of this type.
        let failed = unsafe {
            let call: extern "C" fn(c_int, *mut timespec) -> c_int =
                std::mem::transmute(self.at(self.template.clock_gettime));
            call(clock, &raw mut time)
        };

        assert!((0..1_000_000_000).contains(&time.tv_nsec), "{time:?}");
        (failed, time.tv_sec * 1_000_000_000 + time.tv_nsec)
    }

    fn gettimeofday(&self) -> i64 {
        let mut time = timeval { tv_sec: 7, tv_usec: 7 };
        // SAFETY: as above.
        unsafe {
            let call: extern "C" fn(*mut timeval, *mut c_void) -> c_int =
                std::mem::transmute(self.at(self.template.gettimeofday));
            assert_eq!(call(std::ptr::null_mut(), std::ptr::null_mut()), 0, "nothing was asked for");
            assert_eq!(call(&raw mut time, std::ptr::null_mut()), 0);

            let mut again = timeval { tv_sec: 7, tv_usec: 7 };
            let mut zone = [0x7777_7777_u32; 2];
            assert_eq!(call(&raw mut again, (&raw mut zone).cast()), 0);
            assert_ne!(zone, [0x7777_7777; 2], "the time zone is filled in");
            assert_eq!((again.tv_sec, again.tv_usec), (time.tv_sec, time.tv_usec));
        }

        time.tv_sec * 1_000_000 + time.tv_usec
    }

    fn time(&self) -> Option<i64> {
        let entry = self.template.time?;
        let mut time: time_t = 7;
        // SAFETY: as above.
        unsafe {
            let call: extern "C" fn(*mut time_t) -> time_t = std::mem::transmute(self.at(entry));
            assert_eq!(call(&raw mut time), call(std::ptr::null_mut()));
        }

        Some(time)
    }
}

impl Drop for Bench {
    fn drop(&mut self) {
        // SAFETY: nothing runs there any more.
        unsafe { munmap(self.code, self.template.bytes.len()) }.expect("it was mapped");
    }
}

const WALL: [c_int; 4] = [0, 5, 8, 11];
const MONOTONIC: [c_int; 5] = [1, 4, 6, 7, 9];
const SECOND: i64 = 1_000_000_000;
/// In November 2026.
const NOW: i64 = 1_795_000_000 * SECOND;

#[test]
fn each_clock_follows_its_group() {
    let bench = Bench::new();
    let starts = ClockTimes::of_each(i64::from);
    let settings = ClockSettings { wall: OffsetFn::ahead(3_600 * SECOND), monotonic: OffsetFn::drift(50_000) };
    bench.put(1, &ParamBlock::from_settings(&settings, starts));
    TRUE_TIME.set(NOW);

    for clock in WALL {
        assert_eq!(bench.clock_gettime(clock), (0, NOW + 3_600 * SECOND), "clock {clock}");
    }

    for clock in MONOTONIC {
        let drifted = NOW + OffsetFn::drift(50_000).deviation(NOW - i64::from(clock));
        assert_eq!(bench.clock_gettime(clock), (0, drifted), "clock {clock}");
    }

    for clock in [2, 3, 10, 12, 31, -6] {
        assert_eq!(bench.clock_gettime(clock), (0, NOW), "clock {clock} counts something else");
    }

    assert_eq!(bench.clock_gettime(99), (-22, 7 * SECOND + 7), "an error is handed on");
    assert_eq!(bench.gettimeofday(), (NOW + 3_600 * SECOND) / 1_000);
    assert_eq!(bench.time(), FUNCTIONS.time.map(|_| NOW / SECOND + 3_600));
}

#[test]
fn a_new_hook_returns_true_time() {
    let bench = Bench::new();
    TRUE_TIME.set(NOW + 999_999_999);
    for clock in WALL.into_iter().chain(MONOTONIC) {
        assert_eq!(bench.clock_gettime(clock), (0, NOW + 999_999_999), "clock {clock}");
    }
}

#[test]
fn known_offsets_give_known_times() {
    let bench = Bench::new();
    let at = |offset: OffsetFn, since: i64| {
        bench.put(
            0,
            &ParamBlock::from_settings(
                &ClockSettings { wall: offset, ..ClockSettings::RIGHT },
                ClockTimes::of_each(|_| NOW),
            ),
        );

        TRUE_TIME.set(NOW + since);
        bench.clock_gettime(0).1 - NOW - since
    };

    let strobe = OffsetFn::strobe(200_000_000, 10_000_000);
    for (offset, since, deviation) in [
        (OffsetFn::ahead(SECOND), -1, SECOND),
        (OffsetFn::ahead(SECOND), 0, SECOND),
        (OffsetFn::ahead(-SECOND), 0, -SECOND),
        (OffsetFn::ahead(-1), 0, -1),
        (OffsetFn::drift(50_000), -60 * SECOND, 0),
        (OffsetFn::drift(50_000), 60 * SECOND, 2_999_999_988),
        (OffsetFn::drift(-50_000), 60 * SECOND, -3_000_000_003),
        (strobe, -1, 0),
        (strobe, 0, 200_000_000),
        (strobe, 9_999_999, 200_000_000),
        (strobe, 10_000_000, 0),
        (strobe, 20_000_000, 200_000_000),
    ] {
        assert_eq!(at(offset, since), deviation, "{offset:?} after {since} ns");
    }
}

#[test]
fn the_code_agrees_with_the_model() {
    let bench = Bench::new();
    let mut rng = ChaCha8Rng::seed_from_u64(5);
    for case in 0..200_000_u64 {
        let day = 86_400 * SECOND;
        let mut offset = || OffsetFn {
            ahead: rng.random_range(-day..day),
            slope: rng.random_range(-(1 << 31)..(1 << 31)),
            strobe: rng.random_range(-day..day),
            span: if rng.random() { 0 } else { rng.random_range(1..60_000_000_000) },
        };

        let mut path = || OffsetPath { approach: offset().slope, offset: offset() };
        let wall = path();
        let monotonic = path();
        let starts = ClockTimes::of_each(|_| NOW + rng.random_range(-day..day));
        let slot = ParamBlock { starts, wall, monotonic };

        bench.put((case % 2) as usize, &slot);
        let now = NOW + rng.random_range(-2 * day..2 * day);
        TRUE_TIME.set(now);

        for (clocks, path) in [(&WALL[..], wall), (&MONOTONIC[..], monotonic)] {
            let clock = clocks[rng.random_range(0..clocks.len())];
            let since = now - starts.on(clock);
            assert_eq!(
                bench.clock_gettime(clock).1,
                now + path.deviation(since),
                "case {case}, clock {clock}: {slot:?}"
            );
        }
    }
}
