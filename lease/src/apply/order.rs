//! Carries out an [`Order`].

use super::Step;
use crate::effect::Effect;
use crate::id::{FileKey, OpenId};
use crate::order::Order;
use crate::state::{Keyed, State};

impl State {
    /// Carries out an operator's order at the present log time. Below its [rule level](Order::rule_level) it does nothing.
    #[must_use]
    pub fn apply_order(&mut self, order: &Order) -> Vec<Effect> {
        if self.rule_level() < order.rule_level() {
            return Vec::new();
        }
        let mut step = Step::new(self);
        match order {
            Order::Catalog(piece) => step.state.take_piece(piece),
            Order::CloseKept(open) => {
                if let Some(file) = step.state.file_of_kept(*open).cloned() {
                    step.close_open(&file, *open, None);
                    step.resume();
                }
            }
            Order::Fence(server, order) => step.fence(*server, order),
        }
        let effects = step.effects;
        self.contain_violations(effects)
    }

    /// The file of an open that waits for its client to reconnect.
    pub fn file_of_kept(&self, open: OpenId) -> Option<&FileKey> {
        Some(self.file_of_open(open, *self.index().adrift.get(&open)?)?.key())
    }
}
