//! Decryption of one ciphertext or a batch, and re-encryption.
//!
//! Only a ciphertext's head goes to the nodes. Their partials give the payload key, with which the
//! client opens the payload locally.

mod hybrid;
mod tdh2;

use self::tdh2::{Item, Opening};
use crate::{
    ciphertext::payload,
    client::Client,
    error::{CiphertextError, Error},
    key::Key,
    operation::wrap::{Committed, KeyInput, Unwrapping, hybrid::Sealed as SealedData},
    request::{Failed, batch, max_items, report::Report, sharing::MAX_SHARED},
};
use quorate_crypto::{
    SecretBytes,
    tdh2::{Ciphertext, hybrid::bound_header},
};
use quorate_types::{
    EncryptionContext, Format, KeyName, KeyVersion, Purpose, RefusalReason, ciphertext::Sealed,
};
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
};
use zeroize::Zeroizing;

/// A decrypted message, wiped on drop.
pub type Plaintext = Zeroizing<Vec<u8>>;

/// The heads of a batch that belong to one key version, with their positions in the batch.
struct Group {
    places: Vec<usize>,
    heads: Heads,
}

/// Parsed heads, for a key that decrypts or for a key that wraps.
enum Heads {
    Encrypted(Vec<Item>),
    Wrapped(Vec<Committed>),
}

/// Decryption and re-encryption.
impl Client {
    /// Decrypts a ciphertext with the key and version that it names. `context` must be the same as
    /// at encryption. Anybody can encrypt to a key that decrypts, so use [`Client::requiring_key`] if
    /// the data must belong to a certain key.
    ///
    /// ```no_run
    /// # use quorate_sdk::Client;
    /// # async fn example(client: Client, ciphertext: Vec<u8>) -> Result<(), quorate_sdk::Error> {
    /// let context = quorate_sdk::EncryptionContext::from_pairs([("app", "payroll")])?;
    /// let plaintext = client.decrypt(&ciphertext, &context).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::Ciphertext`] for a damaged ciphertext or a wrong context, [`Error::Refused`] if the
    /// nodes decide against the request, [`Error::NoQuorum`] or [`Error::Party`] in an outage, and
    /// [`Error::Verification`] if a party lies. [`Error::kind`] classifies them.
    pub async fn decrypt(
        &self,
        ciphertext: &[u8],
        context: &EncryptionContext,
    ) -> Result<Plaintext, Error> {
        self.decrypt_with_report(ciphertext, context).await.map(|(plaintext, _)| plaintext)
    }

    /// Decrypts like [`Client::decrypt`], and reports which nodes answered and which lied.
    ///
    /// # Errors
    /// The same as for [`Client::decrypt`].
    pub async fn decrypt_with_report(
        &self,
        ciphertext: &[u8],
        context: &EncryptionContext,
    ) -> Result<(Plaintext, Report), Error> {
        self.0.queue.check_allowance()?;
        let (head, payload) = self.split(ciphertext)?;
        let (key, payload, report) = self.payload_key(head, payload, context).await?;
        Ok((payload::open(&key, payload)?, report))
    }

    /// Decrypts many ciphertexts under one context, and returns a result for each, in order. One
    /// request carries up to 1,024 ciphertexts of a key (fewer if `t` is above 28, or the key is hybrid),
    /// and the requests for different keys travel together. [`Client::decrypt_each`] takes a context for
    /// each ciphertext.
    ///
    /// ```no_run
    /// # use quorate_sdk::{Client, EncryptionContext};
    /// # async fn example(client: Client, ciphertexts: Vec<Vec<u8>>, context: EncryptionContext) -> Result<(), quorate_sdk::Error> {
    /// for result in client.decrypt_batch(&ciphertexts, &context).await? {
    ///     match result {
    ///         Ok(plaintext) => println!("{} bytes", plaintext.len()),
    ///         Err(error) => eprintln!("skipped: {error}"),
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The same as for [`Client::decrypt`], but a bad ciphertext fails only its own result, as does
    /// one of a destroyed version among others. Under a hybrid key, more nodes than the threshold
    /// must confirm that a ciphertext is bad; without them it fails the call as an outage.
    pub async fn decrypt_batch(
        &self,
        ciphertexts: &[impl AsRef<[u8]>],
        context: &EncryptionContext,
    ) -> Result<Vec<Result<Plaintext, Error>>, Error> {
        self.decrypt_batch_with_report(ciphertexts, context).await.map(|(results, _)| results)
    }

