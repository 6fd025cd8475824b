//! Connects the custodian to the stream: it sees each request and each answer, and its own requests are sent.

use std::time::{Duration, Instant};

use lease::{Action, Command, CustodyAction, Outcome, Rejection, Sequence};

use super::{Asker, Ended, Session};
use crate::convert::{action_from, command_from, command_to, early_command_to, newer_action_from};
use crate::outgoing::Outgoing;
use crate::{Evicted, Notice};

impl Session {
    /// Adds a request. It is held back while early answers about the same thing are not in the log.
    pub(super) fn add(&mut self, sequence: u64, command: Outgoing, asker: Asker) {
        let held = self.custodian.with(|custodian, _| {
            let action = match &command {
                Outgoing::Command(wire) => command_from(Some(wire)).map(Action::Command),
                Outgoing::Intent(wire) => action_from(Some(wire)),
                Outgoing::Action(wire) => newer_action_from(Some(wire)),
            };
            action.is_ok_and(|action| !custodian.admit(Sequence::new(sequence), &action))
        });
        self.table.add(sequence, command, asker);
        if held == Some(true) {
            self.table.hold(sequence);
        }
    }

    /// Shows the custodian an answer. Without `sent` the answer proves no contact with the cluster.
    pub(super) fn tell_custodian(&self, sequence: u64, sent: Option<Instant>, index: u64, answer: &Result<Outcome, Rejection>) {
        self.custodian.with(|custodian, now| {
            let sent = sent.map_or(Duration::ZERO, |sent| now.saturating_sub(sent.elapsed()));
            custodian.answered(Sequence::new(sequence), sent, index, answer);
        });
        self.custodian.answers.notify_waiters();
    }

    /// Carries out the custodian's actions, and sets the time of its next tick.
    pub(super) fn serve_custodian(&mut self) {
        if self.custody_at.take_if(|at| *at <= Instant::now()).is_some() {
            self.custodian.with(lease::Custodian::tick);
        }
        let take = |custodian: &mut lease::Custodian, _| (custodian.take_report(), custodian.actions());
        while let Some((report, actions)) = self.custodian.with(take) {
            if let Some(report) = report.map(early_command_to) {
                self.ask(Outgoing::Action(report), Asker::Nobody);
            } else if actions.is_empty() {
                break;
            }
            for action in actions {
                self.carry_out(action);
            }
        }
        if self.custody_at.is_none() {
            let wait = self.custodian.with(|custodian, now| Some(custodian.next_tick(now)?.saturating_sub(now)));
            self.custody_at = wait.flatten().map(|wait| Instant::now() + wait);
        }
    }

    fn carry_out(&mut self, action: CustodyAction) {
        match action {
            CustodyAction::Ask(command) => {
                self.ask(command_to(&command).expect("a custodian asks as a server"), Asker::Nobody);
                // An entry of its own for this report would delay the client's next deletion.
                if matches!(*command, Command::Deleted { .. }) {
                    self.table.defer(self.highest, Instant::now());
                }
            }
            CustodyAction::Release(sequence) => {
                // The record that it has waited for may have brought free use of the open that it ends.
                if let Some(command) = self.table.command(sequence.get()) {
                    self.table.release(sequence.get(), self.give_up_use(command));
                }
            }
            CustodyAction::FetchOwed => self.search("reattaching to fetch a pending deletion", true),
            CustodyAction::Drop(connection, session, client) => {
                tracing::warn!(%client, %session, "dropping a client: the log has not recorded an open that was answered early");
                // The table would not tell this notice again.
                if !self.outlet.give(Notice::Evicted { index: 0, evicted: Evicted { connection, session, client } }) {
                    self.ended = Some(Ended::Fenced);
                }
            }
        }
    }
}
