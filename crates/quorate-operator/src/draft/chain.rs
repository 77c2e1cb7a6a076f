//! The head of a key's chain, which the next order must follow.

use super::{AdminError, Notice};
use quorate_sdk::{Heads, internal::first_number};
use quorate_types::{
    Format, Hash, KeyName, KeyVersion, Order, Terms, VerifiedOrder, order::order_hash,
};

/// The data that the next order in a key's chain builds on.
#[derive(Clone, Debug)]
pub struct Chain {
    pub(super) first_number: u64,
    /// The highest version that is ordered, even if it does not exist yet.
    pub(super) newest: KeyVersion,
    pub(super) head: Hash,
    /// The newest order that nodes have applied. `head` also follows drafts.
    pub(super) applied: Box<Order>,
    /// The changes of terms in the drafted moves that their author has not asked for.
    pub(super) changes: Vec<Notice>,
    /// The key's orders, once a move has needed them.
    pub(super) history: Option<Vec<VerifiedOrder>>,
}

impl Chain {
    /// Reads the head of the chain.
    ///
    /// # Errors
    /// [`AdminError::NoKey`], [`AdminError::HeadWithheld`].
    pub fn from_heads(name: &KeyName, heads: &Heads) -> Result<Self, AdminError> {
        let first_number = first_number(heads);
        match heads.key_order.as_ref().and_then(|head| Some((head.order(), head.terms()?))) {
            Some((head, terms)) => Ok(Self {
                first_number,
                newest: terms.newest,
                head: heads.key,
                applied: Box::new(head.clone()),
                changes: Vec::new(),
                history: None,
            }),
            None if heads.key == Hash::default() => Err(AdminError::NoKey(name.clone())),
            // The head's hash alone does not reveal which epoch numbers are free.
            None => Err(AdminError::HeadWithheld(heads.key)),
        }
    }

    /// Takes the changes of terms that the author of the drafted moves has not asked for.
    pub fn take_changes(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.changes)
    }

    /// Advances the chain past a drafted order.
    pub(super) fn advance(&mut self, order: &Order) {
        self.head = order_hash(&order.fingerprint, &order.to_bytes());
        if let Some(terms) = Terms::from_action(&order.action) {
            // Each order reserves a range of epoch numbers, and the next one begins above it.
            self.first_number = terms.numbers().end().saturating_add(1);
            self.newest = terms.newest;
        }
    }
}