    /// Decrypts like [`Client::decrypt_batch`], and reports which nodes answered and which lied.
    ///
    /// # Errors
    /// The same as for [`Client::decrypt_batch`].
    pub async fn decrypt_batch_with_report(
        &self,
        ciphertexts: &[impl AsRef<[u8]>],
        context: &EncryptionContext,
    ) -> Result<(Vec<Result<Plaintext, Error>>, Report), Error> {
        self.0.queue.check_allowance()?;
        let mut results: Vec<Option<Result<Plaintext, Error>>> = Vec::new();
        // A request names one key version, so the batch is sorted by key and version first.
        let mut groups: BTreeMap<(KeyName, KeyVersion, Purpose), Vec<_>> = BTreeMap::new();
        for (at, ciphertext) in ciphertexts.iter().enumerate() {
            let added = self.split(ciphertext.as_ref()).map(|(head, rest)| {
                let id = (head.header().key.clone(), head.header().version, head.purpose());
                groups.entry(id).or_default().push((at, head, rest));
            });
            // `None` keeps the place of a ciphertext whose result comes with its group.
            results.push(added.err().map(Err));
        }
        // After the batch has failed, no group asks nodes or approvers for a result that nobody gets.
        let has_failed = &AtomicBool::new(false);
        // Ask a quorum for each group's payload keys, and open the payloads locally.
        let (mut report, is_mixed, mut calls) = (Report::default(), groups.len() > 1, Vec::new());
        for (id, heads) in groups {
            calls.push((heads.len(), async move {
                if has_failed.load(Ordering::Relaxed) {
                    return None;
                }
                let group = self.decrypt_group(id, heads, context, is_mixed).await;
                has_failed.fetch_or(group.is_err(), Ordering::Relaxed);
                Some(group)
            }));
        }
        for group in self.in_bundles(calls).await.into_iter().flatten() {
            let (opened, group_report) = group?;
            opened.into_iter().for_each(|(at, result)| results[at] = Some(result));
            report.merge(group_report);
        }
        let missing = || Err(Error::internal("the item has no result"));
        Ok((results.into_iter().map(|r| r.unwrap_or_else(missing)).collect(), report))
    }

    /// Decrypts the ciphertexts of a batch that name one key version. Each has its position, its head and
    /// the bytes that follow.
    async fn decrypt_group(
        &self,
        (name, version, purpose): (KeyName, KeyVersion, Purpose),
        heads: Vec<(usize, Sealed, &[u8])>,
        context: &EncryptionContext,
        is_mixed: bool,
    ) -> Result<(Vec<(usize, Result<Plaintext, Error>)>, Report), Error> {
        let (mut results, mut report) = (Vec::new(), Report::default());
        let key = match self.named_key(&name, version, purpose).await {
            Ok(key) => key,
            // An unknown key spoils only the ciphertexts that name it.
            Err(Error::Ciphertext(error)) => {
                results.extend(heads.into_iter().map(|(at, ..)| (at, Err(error.clone().into()))));
                return Ok((results, report));
            }
            Err(error) => return Err(error),
        };
        let (mut group, mut payloads) = (Group::new(purpose), BTreeMap::new());
        for (at, head, rest) in heads {
            match group.push(at, head, rest, &key) {
                Ok(payload) => drop(payloads.insert(at, payload)),
                Err(error) => results.push((at, Err(error.into()))),
            }
        }
        // A group that exceeds one request takes several.
        while !group.places.is_empty() {
            let rest = group.split_off(group.places.len().min(max_items(&key)));
            let places = group.places.clone();
            let (opened, batch_report) = match self.open_group(&key, group, context).await {
                // No retry would help, and the other versions' data must stay within reach.
                Err(Error::Refused {
                    reason: reason @ RefusalReason::Destroyed, nodes, ..
                }) if is_mixed => {
                    for at in places.into_iter().chain(rest.places) {
                        let nodes = nodes.clone();
                        results.push((at, Err(Error::Refused { reason, nodes, item: None })));
                    }
                    break;
                }
                other => other?,
            };
            report.merge(batch_report);
            for (at, payload_key) in opened {
                let plaintext = payload_key.and_then(|key| payload::open(&key, payloads[&at]));
                results.push((at, plaintext.map_err(Error::from)));
            }
            group = rest;
        }
        Ok((results, report))
    }

