//! Makes a chosen node the leader before a run begins.

use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use grudge_testbed::cluster::{NodeObserver, ready};
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::fault::{ActionFault, Fault, KillFault, Targets};
use grudge_testbed::nemesis::Backend;
use grudge_testbed::system::System;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tokio::time::{sleep, timeout};

/// The action that makes its node the leader, if a system declares it.
const LEAD_ACTION: &str = "lead";

/// The number of elections for each node after which the wish is given up. If each node is as likely to win, one is
/// missed in all of them less than once in 100,000 runs.
const ELECTIONS_PER_NODE: usize = 12;

/// Interval between two requests for roles.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Holds elections until that node has won one: by the system's action `lead`, or else by killing each other leader.
///
/// # Errors
/// It does not win, or the cluster does not recover.
pub(super) async fn elect(wanted: &str, system: &System, observer: &NodeObserver, cluster: &dyn Backend) -> Result<()> {
    let _status = StatusLine::new(&format!("making {wanted} the leader"));
    let names = observer.names();
    let node = names.iter().position(|name| name == wanted).ok_or_else(|| anyhow!("unknown node `{wanted}`"))?;

    // Its rivals are those of its group, if it is in one.
    let group = observer.group_of(node);
    let rivals: Vec<usize> = group.map_or_else(|| (0..names.len()).collect(), |group| group.nodes.clone());
    let only = |node: usize| Targets::Nodes(vec![names[node].clone()]);

    let elections = ELECTIONS_PER_NODE * rivals.len();
    let mut rng = ChaCha8Rng::seed_from_u64(0);
    let mut deposed = Vec::new();

    for _ in 0..elections {
        let mut leader = next_leader(observer, &rivals, system.patience).await?;

        // Some systems prefer the nodes that have come back last, so that deposed leaders would take turns for ever. In
        // ZooKeeper only those have the zxid of the new epoch, as long as nobody writes.
        if deposed.contains(&leader) && !system.actions.contains_key(LEAD_ACTION) {
            let killed = cluster.start(&Fault::Kill(KillFault(only(node))), &mut rng).await?;
            cluster.stop(killed).await?;

            ready::serving(observer, system.patience).await?;
            leader = next_leader(observer, &rivals, system.patience).await?;
        }

        if leader == node {
            return Ok(());
        }
        deposed.push(leader);

        let fault = match system.actions.contains_key(LEAD_ACTION) {
            true => Fault::Action(ActionFault { name: LEAD_ACTION.to_owned(), targets: only(node) }),
            false => Fault::Kill(KillFault(only(leader))),
        };
        let injected = cluster.start(&fault, &mut rng).await?;

        // The old leader comes back only when another has taken over, or it would lead again.
        let others: Vec<usize> = rivals.iter().copied().filter(|other| *other != leader).collect();
        let elected = next_leader(observer, &others, system.patience).await;
        cluster.stop(injected).await?;
        elected.map_err(|_| anyhow!("no other node took over from {} within {:?}", names[leader], system.patience))?;
        ready::serving(observer, system.patience).await?;
    }
    bail!(
        "it won none of {elections} elections: give the system an action `{LEAD_ACTION}` that hands the lead to its node"
    )
}

/// Waits until one of these nodes leads.
async fn next_leader(observer: &NodeObserver, nodes: &[usize], limit: Duration) -> Result<usize> {
    let asked = async {
        loop {
            if let [leader] = observer.leading(nodes).await[..] {
                return leader;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(limit, asked).await.map_err(|_| anyhow!("there was no leader for {limit:?}"))
}
