//! The built-in replicas with stock clients, the crates `etcd-client` and `zookeeper-client`, on loopback addresses.
//!
//! `stock GRUDGE SCENARIO…`, with the scenarios `raft`, `zab`, `observers`, `large-raft` and `large-zab`.

mod client;
mod cluster;
mod large;
mod rates;

use anyhow::{Context, Result, bail};
use cluster::{Shape, System};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let grudge = arguments.next().context("usage: stock GRUDGE SCENARIO…")?;
    let three = |system| Shape { system, nodes: 3, voters: 3 };

    for scenario in arguments {
        match scenario.as_str() {
            "raft" => rates::compare(&grudge, &[three(System::Etcd), three(System::Raft)]).await?,
            "zab" => rates::compare(&grudge, &[three(System::ZooKeeper), three(System::Zab)]).await?,
            "observers" => {
                let seven = |voters| Shape { system: System::Zab, nodes: 7, voters };
                rates::compare(&grudge, &[three(System::Zab), seven(7), seven(3)]).await?;
            }
            "large-raft" => large::keys(&three(System::Raft).start(&grudge).await?).await?,
            "large-zab" => large::znodes(&three(System::Zab).start(&grudge).await?).await?,
            other => bail!("there is no scenario {other:?}"),
        }
    }
    Ok(())
}