    /// Decrypts a ciphertext and encrypts it under another key or a newer version. The plaintext
    /// never leaves this process.
    ///
    /// ```no_run
    /// # use quorate_sdk::{Client, EncryptionContext};
    /// # async fn example(client: Client, ciphertext: Vec<u8>, context: EncryptionContext) -> Result<(), quorate_sdk::Error> {
    /// let newest = client.key("payroll").await?;
    /// let ciphertext = client.reencrypt(&ciphertext, &context, &newest, &context).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The same as for [`Client::decrypt`] and [`Client::encrypt`].
    pub async fn reencrypt(
        &self,
        ciphertext: &[u8],
        context: &EncryptionContext,
        to: &Key,
        to_context: &EncryptionContext,
    ) -> Result<Vec<u8>, Error> {
        self.0.renew_overdue(to).await;
        to.must_seal()?;
        let plaintext: Plaintext = self.decrypt(ciphertext, context).await?;
        self.encrypt(to, &plaintext, to_context).await
    }

    /// Asks a quorum for the payload key of one ciphertext. Also returns the payload within the
    /// bytes that follow the head.
    pub(super) async fn payload_key<'c>(
        &self,
        head: Sealed,
        rest: &'c [u8],
        context: &EncryptionContext,
    ) -> Result<(SecretBytes<32>, &'c [u8], Report), Error> {
        let header = head.header();
        let purpose = head.purpose();
        let key = self.named_key(&header.key, header.version, purpose).await?;
        // A single ciphertext takes the path of a batch with one item.
        let mut group = Group::new(purpose);
        let payload = group.push(0, head, rest, &key)?;
        let (mut opened, report) = self.open_group(&key, group, context).await?;
        match opened.pop() {
            Some((_, key)) => Ok((key?, payload, report)),
            None => Err(Error::internal("the item has no result")),
        }
    }

    /// Returns the key that a ciphertext names, if its purpose matches the ciphertext's format.
    async fn named_key(
        &self,
        name: &KeyName,
        version: KeyVersion,
        purpose: Purpose,
    ) -> Result<Key, Error> {
        // Aliases are not resolved: a ciphertext binds the key's own name, and an alias can move.
        let lookup = self.0.key_version(name, version);
        let key = match batch::turn().filter(|_| self.0.trusted.cached(name, version).is_none()) {
            Some(turn) => Box::pin(turn.look_up((name.clone(), version), lookup)).await,
            None => lookup.await,
        };
        let key = key.map_err(|error| match error {
            Error::UnknownKey { name, .. } => CiphertextError::UnknownKey { name, version }.into(),
            other => other,
        })?;
        // Nothing is ever encrypted to such a key: the name in the ciphertext was changed.
        if key.public().purpose != purpose {
            let defect = format!("it names key {name}, which is to {}", key.public().purpose);
            return Err(CiphertextError::Head(defect).into());
        }
        Ok(key)
    }

    /// Asks a quorum for the payload keys of as many heads as fit into one request.
    async fn open_group(
        &self,
        key: &Key,
        group: Group,
        context: &EncryptionContext,
    ) -> Result<(Vec<(usize, Result<SecretBytes<32>, CiphertextError>)>, Report), Error> {
        let (keys, report) = match (group.heads, key.hybrid_layout()) {
            (Heads::Encrypted(items), _) => {
                let request = |items| self.open_items(key, items, context);
                self.shared(key, context, items, MAX_SHARED, request).await?
            }
            (Heads::Wrapped(items), Some(layout)) => {
                let items =
                    items.into_iter().map(|i| (i.inputs, SealedData::Commitment(i.commitment)));
                let client = self.directed("decrypt");
                let (keys, report) =
                    Box::pin(client.fitting_keys(key, layout, items.collect(), context)).await?;
                let keys = keys.into_iter().map(|key| key.map(|key| key.into_key()));
                (keys.map(|key| key.ok_or(CiphertextError::Proof)).collect(), report)
            }
            (Heads::Wrapped(items), None) => {
                let client = &self.directed("decrypt");
                // Every nonce is a valid item, so no request has to be repeated without some.
                let request = |items: Vec<Committed>| async move {
                    let work = Unwrapping { items: &items, context };
                    client.work(key, &work).await.map_err(Failed::into_error)
                };
                client.shared(key, context, items, MAX_SHARED, request).await?
            }
        };
        Ok((group.places.into_iter().zip(keys).collect(), report))
    }

    /// Returns the payload key or the defect of each item, in order.
    async fn open_items(
        &self,
        key: &Key,
        mut items: Vec<Item>,
        context: &EncryptionContext,
    ) -> Result<(Vec<Result<SecretBytes<32>, CiphertextError>>, Report), Error> {
        let mut places: Vec<usize> = (0..items.len()).collect();
        let mut results = BTreeMap::new();
        let mut report = Report::default();
        // Nodes refuse a whole request for one invalid item, so repeat it without such items.
        while !items.is_empty() {
            match self.work(key, &Opening { items: &items, context }).await {
                Ok(opened) => {
                    results.extend(places.into_iter().zip(opened.keys));
                    report = opened.report;
                    break;
                }
                Err(Failed::Error(error) | Failed::Changed(_, error)) => return Err(error),
                Err(Failed::Items(bad)) => {
                    // Remove from the back, so that the remaining indices stay valid.
                    for (i, fault) in bad.into_iter().rev() {
                        results.insert(places.remove(i), Err(fault));
                        items.remove(i);
                    }
                }
            }
        }
        Ok((results.into_values().collect(), report))
    }
}

