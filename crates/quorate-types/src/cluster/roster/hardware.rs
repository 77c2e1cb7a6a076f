//! Operators whose signatures count only together with that of an SSH key.
//!
//! The formats of rosters and signatures have no field for a second key. So the operator's name ends
//! in `.ssh-` and the key's id, and the SSH signature travels as two further entries of [`Signed`].

use super::{OperatorEntry, Roster, RosterError, broken_rule};
use crate::{
    identity::signed::{MAX_SIGNATURES, Signed, Signer},
    ids::{Fingerprint, PartyName},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_crypto::{
    PublicKey, Signature,
    hash::Label,
    ssh::{SshKeyId, SshSignature, data_to_sign},
};
use std::collections::BTreeSet;

/// The longest name of an operator with an SSH key. The key's id takes the rest.
const MAX_PLAIN_NAME: usize = PartyName::MAX - MARK.len() - 32;
const MARK: &str = ".ssh-";

impl Roster {
    /// Returns the operators who have validly signed `signed`, each with its SSH key too if this
    /// roster binds it to one. Every count of operators' signatures uses this function.
    #[must_use]
    pub fn operator_signers(
        &self,
        signed: &Signed,
        label: Label,
        fingerprint: &Fingerprint,
    ) -> Vec<PublicKey> {
        let has_ssh_signature = |operator: &OperatorEntry| {
            operator.ssh_key().is_none_or(|id| {
                let halves = id.slots(&operator.key).map(|slot| signed.signature_by(&slot));
                let [Some(first), Some(second)] = halves else { return false };
                let data = data_to_sign(label, fingerprint.as_bytes(), &signed.body);
                SshSignature([first.0, second.0]).verify(&id, &data).is_ok()
            })
        };
        let valid = signed.valid(label, fingerprint, |key| self.is_operator(key));
        valid.filter(|key| self.operator(key).is_some_and(has_ssh_signature)).collect()
    }

    /// Returns the operator with this identity key.
    #[must_use]
    pub fn operator(&self, key: &PublicKey) -> Option<&OperatorEntry> {
        self.operators.iter().find(|operator| operator.key == *key)
    }

    /// Returns whether an operator of another roster signs here with the same keys. One whose SSH
    /// key differs has left, since the keys that sufficed there no longer do.
    #[must_use]
    pub fn keeps(&self, operator: &OperatorEntry) -> bool {
        self.operator(&operator.key).is_some_and(|own| own.ssh_key() == operator.ssh_key())
    }

    pub(super) fn check_ssh_keys(&self) -> Result<(), RosterError> {
        let ids: Vec<_> = self.operators.iter().filter_map(OperatorEntry::ssh_key).collect();
        if BTreeSet::from_iter(&ids).len() < ids.len() {
            return broken_rule("two operators have the same SSH key");
        }
        // Otherwise a quorum's signatures might not fit, and the cluster could never change again.
        if self.operators.len() + 2 * ids.len() > MAX_SIGNATURES {
            return broken_rule(format!(
                "an operator with an SSH key takes 3 of the {MAX_SIGNATURES} places for signatures, \
                 and not all operators fit"
            ));
        }
        Ok(())
    }
}

impl OperatorEntry {
    /// Returns the name to show to people: without the id of an SSH key.
    #[must_use]
    pub fn plain_name(&self) -> PartyName {
        let plain = split(&self.name).and_then(|(plain, _)| PartyName::new(plain).ok());
        plain.unwrap_or_else(|| self.name.clone())
    }

    /// Returns the start of the SSH key's fingerprint as `ssh-add -l` prints it, if there is a key.
    #[must_use]
    pub fn ssh_fingerprint(&self) -> Option<String> {
        // The 22nd character depends on bits that the id does not have.
        self.ssh_key().map(|id| format!("SHA256:{}", &STANDARD.encode(id.0)[..21]))
    }

    /// Returns the id of the SSH key that must sign too. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn ssh_key(&self) -> Option<SshKeyId> {
        split(&self.name).map(|(_, id)| id)
    }

    /// Returns this operator with another SSH key, or with none. Not a stable interface.
    ///
    /// # Errors
    /// [`RosterError::Rule`] if the name is too long.
    #[doc(hidden)]
    pub fn with_ssh_key(&self, id: Option<SshKeyId>) -> Result<Self, RosterError> {
        let suffix = id.map(|id| format!("{MARK}{:032x}", u128::from_be_bytes(id.0)));
        let name = PartyName::new(format!("{}{}", self.plain_name(), suffix.unwrap_or_default()));
        let rule = format!(
            "the name of an operator with an SSH key has at most {MAX_PLAIN_NAME} characters"
        );
        Ok(Self { name: name.map_err(|_| RosterError::Rule(rule))?, key: self.key })
    }

    /// Returns the keys of the entries of [`Signed`] that make up this operator's signature. Code that
    /// copies the signature copies all of them. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn signer_keys(&self) -> Vec<PublicKey> {
        let slots = self.ssh_key().into_iter().flat_map(|id| id.slots(&self.key));
        [self.key].into_iter().chain(slots).collect()
    }

    /// Returns this operator's entries of `signed`, unverified. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn entries_in(&self, signed: &Signed) -> Vec<Signer> {
        let entry = |key| Some(Signer { key, signature: signed.signature_by(&key)? });
        self.signer_keys().into_iter().filter_map(entry).collect()
    }

    /// Adds the signature of this operator's SSH key. Not a stable interface.
    #[doc(hidden)]
    pub fn add_ssh_signature(&self, signed: &mut Signed, signature: SshSignature) {
        for (key, half) in self.signer_keys().into_iter().skip(1).zip(signature.0) {
            signed.add(Signer { key, signature: Signature(half) });
        }
    }
}

fn split(name: &PartyName) -> Option<(&str, SshKeyId)> {
    let (plain, hex) = name.as_str().rsplit_once(MARK)?;
    let is_id = hex.len() == 32 && hex.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
    let id = u128::from_str_radix(hex, 16).ok().filter(|_| is_id)?;
    Some((plain, SshKeyId(id.to_be_bytes())))
}
