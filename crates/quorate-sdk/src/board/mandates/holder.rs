//! The holder's side of a mandate: new keys and new versions.

use super::{
    MandateError,
    orders::{ATTEMPTS, Errand, Next, pause},
};
use crate::{client::Client, error::Error, key::Key};
use quorate_board::mandate::Facts;
use quorate_types::{
    Action, Format, Grantee, Hash, KeyGrant, KeyName, KeyRecord, KeyVersion, Purpose, Suite,
    VerifiedOrder, authority::proof::Claim,
};

/// Makes and manages keys under the mandates that a client holds. Cheap to clone.
///
/// ```no_run
/// use quorate_sdk::{Client, EncryptionContext, MandateError, Purpose};
///
/// # async fn example(client: Client) -> Result<(), Box<dyn std::error::Error>> {
/// let key = match client.mandated().create("shop/bucket-7", Purpose::Decrypt).await {
///     Err(MandateError::Exists(name)) => client.key(name.as_str()).await?,
///     created => created?,
/// };
/// let ciphertext = client.encrypt(&key, b"a secret", &EncryptionContext::default()).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Mandated {
    pub(super) client: Client,
}

impl std::fmt::Debug for Mandated {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Mandated").field(&self.client.identity()).finish()
    }
}

/// # Manage keys under a mandate
impl Client {
    /// Returns the calls that this client may make as the holder of a mandate. They need a
    /// coordinator.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::MandateError> {
    /// let key = client.mandated().create("shop/bucket-7", quorate_sdk::Purpose::Decrypt).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn mandated(&self) -> Mandated {
        Mandated { client: self.clone() }
    }
}

impl Mandated {
    /// Creates a key of the purpose's usual suite. The holder can use it when this returns.
    ///
    /// Of several calls for one name, one creates the key and the others fail with
    /// [`MandateError::Exists`]. A call finishes what an interrupted one has begun.
    ///
    /// # Errors
    /// [`MandateError`].
    pub async fn create(&self, name: &str, purpose: Purpose) -> Result<Key, MandateError> {
        self.create_with_suite(name, purpose, purpose.suite()).await
    }

    /// Does [`Self::create`] with another suite.
    ///
    /// # Errors
    /// [`MandateError`].
    pub async fn create_with_suite(
        &self,
        name: &str,
        purpose: Purpose,
        suite: Suite,
    ) -> Result<Key, MandateError> {
        let name = &parse(name)?;
        let (begun, mut unfinished) = ((self.client.0.clock)(), None::<Facts>);
        for _ in 0..ATTEMPTS {
            let errand = self.errand(name).await?;
            match errand.order(KeyVersion::FIRST, (suite, purpose), unfinished.as_ref()).await? {
                Ok(key) => return errand.grant_to_group().await.map(|()| self.client.watched(key)),
                Err(Next::Again) => unfinished = None,
                Err(Next::Exists) => {
                    let facts = errand.facts().await?.map(|(facts, _)| facts);
                    let Some(facts) = facts.filter(|f| f.state.value.deletion.is_none()) else {
                        return Err(MandateError::Exists(name.clone()));
                    };
                    let found = if facts.ordered == KeyVersion::FIRST {
                        errand.finish(&facts).await?
                    } else {
                        Found::Born(self.client.0.newest_key(name, false).await?)
                    };
                    if let Found::Born(key) | Found::Finished(key) = &found {
                        errand.grant_to_group().await?;
                        let order = key.verified().order();
                        // An order from before this call is an attempt that failed, and no rival's.
                        let is_own_retry = matches!(found, Found::Finished(_))
                            && order.order().issued_at.plus(RETRY_GAP) < begun
                            && order.warrant().is_some_and(|w| w.signer == self.client.identity())
                            && (key.ordered().suite, key.ordered().purpose) == (suite, purpose);
                        let exists = || MandateError::Exists(name.clone());
                        return is_own_retry
                            .then(|| self.client.watched(key.clone()))
                            .ok_or_else(exists);
                    }
                    unfinished = Some(facts);
                }
            }
        }
        Err(MandateError::Contended(name.clone()))
    }

    /// Creates the next version of a key. If another call is doing that, both return its version.
    ///
    /// # Errors
    /// [`MandateError`].
    pub async fn rotate(&self, name: &str) -> Result<Key, MandateError> {
        Ok(self.client.watched(self.rotate_from(name, None).await?))
    }

