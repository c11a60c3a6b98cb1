//! Requests about a million keys, and the latency of small reads at the same leader meanwhile.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use etcd_client::{
    CompactionOptions, Compare, CompareOp, DeleteOptions, GetOptions, LeaseTimeToLiveOptions, PutOptions, SortOrder,
    SortTarget, Txn, TxnOp, WatchOptions,
};
use tokio::time::{interval, sleep};
use zookeeper_client::{Acls, CreateMode};

use crate::client::Client;
use crate::cluster::{Cluster, System};

const KEYS: usize = 1_000_000;
const PREFIX: &str = "/jobs/";
/// A read is due so often. Its latency counts from then, so a stall counts for all reads that it holds up.
const READ_INTERVAL: Duration = Duration::from_millis(4);
/// The time for which the reads go on after the answer, since work may be left.
const AFTERMATH: Duration = Duration::from_secs(3);

/// Returns the keys in no order, as their memory is in a store that has grown over time.
fn key(nth: usize) -> String {
    format!("{PREFIX}{:08}", nth * 7919 % KEYS)
}

struct Trial<'a> {
    cluster: &'a Cluster,
    leader: String,
}

impl Trial<'_> {
    fn new(cluster: &Cluster) -> Result<Trial<'_>> {
        let leader = (1..).zip(cluster.elections()?).find(|(_, count)| *count > 0).context("no node leads")?.0;
        Ok(Trial { cluster, leader: cluster.address(leader) })
    }

    async fn run<T, E: Into<anyhow::Error>>(
        &self,
        name: &str,
        request: impl AsyncFnOnce() -> Result<T, E>,
    ) -> Result<T> {
        let elections = || self.cluster.elections().map(|counts| counts.iter().sum::<usize>());
        let before = elections()?;

        // The reads have a thread of their own, since a large response takes long to decode.
        let is_over = Arc::new(AtomicBool::new(false));
        let reads = small_reads(self.cluster.shape.system, self.leader.clone(), Arc::clone(&is_over));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let reader = std::thread::spawn(move || runtime.block_on(reads));
        sleep(25 * READ_INTERVAL).await;

        let begun = Instant::now();
        let answer = request().await.map_err(Into::into).context(name.to_owned())?;
        let time = begun.elapsed();

        sleep(AFTERMATH).await;
        is_over.store(true, Ordering::Relaxed);
        let mut latencies = reader.join().expect("it does not panic")?;
        latencies.sort_unstable();

        let [p99, longest] = [99, 100].map(|percent| latencies[(latencies.len() - 1) * percent / 100].as_millis());
        println!("{name:28} {time:8.2?}, p99 {p99} ms, longest {longest} ms, {} elections", elections()? - before);
        Ok(answer)
    }
}

/// Reads one key again and again, while another client writes it.
async fn small_reads(system: System, address: String, is_over: Arc<AtomicBool>) -> Result<Vec<Duration>> {
    let mut writer = Client::connect(system, &address).await?;
    tokio::spawn(async move {
        while writer.write("/ready-1").await.is_ok() {
            sleep(10 * READ_INTERVAL).await;
        }
    });

    let reader = Client::connect(system, &address).await?;
    let mut pace = interval(READ_INTERVAL);
    let mut reads = Vec::new();
    while !is_over.load(Ordering::Relaxed) {
        let due = pace.tick().await;
        let mut reader = reader.clone();
        reads.push(tokio::spawn(async move { reader.read("/ready-1").await.map(|()| due.elapsed()) }));
    }
    futures::future::try_join_all(reads).await?.into_iter().collect()
}

