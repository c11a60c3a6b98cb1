//! The learners that clients add and remove. Other members may come and go by faults, and are not judged.

use std::collections::{BTreeMap, BTreeSet};

use super::call::{Call, Ending, Position};
use super::findings::{Anomaly, Finding, Findings, named};
use crate::etcd::{AdminRequest, Member, MemberId, Reply, Request};

/// The requests about one learner.
struct Learner<'c> {
    addition: &'c Call<'c>,
    /// The first call of a removal that may have had an effect.
    first_removal: Position,
    /// A removal that was acknowledged.
    removal: Option<&'c Call<'c>>,
}

pub(super) fn check<'c>(calls: &'c [Call<'c>], findings: &mut Findings) {
    let learners = learners(calls);

    // The learners whose additions were acknowledged, as long as no removal was called.
    let mut owed: Vec<&str> = Vec::new();

    for call in calls {
        let Some(members) = members(call) else { continue };

        for member in members {
            let Some(learner) = learners.get(member.url.as_str()) else { continue };
            if let Some(finding) = judge_listed(member, learner, call) {
                findings.add(finding);
            }
        }

        owed.extend(added_url(call));
        owed.retain(|url| learners.get(url).is_some_and(|it| call.called() < it.first_removal));

        let is_missing = |url: &&&str| {
            let Learner { addition, first_removal, .. } = learners[**url];
            reflects(call, addition) && call.returned() < first_removal && members.iter().all(|it| it.url != **url)
        };
        if let Some(url) = owed.iter().find(is_missing) {
            let addition = learners[url].addition;
            let expected = format!("{} has added {url}, and nobody has removed it", named(addition));
            return findings.add(Finding::new(Anomaly::WrongMembers, call, expected).beside([addition]));
        }
    }
}

fn judge_listed<'c>(member: &Member, learner: &Learner<'c>, call: &'c Call<'c>) -> Option<Finding<'c>> {
    let url = &member.url;
    let (other, expected) = match learner.removal {
        Some(removal) if reflects(call, removal) => (removal, format!("has removed {url}")),
        _ if !member.learner => (learner.addition, format!("has added {url} as a learner, which has never run")),
        _ => return None,
    };
    Some(Finding::new(Anomaly::WrongMembers, call, format!("{} {expected}", named(other))).beside([other]))
}

/// Returns true if the answer to a call has to show the effect of an acknowledged change.
fn reflects(call: &Call<'_>, change: &Call<'_>) -> bool {
    change.precedes(call) || change.called() == call.called()
}

/// Returns the learners by their URLs.
fn learners<'c>(calls: &'c [Call<'c>]) -> BTreeMap<&'c str, Learner<'c>> {
    let mut urls: BTreeMap<MemberId, BTreeSet<&str>> = BTreeMap::new();
    for member in calls.iter().filter_map(members).flatten() {
        urls.entry(member.id).or_default().insert(&member.url);
    }

    let mut learners = BTreeMap::new();
    for call in calls {
        if let Some(url) = added_url(call) {
            learners.insert(url, Learner { addition: call, first_removal: Position::MAX, removal: None });
        }
    }

    // If a system gives one number to several members, a removal does not tell which of them it has met.
    for url in urls.values().filter(|urls| urls.len() > 1).flatten() {
        learners.remove(url);
    }

    for call in calls.iter().filter(|call| !matches!(call.ending, Ending::Failed)) {
        let Request::Admin(AdminRequest::MemberRemove(id)) = call.request else { continue };
        let Some(learner) = urls.get(&id).and_then(|urls| learners.get_mut(urls.first()?)) else { continue };

        learner.first_removal = learner.first_removal.min(call.called());
        learner.removal = learner.removal.or(call.answer().map(|_| call));
    }
    learners
}

fn added_url<'c>(call: &'c Call<'_>) -> Option<&'c str> {
    if let Request::Admin(AdminRequest::MemberAdd(url)) = &call.request { Some(url) } else { None }
}

fn members<'c>(call: &'c Call<'_>) -> Option<&'c [Member]> {
    if let Reply::Members(members) = &call.answer()?.reply { Some(members) } else { None }
}
