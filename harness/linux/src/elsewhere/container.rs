//! No container starts.

use std::fs::File;
use std::io;
use std::process::ExitStatus;

use super::refuse;
use crate::container::Launch;
use crate::seccomp::{Call, Rule};

pub fn run(_: &Launch, _reports: File) -> io::Result<()> {
    refuse()
}

#[derive(Clone, Default)]
pub struct OwnKills(());

impl OwnKills {
    pub const RULES: [Rule; 0] = [];

    pub fn note(&self, _: &Call) {}

    pub fn explains(&self, _: ExitStatus) -> bool {
        false
    }
}

pub mod limits {
    use crate::elsewhere::refuse_in_words;

    pub fn data_size(_pid: i32) -> Result<u64, String> {
        refuse_in_words()
    }

    pub fn data_limit(_pid: i32) -> Result<Option<u64>, String> {
        refuse_in_words()
    }

    pub fn set_data_limit(_pid: i32, _bytes: Option<u64>) -> Result<(), String> {
        refuse_in_words()
    }

    pub fn try_data_limit(_pid: i32) -> Result<(), String> {
        refuse_in_words()
    }
}
