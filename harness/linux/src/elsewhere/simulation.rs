//! No world answers.

use std::io;
use std::time::Duration;

use super::{Never, refuse};
use crate::simulation::{Request, Topic};

pub(crate) fn exchange(_: &Request) -> io::Result<Vec<u8>> {
    refuse()
}

pub async fn sleep_exactly(_: Duration) -> io::Result<()> {
    refuse()
}

pub struct Subscription(Never);

impl Subscription {
    pub fn new(_: Topic) -> io::Result<Subscription> {
        refuse()
    }

    pub async fn next(&self) -> io::Result<u64> {
        match self.0 {}
    }
}
