//! The measurements of a packet fault, which take as long as its delay and so run without the cluster's lock.
//!
//! Each follows a plan, which is made under the lock and says how every link should behave. When another fault changes
//! the network, the samples are discarded and a new plan is made.
//!
//! A fault may end before its first delayed packet arrives. So a *glance* comes first, which takes milliseconds and
//! shows some effect, such as packets that are held up. From then on the fault may end. If it lasts long enough, each
//! effect is confirmed on each link. Another glance just before its end shows that it has lasted.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use grudge_linux::net::{Burst, HEADER, Link, Links, MIN_PAYLOAD, Sample, Sampler, Samples, Wait};
use tokio::sync::watch;

use super::assessment::{Assessment, assess, burst, is_exhausted, shows_effect, unexpected};
use super::{ActivePacketFault, FAULT, TreatedLinks, active_treatments};
use crate::cluster::SharedState;
use crate::fault::simulation::Treatments;
use crate::fault::targets::arrow;
use crate::fault::{Evidence, FaultError, LinkSample, Receipt};

/// Time after which a glance sends no further burst, if it has seen an effect and nothing that contradicts the fault.
const GLANCE: Duration = Duration::from_millis(10);
/// Number of packets with which a glance begins on all links together, and at least on each.
const GLANCE_PACKETS: usize = 128;
const MIN_GLANCE_PACKETS: usize = 6;
/// Number of measurements that must contradict a fault: a busy machine may drop packets by itself.
const ATTEMPTS: u32 = 4;
/// The burst over a link without a fault.
const UNAFFECTED_BURST: Burst = Burst { packets: 16, bytes: HEADER + MIN_PAYLOAD, held_up: Duration::ZERO };
/// Number of attempts to show that such a link is sound. There are more, since a stall looks like a delay.
const UNAFFECTED_ATTEMPTS: u32 = 50;
/// The pause between two of them.
const PAUSE: Duration = Duration::from_millis(20);

/// Measures one fault.
#[derive(Clone)]
pub(super) struct Meter {
    pub cluster: SharedState,
    /// The number of the fault.
    pub id: u64,
    /// The names of its targets.
    pub targets: Vec<String>,
    pub treated: TreatedLinks,
}

/// The behaviour that is expected of the links until the network changes.
struct Plan {
    sampler: Sampler,
    names: Vec<String>,
    /// The fault's links that are not cut, with the effects of all faults on them; none once it has ended.
    affected: Treatments,
    /// The links that are neither treated nor cut.
    unaffected: Links,
}

impl Meter {
    /// Measures the beginning, and publishes the glance that shows its first effect.
    pub(super) async fn beginning(self, first_effect: watch::Sender<Option<Samples>>) -> Result<Receipt, FaultError> {
        let mut samples = self.sample_affected(Wait::Briefly).await?;
        first_effect.send_replace(Some(samples.clone()));

        let calm = self.check_unaffected().await?;
        samples.extend(self.sample_affected(Wait::ForAll).await?);
        self.receipt(&samples, calm).await
    }

    /// Measures the end, after these samples have shown that the fault had lasted.
    pub(super) async fn end(self, lasted: Samples) -> Result<Receipt, FaultError> {
        let calm = self.check_unaffected().await?;
        self.receipt(&lasted, calm).await
    }

    /// Takes a glance at the links of the fault, or confirms all their effects. Returns no samples if the fault ends
    /// meanwhile.
    pub(super) async fn sample_affected(&self, wait: Wait) -> Result<Samples, FaultError> {
        loop {
            if let Some(samples) = self.plan().await?.sample_affected(wait).await? {
                return Ok(samples);
            }
        }
    }

    /// Checks that links without a fault show nothing of this one, and returns their number.
    async fn check_unaffected(&self) -> Result<usize, FaultError> {
        // A link counts as delayed if even its fastest packet is as slow as the fault would make it.
        let asked = &self.treated.treatment;
        let min_delay = (asked.delay + asked.jitter / 4).max(Duration::from_millis(1));
        let min_delay = (!asked.delay.is_zero() || !asked.jitter.is_zero()).then_some(min_delay);

        loop {
            if let Some(calm) = self.plan().await?.check_unaffected(min_delay).await? {
                return Ok(calm);
            }
        }
    }

    async fn plan(&self) -> Result<Plan, FaultError> {
        let state = self.cluster.lock().await?;
        let sampler = state.net()?.sampler().map_err(|error| FaultError::failed(FAULT, error))?;
        let cut = state.faults().cut_links();
        let mut treated = active_treatments(&state);

        let clients = state.processes.len();
        let all = (0..=clients).flat_map(|from| (0..=clients).map(move |to| (from, to)));
        let unaffected =
            all.filter(|link @ (from, to)| from != to && !treated.contains_key(link) && !cut.contains(link)).collect();

        let is_active = state.faults().find::<ActivePacketFault>(self.id).is_some();
        treated.retain(|link, _| is_active && self.treated.links.contains(link) && !cut.contains(link));
        Ok(Plan { sampler, names: state.names(), affected: treated, unaffected })
    }

