//! Holds the built-in workloads to what they declare.

use std::sync::Arc;
use std::time::Duration;

use crate::client::Asks;
use crate::client_binding::ClientBinding;
use crate::generator::Build;
use crate::generator::simulate::simulate;
use crate::operation::Outcome;
use crate::registry;
use crate::workload::Options;

#[test]
fn each_built_in_workload_declares_the_operations_that_it_invokes() {
    let options = Options { seed: 1, workers: 3, time: Duration::from_secs(3), ..Options::default() };

    // The requests of a whole API are judged by its model, which knows what each does.
    for info in registry::all().filter(|info| info.whole_api().is_none()) {
        let binding = ClientBinding::External(vec![info.name.to_owned()], Arc::new(Asks::default()));
        let workload = registry::find(info.name, binding, &options).expect("a program can run any workload");

        for phase in [workload.main, workload.liveness] {
            let history = simulate(&mut phase.limit(300), options.workers, |_, _, call| {
                let result = if call.value.is_null() { 1.into() } else { call.value.clone() };
                (Duration::from_millis(5), Outcome::ok(result, Some(1)))
            });

            let undeclared = history.events.iter().find(|event| !workload.declarations.has(&event.f));
            assert_eq!(undeclared.map(|event| &event.f), None, "{}, seed {}", info.name, options.seed);
        }
    }
}
