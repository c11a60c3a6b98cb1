//! A packet filter on a host that is not ours: one chain of iptables and one of ip6tables, which drop packets by
//! address beside the host's own rules, and are removed without a trace.
//!
//! Nothing here needs an async runtime: the process that cleans up after a killed agent has none.

use std::fmt::Write as _;
use std::io::Write as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::str::FromStr;

use super::error::NetError;
use super::exec;

/// Our chain.
const CHAIN: &str = "GRUDGE";

/// Built-in chains that jump to ours, before all other rules.
const HOOKS: [&str; 2] = ["INPUT", "OUTPUT"];
/// Seconds to wait for other programs that change rules on the host.
const LOCK_TIMEOUT: &str = "10";

/// A connection whose packets are never dropped: the SSH connection that controls the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExemptConnection {
    from: IpAddr,
    from_port: u16,
    /// The port on the host.
    port: u16,
}

impl FromStr for ExemptConnection {
    type Err = String;

    /// Parses `SSH_CONNECTION` as sshd writes it: address and port of the client, and of the server.
    fn from_str(text: &str) -> Result<ExemptConnection, String> {
        let wrong = || format!("expected `CLIENT-ADDRESS CLIENT-PORT SERVER-ADDRESS SERVER-PORT`, not `{text}`");
        let words: Vec<&str> = text.split_whitespace().collect();
        let [from, from_port, _, port_of_host] = words.as_slice() else { return Err(wrong()) };

        // A link-local address is followed by the name of its link.
        let from = from.split('%').next().and_then(|from| from.parse().ok()).ok_or_else(wrong)?;
        let port = |text: &str| text.parse().map_err(|_| wrong());
        Ok(ExemptConnection { from, from_port: port(from_port)?, port: port(port_of_host)? })
    }
}

/// Finds `iptables-restore`.
pub fn find_restore() -> Result<PathBuf, NetError> {
    exec::find("iptables-restore").ok_or(NetError::NoIptables)
}

/// See the module's documentation.
#[derive(Clone, Debug)]
pub struct HostFirewall {
    v4: FamilyChain,
    /// None on a host without `ip6tables`, which is assumed to have no IPv6.
    v6: Option<FamilyChain>,
}

/// The rules for packets of one family, and the programs that change them.
#[derive(Clone, Debug)]
struct FamilyChain {
    iptables: PathBuf,
    restore: PathBuf,
}

impl HostFirewall {
    /// Finds the programs.
    pub fn find() -> Result<HostFirewall, NetError> {
        let v4 =
            FamilyChain { iptables: exec::find("iptables").ok_or(NetError::NoIptables)?, restore: find_restore()? };
        let v6 = exec::find("ip6tables").zip(exec::find("ip6tables-restore"));
        Ok(HostFirewall { v4, v6: v6.map(|(iptables, restore)| FamilyChain { iptables, restore }) })
    }

    /// From now on drops packets from the addresses `deaf_to` and to the addresses `mute_to`, and no others.
    pub fn drop_packets(
        &self,
        deaf_to: &[IpAddr],
        mute_to: &[IpAddr],
        exempt: Option<ExemptConnection>,
    ) -> Result<(), NetError> {
        self.v4.replace(&rules(IpAddr::is_ipv4, deaf_to, mute_to, exempt))?;
        match &self.v6 {
            Some(v6) => v6.replace(&rules(IpAddr::is_ipv6, deaf_to, mute_to, exempt)),
            None if deaf_to.iter().chain(mute_to).any(IpAddr::is_ipv6) => Err(NetError::NoIptables),
            None => Ok(()),
        }
    }

    /// Removes the chains, if they exist.
    pub fn remove(&self) -> Result<(), NetError> {
        self.v4.remove()?;
        self.v6.as_ref().map_or(Ok(()), FamilyChain::remove)
    }
}

impl FamilyChain {
    /// Replaces the rules of the chain, which is created when there is first anything to drop.
    fn replace(&self, rules: &str) -> Result<(), NetError> {
        if !self.is_there() {
            if !rules.contains("-j DROP") {
                return Ok(());
            }
            self.restore(&new_chain())?;
        }

        self.restore(rules)
    }

    fn remove(&self) -> Result<(), NetError> {
        if !self.is_there() {
            return Ok(());
        }

        for hook in HOOKS {
            // A chain can be deleted only when no rule jumps to it.
            while self.run(&["-C", hook, "-j", CHAIN]).is_ok() {
                self.run(&["-D", hook, "-j", CHAIN])?;
            }
        }

        self.run(&["-F", CHAIN])?;
        self.run(&["-X", CHAIN])
    }

    fn is_there(&self) -> bool {
        self.run(&["-S", CHAIN]).is_ok()
    }

