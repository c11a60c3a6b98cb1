//! Generates the Rust types, server and clients of the etcd API from `nodes/etcd/proto/`, without `protoc`, and writes them to
//! where the two crates that speak the protocol include them. They are kept in the repository, since the generator and its
//! dependencies take longer to compile than the crates themselves. After a change of `nodes/etcd/proto/`, run `make proto`.

use std::error::Error;
use std::fs;
use std::path::Path;

use prost::Message;
use tonic_prost_build::Builder;

/// The files with the services of the replicas.
const SERVED: [&str; 3] = ["election.proto", "etcd.proto", "lock.proto"];

fn main() -> Result<(), Box<dyn Error>> {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let workloads = package.join("../../workloads");
    let served = package.join("src/api");

    // Replicas pass keys and values on without copying them; clients take them apart.
    generate(package, &served, &SERVED, |builder| builder.build_client(false).bytes("."))?;
    generate(package, &workloads.join("src/client/etcd/api"), &["etcd.proto"], |builder| builder.build_server(false))?;

    // The gateway for JSON needs the description of the messages at run time.
    let mut descriptors = protox::compile(SERVED, [package.join("proto")])?;
    descriptors.file.iter_mut().for_each(|file| file.source_code_info = None);
    fs::write(served.join("descriptors.pb"), descriptors.encode_to_vec())?;
    Ok(())
}

fn generate(
    package: &Path,
    folder: &Path,
    files: &[&str],
    options: impl FnOnce(Builder) -> Builder,
) -> Result<(), Box<dyn Error>> {
    let proto = package.join("proto");
    let descriptors = protox::compile(files, [&proto])?;
    fs::create_dir_all(folder)?;

    let builder = tonic_prost_build::configure().out_dir(folder).emit_rerun_if_changed(false).include_file("etcd.rs");
    options(builder).compile_fds(descriptors)?;

    // By this a test sees that nobody forgot to run the generator.
    let sources: Result<Vec<_>, _> =
        SERVED.iter().chain(&["mvcc.proto"]).map(|file| fs::read(proto.join(file))).collect();
    fs::write(folder.join("proto.crc32"), format!("{:08x}\n", crc32fast::hash(&sources?.concat())))?;
    Ok(())
}