    async fn receipt(&self, samples: &Samples, calm: usize) -> Result<Receipt, FaultError> {
        let Plan { sampler, names, .. } = self.plan().await?;
        let unmeasured = self.treated.links.iter().filter(|link| !samples.contains_key(link));
        let unmeasured = unmeasured.map(|link| arrow(*link, &names)).collect();
        let troubled = samples.iter().map(|(link, sample)| link_sample(arrow(*link, &names), sample)).collect();

        let evidence = Evidence::Packets { troubled, unmeasured, calm, switch: sampler.counters() };
        Ok(Receipt::new(self.targets.clone(), evidence))
    }
}

/// Each measurement returns `None` if the network has changed.
impl Plan {
    async fn sample_affected(&self, wait: Wait) -> Result<Option<Samples>, FaultError> {
        let began = Instant::now();
        let mut done = Samples::new();
        let mut open: Samples = self.affected.keys().map(|link| (*link, Sample::default())).collect();
        let mut contradictions: BTreeMap<Link, u32> = BTreeMap::new();

        while !open.is_empty() {
            let bursts = open.iter().map(|(link, seen)| (*link, self.next_burst(*link, seen, wait))).collect();
            let Some(samples) = self.sample(bursts, wait).await? else { return Ok(None) };

            for (link, new) in samples {
                let asked = &self.affected[&link];
                let mut seen = open.remove(&link).expect("only open links were sampled");

                // A full queue lets too few packets through to show an effect, however many are sent.
                let is_crowded = new.overflowed;
                seen.add(new);

                match assess(asked, &seen) {
                    Assessment::Confirmed => done.insert(link, seen),
                    Assessment::Inconclusive(_) if wait == Wait::Briefly && shows_effect(&seen) => {
                        done.insert(link, seen)
                    }
                    Assessment::Inconclusive(_) if is_crowded || !is_exhausted(asked, &seen) => open.insert(link, seen),
                    Assessment::Inconclusive(why) | Assessment::Rejected(why) => {
                        let count = contradictions.entry(link).or_default();
                        *count += 1;
                        if *count == ATTEMPTS {
                            return Err(self.unproven(link, &why));
                        }
                        open.insert(link, Sample::default())
                    }
                };
            }

            let is_doubted = open.keys().any(|link| contradictions.contains_key(link));
            if wait == Wait::Briefly && !done.is_empty() && !is_doubted && began.elapsed() >= GLANCE {
                done.append(&mut open);
            }
        }

        Ok(Some(done))
    }

    fn next_burst(&self, link: Link, seen: &Sample, wait: Wait) -> Burst {
        let burst = burst(&self.affected[&link], seen, wait);
        let share = (GLANCE_PACKETS / self.affected.len()).max(MIN_GLANCE_PACKETS) as u32;
        match wait {
            Wait::Briefly => Burst { packets: burst.packets.min(share.max(seen.sent)), ..burst },
            Wait::ForAll => burst,
        }
    }

    async fn check_unaffected(&self, min_delay: Option<Duration>) -> Result<Option<usize>, FaultError> {
        let mut open = self.unaffected.clone();
        for attempt in 1..=UNAFFECTED_ATTEMPTS {
            let bursts = open.iter().map(|link| (*link, UNAFFECTED_BURST)).collect();
            let Some(samples) = self.sample(bursts, Wait::Briefly).await? else { return Ok(None) };

            for (link, seen) in samples {
                match unexpected(&seen, min_delay) {
                    None => {
                        open.remove(&link);
                    }
                    Some(why) if attempt == UNAFFECTED_ATTEMPTS => return Err(self.unproven(link, &why)),
                    Some(_) => {}
                }
            }

            if open.is_empty() {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }

        Ok(Some(self.unaffected.len()))
    }

    async fn sample(&self, bursts: BTreeMap<Link, Burst>, wait: Wait) -> Result<Option<Samples>, FaultError> {
        self.sampler.sample(bursts, wait).await.map_err(|error| FaultError::no_receipt(FAULT, error.to_string()))
    }

    fn unproven(&self, link: Link, why: &str) -> FaultError {
        FaultError::no_receipt(FAULT, format!("{}: {why}", arrow(link, &self.names)))
    }
}

fn link_sample(link: String, sample: &Sample) -> LinkSample {
    let Sample { sent, lost, held, twice, overtaken, damaged, took, .. } = *sample;
    let milliseconds = |time: Duration| (time.as_secs_f64() * 1e6).round() / 1e3;
    let took_ms = took.map(|(shortest, longest)| (milliseconds(shortest), milliseconds(longest)));
    LinkSample { link, sent, lost, held, twice, overtaken, damaged, took_ms }
}
