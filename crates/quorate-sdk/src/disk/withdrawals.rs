//! An operator's copies of the orders that withdraw something. They outlast the loss of every node, so
//! that a recovery from an older backup does not give the access back.

use crate::disk::file::{self, FileError};
use quorate_types::{
    Action, Hash, Order, SignedOrder, VerifiedOrder,
    armor::{self, Title},
    authority::proof::stated_effect,
};
use std::{fs, path::Path};

/// The folder's name in a home.
pub(crate) const FOLDER: &str = "withdrawals";

/// Returns whether an order revokes a client, narrows a key or a group, or cancels a deletion.
pub fn is_withdrawal(order: &Order) -> bool {
    let effect = stated_effect(order);
    let is_about_access =
        order.action.revises().is_some() || matches!(order.action, Action::RevokeClient { .. });
    is_about_access && (effect.withdraws || effect.cancels)
}

/// Stores a copy below `home`, unless it is there.
pub fn keep(home: &Path, order: &VerifiedOrder) -> Result<(), FileError> {
    let (dir, hash) = (home.join(FOLDER), order.hash());
    write_once(&dir, &format!("{hash}.order"), order.signed())?;
    forget_partial(home, hash);
    Ok(())
}

/// Removes the copy of an order that lacks signatures. One that stays causes only a warning.
pub fn forget_partial(home: &Path, hash: Hash) {
    let _ = fs::remove_file(home.join(FOLDER).join(format!("{hash}.partial")));
}

/// Stores a copy of an order that lacks signatures. It can only remind its signer.
pub fn keep_partial(home: &Path, hash: Hash, order: &SignedOrder) -> Result<(), FileError> {
    write_once(&home.join(FOLDER), &format!("{hash}.partial"), order)
}

fn write_once(dir: &Path, name: &str, order: &SignedOrder) -> Result<(), FileError> {
    let path = dir.join(name);
    if path.exists() {
        return Ok(());
    }
    file::private_dir(dir)?;
    file::replace(&path, armor::write(Title::ORDER, order).as_bytes(), 0o644)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;
    use quorate_types::{
        Fingerprint, Hash, Millis, SetKeyState,
        authority::{Effect, Lineage},
    };

    fn order(action: Action, effect: Effect) -> Order {
        Order {
            fingerprint: Fingerprint([1; 32]),
            roster_version: 1,
            roster_hash: Hash::default(),
            issued_at: Millis(1),
            expires_at: Millis(2),
            nonce: Lineage { effect, merges: Vec::new() }.to_nonce([0; 6]),
            predecessor: Hash::default(),
            action,
        }
    }

    #[test]
    fn orders_that_only_give_are_no_withdrawals() {
        let none = Effect::default();
        let state = || Action::SetKeyState(SetKeyState::initial("k".parse().unwrap()));
        assert!(is_withdrawal(&order(state(), Effect { withdraws: true, ..none })));
        assert!(is_withdrawal(&order(state(), Effect { cancels: true, ..none })));
        assert!(!is_withdrawal(&order(state(), Effect { gives: true, ..none })));
        let client = IdentityKey::generate(&mut rand::rng()).public();
        assert!(is_withdrawal(&order(Action::RevokeClient { client }, none)));
        let added = Action::AddClient { name: "c".parse().unwrap(), client };
        assert!(!is_withdrawal(&order(added, none)));
    }
}
