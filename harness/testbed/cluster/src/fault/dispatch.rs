//! The macro behind the list of faults: it makes one enum of all kinds, and passes each call on to the kind's own type.

macro_rules! faults {
    ($($Kind:ident($Fault:ty)),* $(,)?) => {
        /// A fault of any kind.
        ///
        /// In a file: `partition = "halves"`, `kill = "leader"`, `pause = { nodes = ["n1", "n4"] }`,
        /// `clock = { targets = "one", change = { jump = "-3s" } }`, `disk = { targets = "leader", trouble = "full" }`,
        /// `packets = { targets = "all", loss = 20, jitter = "50ms" }`.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        #[serde(rename_all = "kebab-case")]
        pub enum Fault {
            $(
                #[allow(missing_docs)]
                $Kind($Fault),
            )*
        }

        /// A kind of fault, as the command line names it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum FaultKind {
            $(
                #[allow(missing_docs)]
                $Kind,
            )*
        }

        $(
            impl From<$Fault> for Fault {
                fn from(fault: $Fault) -> Fault {
                    Fault::$Kind(fault)
                }
            }
        )*

        impl FaultKind {
            /// All kinds, in the order of `--help`.
            pub const ALL: &[FaultKind] = &[$(FaultKind::$Kind),*];

            pub fn about(self) -> &'static About {
                match self {
                    $(FaultKind::$Kind => <$Fault>::ABOUT,)*
                }
            }

            /// Draws a fault of this kind, with targets that need no other roles than these.
            pub fn draw(self, roles: KnownRoles, rng: &mut ChaCha8Rng) -> Fault {
                match self {
                    $(FaultKind::$Kind => draw::<$Fault>(roles, rng).into(),)*
                }
            }

            /// Draws a fault of the leader, or of the client that holds a lock.
            pub fn on_leader(self, rng: &mut ChaCha8Rng) -> Fault {
                match self {
                    $(FaultKind::$Kind => <$Fault>::draw(Selector::leader(), rng).into(),)*
                }
            }

            /// Draws a fault of the node at which a trigger fires. Returns `None` if clients are the targets.
            pub fn at_trigger(self, rng: &mut ChaCha8Rng) -> Option<Fault> {
                match self {
                    $(FaultKind::$Kind => Some(<$Fault>::draw(Selector::at_trigger()?, rng).into()),)*
                }
            }

            /// Draws a fault with these targets, as the command line names them.
            ///
            /// # Errors
            /// There are no such targets.
            pub fn on(self, targets: &str, rng: &mut ChaCha8Rng) -> Result<Fault, String> {
                match self {
                    $(FaultKind::$Kind => Ok(<$Fault as Definition>::parse(targets, rng)?.into()),)*
                }
            }
        }

        impl Fault {
            /// Returns its kind.
            #[must_use]
            pub fn kind(&self) -> FaultKind {
                match self {
                    $(Fault::$Kind(_) => FaultKind::$Kind,)*
                }
            }

            /// Draws a fault of the same kind with the same targets.
            pub fn redraw(&self, rng: &mut ChaCha8Rng) -> Fault {
                match self {
                    $(Fault::$Kind(fault) => fault.redraw(rng).into(),)*
                }
            }

            /// Returns its targets as the command line names them.
            #[must_use]
            pub fn targets(&self) -> String {
                match self {
                    $(Fault::$Kind(fault) => fault.target().to_string(),)*
                }
            }

            /// Returns what follows its kind in a list of faults.
            pub fn selection(&self) -> String {
                match self {
                    $(Fault::$Kind(fault) => fault.selection(),)*
                }
            }

            /// Returns the name of the role whose nodes it hits, if it names one.
            pub fn role(&self) -> Option<&str> {
                match self {
                    $(Fault::$Kind(fault) => fault.target().role(),)*
                }
            }

            /// Checks that a system declares what it needs.
            pub fn check_system(&self, system: &System) -> Result<(), String> {
                let checked = match self {
                    $(Fault::$Kind(fault) => fault.check_system(system),)*
                };
                checked.map_err(|why| format!("fault `{}` is not supported by `{}`: {why}", self.kind(), system.name))
            }

            /// Returns for how long its nodes may report failures because of it.
            pub fn harm(&self, system: &System) -> Harm {
                match self {
                    $(Fault::$Kind(fault) => fault.harm(system),)*
                }
            }

            /// Returns true if resolving its targets takes a known leader.
            #[must_use]
            pub fn needs_leader(&self) -> bool {
                match self {
                    $(Fault::$Kind(fault) => fault.target().needs_leader(),)*
                }
            }

            /// Returns true if it hits the node at which its trigger fires.
            #[must_use]
            pub fn is_at_trigger(&self) -> bool {
                match self {
                    $(Fault::$Kind(fault) => fault.target().is_at_trigger(),)*
                }
            }

            /// Returns the same fault on a named node instead of the one at its trigger.
            #[must_use]
            pub fn at_node(&self, node: &str) -> Fault {
                let mut fault = self.clone();
                if fault.is_at_trigger() {
                    match &mut fault {
                        $(Fault::$Kind(fault) => fault.target_mut().set_trigger_node(node),)*
                    }
                }
                fault
            }

            /// Returns the nodes that it names.
            #[must_use]
            pub fn node_names(&self) -> Vec<&str> {
                match self {
                    $(Fault::$Kind(fault) => fault.node_names(),)*
                }
            }

            /// Returns the clients that it names by number.
            #[must_use]
            pub fn client_numbers(&self) -> &[usize] {
                match self {
                    $(Fault::$Kind(fault) => fault.target().client_numbers(),)*
                }
            }

            /// Renames the nodes that it names, for a smaller cluster.
            pub fn rename_nodes(&mut self, rename: &dyn Fn(&str) -> String) {
                match self {
                    $(Fault::$Kind(fault) => fault.rename_nodes(rename),)*
                }
            }

            /// Returns true if it makes no sense in a cluster of one node.
            #[must_use]
            pub fn needs_two_nodes(&self) -> bool {
                match self {
                    $(Fault::$Kind(fault) => fault.needs_two_nodes(),)*
                }
            }

            /// Returns simpler faults, for minimising a test.
            pub fn simpler(&self) -> Vec<Fault> {
                match self {
                    $(Fault::$Kind(fault) => fault.simpler().into_iter().map(Fault::from).collect(),)*
                }
            }

            /// Checks its parameters.
            ///
            /// # Errors
            /// A sentence with the fault and the limits.
            pub fn check(&self) -> Result<(), String> {
                let checked = match self {
                    $(Fault::$Kind(fault) => fault.check(),)*
                };
                checked.map_err(|why| format!("`{self}`: {why}"))
            }

            /// Checks that a backend can inject it.
            ///
            /// # Errors
            /// A sentence that names the part that it cannot.
            pub fn check_backend(&self, backend: BackendKind) -> Result<(), String> {
                if !self.kind().supports(backend) {
                    return Err(format!("fault `{}` {}", self.kind(), self.kind().about().lack_in(backend)));
                }
                match self {
                    $(Fault::$Kind(fault) => fault.check_backend(backend),)*
                }
            }

            /// Returns the nodes that cannot complete any request of a client while it is active, and their state in
            /// words. Its targets must be exact.
            pub fn silenced(&self) -> Option<(Vec<&str>, &'static str)> {
                match self {
                    $(Fault::$Kind(fault) => fault.silenced(),)*
                }
            }

            /// Picks its targets of this moment.
            ///
            /// # Errors
            /// There are none at the moment.
            pub(crate) fn resolve(&self, view: &ClusterView<'_>, rng: &mut ChaCha8Rng) -> Result<Resolved, String> {
                match self {
                    $(Fault::$Kind(fault) => fault.target().resolve(view, rng),)*
                }
            }

            /// Returns the fault that hits exactly these targets again.
            pub fn exactly(&self, hit: &Resolved, names: &[String]) -> Fault {
                let mut exact = self.clone();
                match &mut exact {
                    $(Fault::$Kind(fault) => *fault.target_mut() = Selector::exactly(hit, names),)*
                }
                exact
            }

            /// Returns the reason why it cannot begin beside the faults that are active, if it cannot.
            pub(crate) fn conflict(&self, hit: &Resolved, active: &OtherFaults<'_>) -> Option<String> {
                match self {
                    $(Fault::$Kind(fault) => fault.conflict(hit, active),)*
                }
            }

            /// Returns what it has to wait for before it can hit these targets, if anything.
            pub(super) fn obstacle(&self, hit: &Resolved, state: &ClusterState) -> Option<BoxFuture<'static, ()>> {
                match self {
                    $(Fault::$Kind(fault) => fault.obstacle(hit, state),)*
                }
            }

            /// Injects it into real processes and measures it.
            pub(super) async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
                match self {
                    $(Fault::$Kind(fault) => fault.inject(hit, site).await,)*
                }
            }

            /// Adds its part to the state of a simulated node that it hits.
            pub fn affect_node(&self, node: &mut NodeFaults) {
                match self {
                    $(Fault::$Kind(fault) => fault.affect_node(node),)*
                }
            }

            /// Adds its part to the state of the simulated links.
            pub fn affect_links(&self, hit: &Resolved, names: &[String], links: &mut LinkFaults) {
                match self {
                    $(Fault::$Kind(fault) => fault.affect_links(hit, names, links),)*
                }
            }
        }

        impl fmt::Display for Fault {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{} {}", self.kind(), self.targets())?;
                match self {
                    $(Fault::$Kind(fault) => fault.fmt_parameters(f),)*
                }
            }
        }
    };
}