pub async fn keys(cluster: &Cluster) -> Result<()> {
    let trial = Trial::new(cluster)?;
    let mut client = etcd_client::Client::connect([&trial.leader], None).await?;
    let mut kv = client.kv_client().max_decoding_message_size(usize::MAX);
    let lease = client.lease_grant(9_000, None).await?.id();

    let filler = kv.clone();
    let fill = async || {
        let put = |nth| TxnOp::put(key(nth), nth.to_string(), Some(PutOptions::new().with_lease(lease)));
        for first in (0..KEYS).step_by(125) {
            filler.clone().txn(Txn::new().and_then(Vec::from_iter((first..first + 125).map(put)))).await?;
        }
        anyhow::Ok(())
    };
    trial.run("put all", &fill).await?;

    let all = || GetOptions::new().with_prefix();
    for (name, options) in [
        ("count", all().with_count_only()),
        ("read the newest", all().with_sort(SortTarget::Mod, SortOrder::Descend).with_limit(1)),
        ("read all", all()),
        ("sort all by value", all().with_sort(SortTarget::Value, SortOrder::Ascend)),
    ] {
        trial.run(name, async || kv.get(PREFIX, Some(options)).await).await?;
    }

    let put = || TxnOp::put("other", "", None);
    let condition = Compare::version(PREFIX, CompareOp::Greater, 0).with_prefix();
    trial.run("compare all, and put", async || kv.txn(Txn::new().when([condition]).and_then([put()])).await).await?;

    let read = TxnOp::get(PREFIX, Some(all()));
    trial.run("put, and read all", async || kv.txn(Txn::new().and_then([put(), read])).await).await?;

    // The client refuses a response of this size, but only once the node has made it.
    let with_keys = Some(LeaseTimeToLiveOptions::new().with_keys());
    trial
        .run("list the keys of the lease", async || anyhow::Ok(client.lease_time_to_live(lease, with_keys).await.ok()))
        .await?;
    trial.run("hash", async || client.hash_kv(0).await).await?;
    trial.run("defragment", async || client.defragment().await).await?;

    let back_up = async || {
        let mut parts = client.snapshot().await?;
        while parts.message().await?.is_some() {}
        anyhow::Ok(())
    };
    trial.run("back up", back_up).await?;

    let mut watches = client.watch_client().max_decoding_message_size(usize::MAX);
    let delete = async || {
        let mut stream = watches.watch(PREFIX, Some(WatchOptions::new().with_prefix().with_prev_key())).await?;
        stream.message().await?;
        kv.delete(PREFIX, Some(DeleteOptions::new().with_prefix().with_prev_key())).await?;
        Ok::<_, anyhow::Error>(anyhow::ensure!(stream.message().await?.is_some_and(|it| it.events().len() == KEYS)))
    };
    trial.run("delete all, with a watch", delete).await?;
    trial.run("delete them again", async || kv.delete(PREFIX, Some(DeleteOptions::new().with_prefix())).await).await?;

    trial.run("put all again", &fill).await?;
    trial.run("revoke their lease", async || client.lease_revoke(lease).await).await?;

    let revision = kv.put("other", "", None).await?.header().context("no header")?.revision();
    trial
        .run("compact", async || kv.compact(revision, Some(CompactionOptions::new().with_physical())).await)
        .await
        .map(drop)
}

pub async fn znodes(cluster: &Cluster) -> Result<()> {
    let trial = Trial::new(cluster)?;
    let parent = PREFIX.trim_end_matches('/');
    cluster.connect(1).await?.create(parent).await?;

    let owner = zookeeper_client::Client::connect(&trial.leader).await?;
    let fill = async || {
        for first in (0..KEYS).step_by(250) {
            let mut multi = owner.new_multi_writer();
            for nth in first..first + 250 {
                multi.add_create(&key(nth), b"v", &CreateMode::Ephemeral.with_acls(Acls::anyone_all()))?;
            }
            multi.commit().await?;
        }
        anyhow::Ok(())
    };
    trial.run("create all", fill).await?;

    trial.run("count", async || owner.count_descendants_number(parent).await).await?;
    trial.run("list the children", async || owner.list_children(parent).await).await?;
    trial.run("list the ephemerals", async || owner.list_ephemerals(parent).await).await?;

    // A new client waits until the nodes are gone, and may give up before that.
    let left = async || zookeeper_client::Client::connect(&trial.leader).await?.count_descendants_number(parent).await;
    let end = async move || {
        drop(owner);
        while left().await != Ok(0) {
            sleep(25 * READ_INTERVAL).await;
        }
        anyhow::Ok(())
    };
    trial.run("end their session", end).await
}