    fn run(&self, arguments: &[&str]) -> Result<(), NetError> {
        run_with_input(&self.iptables, &[&["-w", LOCK_TIMEOUT], arguments].concat(), "")
    }

    fn restore(&self, text: &str) -> Result<(), NetError> {
        run_with_input(&self.restore, &["-w", LOCK_TIMEOUT, "--noflush"], text)
    }
}

/// Returns the input of `iptables-restore` that creates an empty chain and jumps to it, in one step.
fn new_chain() -> String {
    let mut text = format!("*filter\n:{CHAIN} - [0:0]\n");
    for hook in HOOKS {
        writeln!(text, "-I {hook} 1 -j {CHAIN}").expect("a string takes all");
    }
    text + "COMMIT\n"
}

/// Returns the input of `iptables-restore` that replaces all rules of the chain for one family, in one step.
fn rules(
    family: fn(&IpAddr) -> bool,
    deaf_to: &[IpAddr],
    mute_to: &[IpAddr],
    exempt: Option<ExemptConnection>,
) -> String {
    let mut text = format!("*filter\n:{CHAIN} - [0:0]\n");
    if let Some(ExemptConnection { from, from_port, port }) = exempt.filter(|exempt| family(&exempt.from)) {
        // Returns to the host's own rules, which have let it in.
        for ends in [
            format!("-s {from} -p tcp --sport {from_port} --dport {port}"),
            format!("-d {from} -p tcp --dport {from_port} --sport {port}"),
        ] {
            writeln!(text, "-A {CHAIN} {ends} -j RETURN").expect("a string takes all");
        }
    }

    let from = deaf_to.iter().filter(|it| family(it));
    let to = mute_to.iter().filter(|it| family(it));
    let drops = from.map(|from| format!("-s {from}")).chain(to.map(|to| format!("-d {to}")));
    for packets in drops {
        writeln!(text, "-A {CHAIN} {packets} -j DROP").expect("a string takes all");
    }

    text + "COMMIT\n"
}

fn run_with_input(program: &Path, arguments: &[&str], input: &str) -> Result<(), NetError> {
    let failed = |cause: String| NetError::Iptables { place: "this host".to_owned(), cause };
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());

    let mut child = command.spawn().map_err(|error| failed(error.to_string()))?;
    // A program that ends without reading reports the reason on its standard error.
    drop(child.stdin.take().expect("its input is a pipe").write_all(input.as_bytes()));

    let output = child.wait_with_output().map_err(|error| failed(error.to_string()))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(failed(format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_control_connection_is_spared_first() {
        let exempt = "192.168.121.1 51234 192.168.121.7 22".parse().expect("as sshd writes it");
        let [peer, control, peer6] = ["192.168.60.12", "192.168.121.1", "fe80::12"].map(|it| it.parse().expect(it));
        assert_eq!(
            rules(IpAddr::is_ipv4, &[peer, control, peer6], &[control], Some(exempt)),
            "*filter\n:GRUDGE - [0:0]\n\
             -A GRUDGE -s 192.168.121.1 -p tcp --sport 51234 --dport 22 -j RETURN\n\
             -A GRUDGE -d 192.168.121.1 -p tcp --dport 51234 --sport 22 -j RETURN\n\
             -A GRUDGE -s 192.168.60.12 -j DROP\n\
             -A GRUDGE -s 192.168.121.1 -j DROP\n\
             -A GRUDGE -d 192.168.121.1 -j DROP\nCOMMIT\n"
        );
        assert_eq!(
            rules(IpAddr::is_ipv6, &[peer, peer6], &[control], Some(exempt)),
            "*filter\n:GRUDGE - [0:0]\n-A GRUDGE -s fe80::12 -j DROP\nCOMMIT\n"
        );
    }

    #[test]
    fn a_chain_is_hooked_in_beside_the_rules_that_are_there() {
        assert_eq!(new_chain(), "*filter\n:GRUDGE - [0:0]\n-I INPUT 1 -j GRUDGE\n-I OUTPUT 1 -j GRUDGE\nCOMMIT\n");
        assert_eq!(rules(IpAddr::is_ipv4, &[], &[], None), "*filter\n:GRUDGE - [0:0]\nCOMMIT\n");
    }

    #[test]
    fn ssh_connection_is_parsed() {
        let exempt = ExemptConnection { from: "fe80::1".parse().expect("an address"), from_port: 51234, port: 22 };
        assert_eq!("fe80::1%eth0 51234 fe80::2%eth0 22".parse(), Ok(exempt));
        for wrong in ["", "10.0.0.1 1 10.0.0.2", "10.0.0.1 x 10.0.0.2 22", "me 1 you 22", "10.0.0.1 1 10.0.0.2 70000"] {
            let error = wrong.parse::<ExemptConnection>().expect_err(wrong);
            assert!(error.contains("expected `CLIENT-ADDRESS"), "{error}");
        }
    }
}
