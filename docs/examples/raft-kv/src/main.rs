//! Grudge's command line, with a key-value store on the crate `raft` as a further system.

mod store;

grudge::main!(grudge::Harness::new().replica::<store::Store>());

#[cfg(test)]
mod tests {
    use std::fs;

    use grudge::{Error, TestRun, Verdict};

    /// Simulates the script `lost-entry.toml` with further arguments.
    fn lose_an_entry(name: &str, arguments: &[&str]) -> Result<TestRun, Error> {
        let script = format!("store/{name}.toml");
        fs::create_dir_all("store")?;
        fs::write(&script, include_str!("../lost-entry.toml"))?;
        grudge::simulate([&[script.as_str()], arguments].concat())
    }

    #[test]
    fn the_store_survives_kills_before_its_writes() -> Result<(), Error> {
        let run = lose_an_entry("correct", &[])?;
        assert_eq!(run.verdict, Verdict::Valid, "{run}");
        Ok(())
    }

    #[test]
    fn messages_that_are_sent_too_early_are_noticed() -> Result<(), Error> {
        let run = lose_an_entry("planted", &["--bug", "send-before-persist"])?;
        assert!(matches!(run.verdict, Verdict::Invalid { .. }), "{run}");
        Ok(())
    }

    #[test]
    fn the_store_passes_a_sweep() -> Result<(), Error> {
        let sweep = grudge::sweep(0..4, ["raft-kv", "--time", "5s"])?;
        assert_eq!((&sweep.verdict, sweep.runs), (&Verdict::Valid, 4), "{sweep}");
        Ok(())
    }

    #[test]
    fn the_same_code_runs_as_processes() -> Result<(), Error> {
        let line = "raft-kv --nodes 3 --faults power@before-persist --time 3s --fault-gap 1s --fault-hold 1s --seed 1";
        let run = grudge::test(line.split(' '))?;
        assert_eq!(run.verdict, Verdict::Valid, "{run}");
        Ok(())
    }
}
