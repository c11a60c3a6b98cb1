//! The texts of a description that get placeholders. No other file lists them.

use std::collections::BTreeMap;

use super::action::SystemAction;
use super::{BackupProcedure, NodeCall, NodeRequest, System, secrets};

/// The texts of a description, to be changed.
pub(super) struct NodeTexts<'a> {
    /// Command lines, each with its program.
    pub commands: Vec<&'a mut Vec<String>>,
    /// All others, but not the names of variables and files.
    pub others: Vec<&'a mut String>,
}

impl System {
    /// Returns the arguments of all commands that start a node of any role and release.
    pub(super) fn arguments(&self) -> impl Iterator<Item = &String> + Clone {
        let own = [&self.command, &self.beside, &self.init, &self.bootstrap, &self.join, &self.setup];
        let roles = self.roles.iter().flat_map(|role| {
            let optional = [&role.beside, &role.init, &role.args, &role.ready];
            [&role.command].into_iter().chain(optional.into_iter().flatten())
        });
        let releases = self.upgrade.iter().chain(&self.downgrade);
        let releases = releases.flat_map(|release| [&release.command].into_iter().chain(&release.beside));
        let joining = self.actions.values().map(|action| &action.joining);
        let joining = joining.chain(self.backup.iter().map(|backup| &backup.arguments));
        own.into_iter().chain(&self.args).chain(roles).chain(releases).chain(joining).flatten()
    }

    /// Returns the other texts for the start of a node.
    pub(super) fn texts(&self) -> impl Iterator<Item = &String> + Clone {
        let roles = self.roles.iter().flat_map(|role| [&role.environment, &role.files]);
        let releases = self.upgrade.iter().chain(&self.downgrade).map(|release| &release.environment);
        let releases = releases.chain(self.releases.iter().map(|source| &source.environment));
        let entries = [&self.environment, &self.files].into_iter().chain(roles).chain(releases).flatten();
        let folders = self.roles.iter().flat_map(|role| &role.working_folder);
        entries.flat_map(|(name, value)| [name, value]).chain(&self.logs).chain(folders)
    }

    /// Returns the texts of all calls to a node.
    pub(super) fn call_texts(&self) -> impl Iterator<Item = &String> + Clone {
        let others = self.backup.iter().flat_map(BackupProcedure::calls).chain(&self.running_version);
        self.actions.values().flat_map(SystemAction::calls).chain(others).flat_map(NodeCall::texts)
    }

    /// Returns the arguments of the commands that run outside the nodes.
    pub(super) fn outside_arguments(&self) -> impl Iterator<Item = &String> {
        let of_state = self.state.iter().flat_map(|state| &state.command);
        self.leader.iter().flat_map(|leader| &leader.command).chain(of_state).chain(&self.client).chain(&self.version)
    }

    /// Returns every text in which parameters and secrets are replaced.
    pub(super) fn all_texts(&self) -> Vec<String> {
        let of_peers = self.each_peer.iter().chain(&self.each_observer).chain(&self.voters);
        let of_nodes =
            self.arguments().chain(self.texts()).chain(self.call_texts()).chain(of_peers).chain([&self.later]);
        let login = self.login.iter().flat_map(|login| [&login.user, &login.password]).flatten();
        let requests = self.requests();
        let values = self.parameters().values().into_values().map(|value| value.0);

        let texts = of_nodes.chain(self.outside_arguments()).chain(login).cloned();
        texts.chain(requests.iter().flat_map(secrets::texts_of)).chain(values).collect()
    }

    /// Returns the tables of environment variables.
    pub(super) fn environments_mut(&mut self) -> impl Iterator<Item = &mut BTreeMap<String, String>> {
        let roles = self.roles.iter_mut().map(|role| &mut role.environment);
        let releases = self.upgrade.iter_mut().chain(&mut self.downgrade).map(|release| &mut release.environment);
        let sources = self.releases.iter_mut().map(|source| &mut source.environment);
        [&mut self.environment].into_iter().chain(roles).chain(releases).chain(sources)
    }

    /// Returns all of these texts, to change them.
    pub(super) fn texts_mut(&mut self) -> NodeTexts<'_> {
        let mut commands = vec![&mut self.command, &mut self.beside, &mut self.init, &mut self.join, &mut self.setup];
        commands.extend([&mut self.client, &mut self.version].into_iter().chain(&mut self.args));
        commands.extend(self.leader.iter_mut().map(|leader| &mut leader.command));
        commands.extend(self.state.iter_mut().map(|state| &mut state.command));

        let mut tables = vec![&mut self.environment, &mut self.files];
        let mut others: Vec<&mut String> = self.bootstrap.iter_mut().chain([&mut self.later]).collect();

        for role in self.roles.iter_mut() {
            commands.extend([&mut role.command].into_iter().chain(&mut role.beside).chain(&mut role.init));
            commands.extend(role.args.iter_mut().chain(&mut role.ready));
            others.extend(&mut role.working_folder);
            tables.extend([&mut role.environment, &mut role.files]);
        }
        for release in self.upgrade.iter_mut().chain(&mut self.downgrade) {
            commands.extend([&mut release.command].into_iter().chain(&mut release.beside));
            tables.push(&mut release.environment);
        }

        tables.extend(self.releases.iter_mut().map(|source| &mut source.environment));

        let mut calls: Vec<&mut NodeCall> = self.running_version.iter_mut().collect();
        for SystemAction { run, check, undo, check_undone, joining, .. } in self.actions.values_mut() {
            calls.extend([run].into_iter().chain(check).chain(undo).chain(check_undone));
            others.extend(joining);
        }
        if let Some(BackupProcedure { ready, save, restore, arguments }) = &mut self.backup {
            calls.extend([save].into_iter().chain(ready).chain(restore));
            others.extend(arguments);
        }
        for call in calls {
            match call {
                NodeCall::Command(line) => commands.push(line),
                NodeCall::Request(NodeRequest { request, body, expect, .. }) => others.extend([request, body, expect]),
                NodeCall::Function(_) => {}
            }
        }

        others.extend(tables.into_iter().flat_map(BTreeMap::values_mut));
        NodeTexts { commands, others }
    }
}
