//! The structures of files and file systems.

use super::Timespec;
use super::plain::structures;

structures! {
    /// A `struct open_how` (openat2(2)).
    struct OpenHow {
        flags: u64,
        mode: u64,
        resolve: u64,
    }

    /// A `struct utimbuf`, in seconds (utime(2)).
    struct Utimbuf {
        accessed: u64,
        modified: u64,
    }

    /// A `struct linux_dirent64`, whose name goes on beyond its end (getdents64(2)).
    struct Dirent {
        inode: u64,
        next: u64,
        length: u16,
        kind: u8,
        name: [u8; 5],
    }

    /// A `struct inotify_event`, which its name follows (inotify(7)).
    struct InotifyEvent {
        watch: i32,
        mask: u32,
        cookie: u32,
        name_length: u32,
    }

    /// A `struct statfs` up to the flags of its mount (statfs(2)).
    struct Statfs {
        kind: i64,
        block_size: i64,
        blocks: i64,
        free_blocks: i64,
        available_blocks: i64,
        files: i64,
        free_files: i64,
        id: i64,
        longest_name: i64,
        fragment_size: i64,
    }

    /// A `struct statx` (statx(2)). On a little-endian machine, its times have the layout of a `struct timespec`.
    struct Statx {
        mask: u32,
        block_size: u32,
        attributes: u64,
        links: u32,
        user: u32,
        group: u32,
        mode: u16,
        padding: u16,
        inode: u64,
        size: i64,
        blocks: i64,
        attributes_mask: u64,
        accessed: Timespec,
        created: Timespec,
        changed: Timespec,
        modified: Timespec,
        special_device: Device,
        device: Device,
        extensions: [u64; 14],
    }

    /// The number of a device in a `struct statx`.
    struct Device {
        major: u32,
        minor: u32,
    }
}
