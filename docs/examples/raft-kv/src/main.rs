//! Grudge's command line, with a key-value store on the crate `raft` as a further system.

mod store;

grudge::main!(grudge::Harness::new().replica::<store::Store>());

#[cfg(test)]
mod tests {
    /// Cuts the power of nodes just before they write.
    const POWER: [&str; 7] = ["raft-kv", "--nodes", "3", "--faults", "power@before-persist", "--seed", "1"];

    #[test]
    fn the_store_survives_losses_of_power() -> Result<(), grudge::Error> {
        let run = grudge::simulate(POWER)?;
        assert_eq!(run.verdict, grudge::Verdict::Valid, "{run}");
        Ok(())
    }

    #[test]
    fn messages_that_are_sent_too_early_are_noticed() -> Result<(), grudge::Error> {
        let run = grudge::simulate(POWER.into_iter().chain(["--bug", "send-before-persist"]))?;
        assert_eq!(run.verdict.name(), "invalid", "{run}");
        Ok(())
    }

    #[test]
    fn the_same_code_runs_as_processes() -> Result<(), grudge::Error> {
        let run = grudge::test(POWER.into_iter().chain(["--time", "4s", "--fault-gap", "1s", "--fault-hold", "1s"]))?;
        assert_eq!(run.verdict, grudge::Verdict::Valid, "{run}");
        Ok(())
    }
}
