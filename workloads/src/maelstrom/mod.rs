//! The workloads of [Maelstrom](https://github.com/jepsen-io/maelstrom), for programs that speak its protocol.

mod answers;
mod kafka;
mod read_back;
mod registers;
mod transactions;

use grudge_checkers::transactions::Kind;
pub use grudge_workloads_catalog::maelstrom::{LoadOptions, Share, has_final_reads, has_stable_latency};

use crate::check::Check;
use crate::operation::{Declaration, Invocation};
use crate::plan::{Gen, Plan};
use crate::workload::{Behaviour, Setup, WorkloadInfo};

const ADDITIONS: &[Declaration] = &[Declaration::writes("add"), Declaration::reads("read")];
const TRANSACTIONS: &[Declaration] = &[Declaration::reads_and_writes("txn")];

/// All of them.
pub const WORKLOADS: &[WorkloadInfo] = &[
    WorkloadInfo::new("echo", "nodes send a text back", |setup| {
        let echo = Gen::draw(|dice| Invocation::new("echo").with(format!("Please echo {}", dice.below(128))));
        build(Plan::new(load(echo, setup)).check(answers::echoes()), setup)
    })
    .declaring(&[Declaration::touches_no_data("echo")]),
    WorkloadInfo::new("unique-ids", "nodes generate ids, which must all differ", |setup| {
        let generate = Gen::repeat(Invocation::new("generate"));
        build(Plan::new(load(generate, setup)).check(Check::named("ids")), setup)
    })
    .declaring(&[Declaration::reads_and_writes("generate")]),
    WorkloadInfo::new("broadcast", "each message must reach all nodes in the end", |setup| set("broadcast", setup))
        .declaring(&[Declaration::writes("broadcast"), Declaration::reads("read")]),
    WorkloadInfo::new("g-set", "a set that only grows, on which nodes agree in the end", |setup| set("add", setup))
        .declaring(ADDITIONS),
    WorkloadInfo::new("g-counter", "a counter that only grows, on which nodes agree in the end", |setup| {
        counter(Gen::draw(|dice| Invocation::new("add").with(dice.below(5))), setup)
    })
    .declaring(ADDITIONS),
    WorkloadInfo::new("pn-counter", "a counter that also shrinks, on which nodes agree in the end", |setup| {
        counter(Gen::draw(|dice| Invocation::new("add").with(dice.below(10).cast_signed() - 5)), setup)
    })
    .declaring(ADDITIONS),
    WorkloadInfo::new("lin-kv", "read, write and compare-and-set; checked for linearizability", registers::workload)
        .declaring(crate::register::OPERATIONS),
    WorkloadInfo::new("txn-list-append", "transactions that append to lists and read them", |setup| {
        transactions::workload(Kind::ListAppend, setup)
    })
    .declaring(TRANSACTIONS),
    WorkloadInfo::new("txn-rw-register", "transactions that write and read registers", |setup| {
        transactions::workload(Kind::RwRegister, setup)
    })
    .declaring(TRANSACTIONS),
    WorkloadInfo::new("kafka", "logs with offsets, whose messages consumers poll in order", kafka::workload).declaring(
        &[
            Declaration::writes("send"),
            Declaration::reads("poll"),
            Declaration::touches_no_data("assign").local(),
            Declaration::touches_no_data("crash").local(),
        ],
    ),
];

/// Returns the main operations, or none if the test wants none.
fn load(main: Gen, setup: &Setup<'_>) -> Gen {
    if setup.options.maelstrom.idle { Gen::sleep(setup.options.time) } else { main }
}

/// Adds the checks that all these workloads have.
fn build(plan: Plan, setup: &Setup<'_>) -> Behaviour {
    let plan = plan.check(answers::well_formed()).check(answers::every_operation_succeeds());
    match setup.options.maelstrom.availability {
        Some(share) => plan.check(answers::availability(share.into(), setup.options.time)).build(setup),
        None => plan.build(setup),
    }
}

/// Mixes updates with reads, and ends with one read by each worker after a quiet time. Repeated reads would forgive more
/// than Maelstrom does, and change the number of messages for each operation.
fn eventual(update: Gen, setup: &Setup<'_>) -> Plan {
    let read = Invocation::new("read");
    let last = Gen::phases([Gen::sleep(setup.options.settling_time()), Gen::once(read.clone())]);
    let plan = Plan::new(load(Gen::mix([update, Gen::repeat(read)]), setup)).finally(last);

    match setup.options.nodes().saturating_sub(setup.options.workers) {
        0 => plan,
        unread => plan.check(answers::unread_nodes(unread)),
    }
}

fn set(add: &'static str, setup: &Setup<'_>) -> Behaviour {
    let plan = eventual(Gen::draw(move |dice| Invocation::new(add).with(dice.unique() - 1)), setup);
    build(plan.check(Check::named("eventual-set")).check(Check::named("set-full")), setup)
}

fn counter(add: Gen, setup: &Setup<'_>) -> Behaviour {
    build(eventual(add, setup).check(Check::named("pn-counter")), setup)
}