    /// Rotates a key unless it has a version after `from`. Not a stable interface.
    ///
    /// # Errors
    /// [`MandateError`].
    #[doc(hidden)]
    pub async fn rotate_from(
        &self,
        name: &str,
        from: Option<KeyVersion>,
    ) -> Result<Key, MandateError> {
        let name = &parse(name)?;
        let mut wanted = None;
        for _ in 0..ATTEMPTS {
            let errand = self.errand(name).await?;
            let (facts, newest) = tokio::join!(
                Box::pin(errand.own_facts()),
                Box::pin(self.client.0.newest_key(name, true))
            );
            let Some((facts, _)) = facts? else { continue };
            let newest = newest?;
            if let Some(at) = facts.state.value.deletion {
                let text = format!("{name} waits for its deletion at {at}: cancel that first");
                return Err(MandateError::Barred(text));
            }
            let next = KeyVersion::new(newest.version().get() + 1).unwrap_or(KeyVersion::FIRST);
            let version = *wanted.get_or_insert(next.max(facts.ordered));
            if newest.version() >= version || from.is_some_and(|from| newest.version() > from) {
                return Ok(newest);
            }
            if facts.ordered == version
                && let Found::Born(key) | Found::Finished(key) = errand.finish(&facts).await?
            {
                return Ok(key);
            }
            // Nodes refuse this too, but only those that know the hybrid version.
            let is_plain = errand.committee().seating().is_none();
            if is_plain && newest.scheme().is_hybrid() {
                if errand.has_changed().await? {
                    continue;
                }
                return Err(MandateError::Outside(format!(
                    "{name} is hybrid, and its mandate is not: quorate mandate give --hybrid"
                )));
            }
            let kind = (newest.ordered().suite, newest.ordered().purpose);
            if let Ok(key) = errand.order(version, kind, Some(&facts)).await? {
                return Ok(key);
            }
        }
        Err(MandateError::Contended(name.clone()))
    }
}

/// What has become of an ordered version.
enum Found {
    Born(Key),
    /// This call has had its ceremony conducted.
    Finished(Key),
    /// Only a new order can create it.
    Nothing,
}

/// The milliseconds by which a client's earlier order must precede a call to be no rival of it.
const RETRY_GAP: u64 = 1000;

impl Errand<'_> {
    /// Orders a version after the chain's head, or as the first order of a name.
    async fn order(
        &self,
        version: KeyVersion,
        kind: (Suite, Purpose),
        after: Option<&Facts>,
    ) -> Result<Result<Key, Next>, MandateError> {
        let (head, number) = after.map_or((Hash::default(), 1), |f| (f.head, f.first_number));
        let now = self.now();
        let create = self.warrant.mandate().creation(self.name, version, kind, number, now);
        let Some(order) = self.sign(Action::CreateKey(create), head, now, rand::random()).await?
        else {
            return Ok(Err(Next::Again));
        };
        match self.conduct(&order, version).await {
            Ok(key) => Ok(Ok(key)),
            Err(failure) => self.explain(&order, failure).await.map(Err),
        }
    }

    /// Has an order carried out, and verifies and pins the version that it creates.
    async fn conduct(&self, order: &VerifiedOrder, version: KeyVersion) -> Result<Key, Error> {
        let (inner, name) = (&self.holder.client.0, self.name);
        let (party, last) = self.submit(order).await?;
        let record = KeyRecord::from_bytes(&last.record).map_err(|e| {
            Error::coordinator(&party, format!("sent a bad record of the key: {e}"))
        })?;
        let key = Key::verify(&inner.cluster(), &record, None, name, Some(version), &party)
            .map_err(|e| e.into_error(&party, name))?;
        if key.verified().order().hash() != order.hash() {
            return Err(Error::coordinator(&party, "made the key under another order"));
        }
        self.holder.client.forget_cached(name);
        inner.pin_created(&party, key).await
    }

    /// Returns the version that the chain orders last, once it is born. Its creator may still be at
    /// work, or have died.
    async fn finish(&self, facts: &Facts) -> Result<Found, Error> {
        let inner = &self.holder.client.0;
        let head = facts.creation.as_ref();
        let head = head.and_then(|signed| VerifiedOrder::verify(&inner.cluster(), signed).ok());
        let running = head.filter(|order| {
            order.check_fresh(self.now()).is_ok()
                && order.order().roster_hash == inner.cluster().roster_hash()
                && order.warrant().is_some_and(|w| w.posting_hash() == self.warrant.posting_hash())
        });
        for attempt in 0..ATTEMPTS {
            match inner.fresh_version(self.name, facts.ordered).await {
                Err(error) if error.is_key_unseen() && running.is_some() => pause(attempt).await,
                Err(error) if error.is_key_unseen() => break,
                born => return born.map(Found::Born),
            }
        }
        match running {
            Some(order) => self.conduct(&order, facts.ordered).await.map(Found::Finished),
            None => Ok(Found::Nothing),
        }
    }

    /// Grants a new key to the holder's group, since the order that creates a key names only clients.
    async fn grant_to_group(&self) -> Result<(), MandateError> {
        let group @ Grantee::Group(_) = &self.warrant.mandate().holder else { return Ok(()) };
        let edit = |facts: &Facts, _: quorate_types::Millis| {
            let mut access = facts.access.value.clone();
            // Any later revision is a decision about the grants.
            if access.revision == 0 {
                access.put(KeyGrant::new(group.clone()));
            }
            Action::SetAccess(access)
        };
        self.holder.revise(self.name, Claim::Gives, &edit).await.map(drop)
    }
}

pub(super) fn parse(name: &str) -> Result<KeyName, Error> {
    KeyName::new(name).map_err(|e| Error::Invalid(e.to_string()))
}
