//! The crate `procfs` does not compile without Linux. Its types of data do, and nothing is ever read into them.

pub use procfs_core::{CpuInfo, KernelVersion, Meminfo, ProcResult, net};

use crate::elsewhere::refuse;

pub trait Current: Sized {
    fn current() -> ProcResult<Self> {
        refuse()
    }
}

impl Current for CpuInfo {}
impl Current for KernelVersion {}
impl Current for Meminfo {}

pub fn page_size() -> u64 {
    rustix::param::page_size() as u64
}

pub mod process {
    use procfs_core::ProcResult;
    use procfs_core::net::TcpNetEntry;
    pub use procfs_core::process::{FDTarget, MountInfos, ProcState, Schedstat, Stat, StatM, Status};

    use crate::elsewhere::{Never, refuse};

    type Entries<T> = std::iter::Empty<ProcResult<T>>;

    pub fn all_processes() -> ProcResult<Entries<Process>> {
        refuse()
    }

    pub struct Process {
        pub pid: i32,
        never: Never,
    }

    impl Process {
        pub fn new(_pid: i32) -> ProcResult<Process> {
            refuse()
        }

        pub fn myself() -> ProcResult<Process> {
            refuse()
        }

        pub fn stat(&self) -> ProcResult<Stat> {
            match self.never {}
        }

        pub fn statm(&self) -> ProcResult<StatM> {
            match self.never {}
        }

        pub fn status(&self) -> ProcResult<Status> {
            match self.never {}
        }

        pub fn mountinfo(&self) -> ProcResult<MountInfos> {
            match self.never {}
        }

        pub fn fd(&self) -> ProcResult<Entries<FDInfo>> {
            match self.never {}
        }

        pub fn tcp(&self) -> ProcResult<Vec<TcpNetEntry>> {
            match self.never {}
        }

        pub fn tcp6(&self) -> ProcResult<Vec<TcpNetEntry>> {
            match self.never {}
        }

        pub fn tasks(&self) -> ProcResult<Entries<Task>> {
            match self.never {}
        }

        pub fn task_from_tid(&self, _: i32) -> ProcResult<Task> {
            match self.never {}
        }
    }

    pub struct Task {
        pub pid: i32,
        pub tid: i32,
        never: Never,
    }

    impl Task {
        pub fn stat(&self) -> ProcResult<Stat> {
            match self.never {}
        }

        pub fn status(&self) -> ProcResult<Status> {
            match self.never {}
        }

        pub fn schedstat(&self) -> ProcResult<Schedstat> {
            match self.never {}
        }
    }

    pub struct FDInfo {
        pub target: FDTarget,
    }
}
