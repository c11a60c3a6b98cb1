//! Generates the Rust types, servers and clients of the etcd API from `nodes/etcd/proto/`, without `protoc`. They are kept in
//! the repository, since the generator and its dependencies take longer to compile than this crate. After a change of
//! `nodes/etcd/proto/`, run `make proto`.

use std::error::Error;
use std::fs;
use std::path::Path;

use prost::Message;

/// The files with the services of the replicas.
const SERVED: [&str; 3] = ["election.proto", "etcd.proto", "lock.proto"];

fn main() -> Result<(), Box<dyn Error>> {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let proto = package.join("../proto");
    let folder = package.join("src/generated");
    let mut descriptors = protox::compile(SERVED, [&proto])?;

    // Replicas pass keys and values on without copying them.
    let builder = tonic_prost_build::configure().out_dir(&folder).emit_rerun_if_changed(false).include_file("etcd.rs");
    builder.bytes(".").compile_fds(descriptors.clone())?;

    // The gateway for JSON needs the description of the messages at run time.
    descriptors.file.iter_mut().for_each(|file| file.source_code_info = None);
    fs::write(folder.join("descriptors.pb"), descriptors.encode_to_vec())?;

    // By this a test sees that nobody forgot to run the generator.
    let sources: Result<Vec<_>, _> =
        SERVED.iter().chain(&["mvcc.proto"]).map(|file| fs::read(proto.join(file))).collect();
    fs::write(folder.join("proto.crc32"), format!("{:08x}\n", crc32fast::hash(&sources?.concat())))?;
    Ok(())
}
