//! A new holder of a mandate grants itself the keys that its predecessors made.

use super::{MandateError, Mandated, holder::parse};
use crate::key::Key;
use quorate_types::{Grantee, KeyGrant, SetAccess, authority::proof::Claim};

impl Mandated {
    /// Grants the holder a key that a former holder of the mandate has made, on the terms of that
    /// one's grant. Other grants stay, also the former holder's. Returns `false` if nothing was to do.
    ///
    /// # Errors
    /// [`MandateError`]: `Outside` if the former holder has lost its grant, or if operators have
    /// withdrawn or narrowed any grant of the key, and `Barred` during a freeze.
    pub async fn take_over(&self, name: &str) -> Result<bool, MandateError> {
        let key = parse(name)?;
        let holder = self.errand(&key).await?.warrant.mandate().holder.clone();
        let versions = self.client.0.versions_in_force(&key).await?;
        let mut former: Vec<Grantee> = versions.iter().rev().filter_map(maker).collect();
        former.retain(|maker| !maker.matches(&holder));
        if former.is_empty() {
            return Ok(false);
        }
        let succession = Succession { holder, former };
        if succession.next(&self.inspect(name).await?.1)?.is_none() {
            return Ok(false);
        }
        let edit = |access: &mut SetAccess| {
            if let Ok(Some(next)) = succession.next(access) {
                *access = next;
            }
        };
        let access = self.revise_access(name, Claim::Gives, &edit).await?;
        // An edit that failed has changed nothing, and so fails again.
        succession.next(&access).map(|_| true)
    }
}

/// Returns the holder of the mandate under which a version was made.
fn maker(key: &Key) -> Option<Grantee> {
    key.verified().order().warrant().map(|warrant| warrant.mandate().holder.clone())
}

/// The holders of a key's mandate.
struct Succession {
    holder: Grantee,
    /// Those that have made a version, the latest first.
    former: Vec<Grantee>,
}

impl Succession {
    /// Returns the grants to order, or `None` if the holder has its own for all versions.
    fn next(&self, access: &SetAccess) -> Result<Option<SetAccess>, MandateError> {
        let grant_of = |to: &Grantee| access.grants.iter().find(|grant| grant.to.matches(to));
        let (name, own) = (&access.name, grant_of(&self.holder));
        if access.revision > 0 && own.is_some() {
            return Ok(None);
        }
        // Before the first order, these are the newest version's grants. An order covers all versions.
        let is_holder =
            |to: &Grantee| self.former.iter().chain([&self.holder]).any(|known| known.matches(to));
        if access.revision == 0 && !access.grants.iter().all(|grant| is_holder(&grant.to)) {
            let text =
                format!("operators have granted single versions of key {name}, so they grant it");
            return Err(MandateError::Outside(text));
        }
        let Some(terms) = own.or_else(|| self.former.iter().find_map(grant_of)) else {
            let text = format!("the maker of key {name} has no grant that could be taken over");
            return Err(MandateError::Outside(text));
        };
        // The revision makes it a change even if the list stays the same.
        let mut next = SetAccess { revision: access.revision.saturating_add(1), ..access.clone() };
        next.put(KeyGrant { to: self.holder.clone(), ..terms.clone() });
        Ok(Some(next))
    }
}