impl Group {
    fn new(purpose: Purpose) -> Self {
        let heads = match purpose {
            Purpose::Wrap => Heads::Wrapped(Vec::new()),
            Purpose::Decrypt | Purpose::Sign | Purpose::Derive => Heads::Encrypted(Vec::new()),
        };
        Self { places: Vec::new(), heads }
    }

    /// Adds a head, which must have the group's format. Returns the payload within `rest`.
    fn push<'c>(
        &mut self,
        at: usize,
        head: Sealed,
        rest: &'c [u8],
        key: &Key,
    ) -> Result<&'c [u8], CiphertextError> {
        let (slots, payload) = (rest.split_at_checked(key.slots_len()))
            .ok_or(CiphertextError::Truncated("its capsules are not whole"))?;
        match (&mut self.heads, head) {
            (Heads::Encrypted(items), Sealed::Encrypted(head)) => {
                // A malformed head fails here, before it makes nodes refuse the whole batch.
                let ciphertext = Ciphertext::from_bytes(&head.kem)
                    .map_err(|fault| CiphertextError::Head(fault.to_string()))?;
                let bytes = [&head.to_bytes(), slots].concat();
                let header = head.header.to_bytes();
                let header = if slots.is_empty() { header } else { bound_header(&header, slots) };
                items.push(Item { bytes, header, ciphertext, head });
            }
            (Heads::Wrapped(items), Sealed::Wrapped(head)) => {
                let inputs = KeyInput { header: head.header.to_bytes(), nonce: head.nonce };
                items.push(Committed { inputs, commitment: head.commitment });
            }
            (_, other) => {
                let defect = format!("it is no ciphertext of a key to {}", other.purpose());
                return Err(CiphertextError::Head(defect));
            }
        }
        // Remember its position in the caller's batch, where its result belongs.
        self.places.push(at);
        Ok(payload)
    }

    /// Keeps the first `at` heads, and returns the rest.
    fn split_off(&mut self, at: usize) -> Self {
        let heads = match &mut self.heads {
            Heads::Encrypted(items) => Heads::Encrypted(items.split_off(at)),
            Heads::Wrapped(items) => Heads::Wrapped(items.split_off(at)),
        };
        Self { places: self.places.split_off(at), heads }
    }
}
