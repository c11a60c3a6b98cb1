//! Tests of the `grudge` binary and library that an ordinary test thread can run. Those that need a process of their
//! own are in `../isolated/`.

#[path = "../support/binary.rs"]
mod binary;
#[path = "../support/shown_output.rs"]
mod shown_output;

mod applications;
mod architecture;
mod check;
mod cli;
mod client_programs;
mod differential;
mod etcd;
mod explain;
mod explore;
mod findings;
mod foreign;
mod formation;
mod help;
mod images;
mod inheritance;
mod installed;
mod logs;
#[cfg(target_os = "linux")]
mod maelstrom;
mod museum;
mod nights;
mod operators;
mod own_code;
mod own_system;
#[cfg(target_os = "linux")]
mod programs;
mod protocols;
mod reference;
#[cfg(target_os = "linux")]
mod released_paths;
mod releases;
mod reports;
mod run;
mod script;
mod sim;
mod suite;
mod usage;
mod vagrant;
#[cfg(not(target_os = "linux"))]
mod without_linux;
mod workloads;
#[cfg(target_os = "linux")]
mod zoo;
mod zookeeper;
