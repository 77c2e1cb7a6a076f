//! The standing orders that still run.

use crate::operator::Operator;
use quorate_rpc::{Deadline, v1};
use quorate_sdk::{
    Error,
    internal::{CALL_TIMEOUT, OrdersApi},
};
use quorate_types::{Format, Hash, KeyName, KeyVersion, SignedOrder, VerifiedOrder, schedule};
use std::collections::BTreeMap;

/// The keys whose schedules are listed. Not a stable interface.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum ScheduleScope<'a> {
    /// Every key.
    All,
    /// One key.
    Key(&'a KeyName),
    /// The keys with a schedule that waits for a move, or with a version that is left out.
    Gaps,
    /// The same among the first 6,144 keys, in a time that does not grow with the cluster.
    FirstGaps,
}

/// A schedule, or a version that its key's schedule leaves out. Not a stable interface.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ListedSchedule {
    /// The name of the key.
    pub key: KeyName,
    /// The version that is refreshed, or `None` for the key's schedule of versions.
    pub version: Option<KeyVersion>,
    /// The standing order, or `None` if the version is left out.
    pub order: Option<VerifiedOrder>,
}

/// A schedule that runs out soon, or has run out. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct ScheduleEnd {
    /// The name of the key.
    pub key: KeyName,
    /// The version that is refreshed, or `None` for the key's schedule of versions.
    pub version: Option<KeyVersion>,
    /// The hash of the standing order.
    pub order: Hash,
    /// Whether it has run out already.
    pub is_over: bool,
}

impl Operator {
    /// Lists the schedules that run out, on the party's word like [`Self::schedules`]. Gaps do not
    /// matter here: those scopes mean all keys, and the first ones. Not a stable interface.
    ///
    /// # Errors
    /// As [`Self::schedules`].
    #[doc(hidden)]
    pub async fn schedule_ends(&self, scope: ScheduleScope<'_>) -> Result<Vec<ScheduleEnd>, Error> {
        self.client().inner().ask_roster_once().await?;
        self.reader.ask_parties(|party| async move { self.fetch_ends(&party, scope).await }).await
    }

    async fn fetch_ends(
        &self,
        party: &OrdersApi,
        scope: ScheduleScope<'_>,
    ) -> Result<Vec<ScheduleEnd>, Error> {
        let mut request = v1::ListEndsRequest::default();
        if let ScheduleScope::Key(name) = scope {
            request.key = name.to_string();
        }
        let offence = |text: &str| Error::coordinator(&party.party, text);
        let mut ends = Vec::new();
        for pages in 1..=MAX_PAGES {
            let asked = party.schedule_ends(request.clone(), Deadline::after(CALL_TIMEOUT)).await;
            let response = asked.map_err(|fault| Error::party(&party.party, fault))?;
            let page = response.page.unwrap_or_default();
            let listed = self.verify_schedules(&page);
            let listed = listed.ok_or_else(|| offence("listed a schedule without its order"))?;
            ends.extend(listed.into_iter().zip(response.is_over).filter_map(
                |(listed, is_over)| {
                    let ListedSchedule { key, version, order } = listed;
                    Some(ScheduleEnd { key, version, order: order?.hash(), is_over })
                },
            ));
            let is_enough = matches!(scope, ScheduleScope::FirstGaps) && pages == FIRST_PAGES;
            if page.next.is_empty() || is_enough {
                return Ok(ends);
            }
            if page.next <= request.after || ends.len() > MAX_SCHEDULES {
                break;
            }
            request.after = page.next;
        }
        Err(offence("sent a list of schedules without an end"))
    }

    /// Lists schedules by key. The orders are verified, but only the party's word shows that they
    /// are the newest, and that none is missing. Not a stable interface.
    ///
    /// # Errors
    /// [`Error::Party`]; [`Error::Verification`] if an order does not verify or fit its entry.
    #[doc(hidden)]
    pub async fn schedules(&self, scope: ScheduleScope<'_>) -> Result<Vec<ListedSchedule>, Error> {
        self.client().inner().ask_roster_once().await?;
        self.reader
            .ask_parties(|party| async move { self.fetch_schedules(&party, scope).await })
            .await
    }

    async fn fetch_schedules(
        &self,
        party: &OrdersApi,
        scope: ScheduleScope<'_>,
    ) -> Result<Vec<ListedSchedule>, Error> {
        let mut request = v1::ListSchedulesRequest::default();
        match scope {
            ScheduleScope::All => {}
            ScheduleScope::Key(name) => request.key = name.to_string(),
            ScheduleScope::Gaps | ScheduleScope::FirstGaps => request.gaps = true,
        }
        let offence = |text: &str| Error::coordinator(&party.party, text);
        let mut listed = Vec::new();
        for pages in 1..=MAX_PAGES {
            let page = party.schedules(request.clone(), Deadline::after(CALL_TIMEOUT)).await;
            let page = page.map_err(|fault| Error::party(&party.party, fault))?;
            let verified = self.verify_schedules(&page);
            listed.extend(verified.ok_or_else(|| offence("listed a schedule without its order"))?);
            let is_enough = matches!(scope, ScheduleScope::FirstGaps) && pages == FIRST_PAGES;
            if page.next.is_empty() || is_enough {
                return Ok(listed);
            }
            if page.next <= request.after || listed.len() > MAX_SCHEDULES {
                break;
            }
            request.after = page.next;
        }
        Err(offence("sent a list of schedules without an end"))
    }

    fn verify_schedules(&self, page: &v1::ListSchedulesResponse) -> Option<Vec<ListedSchedule>> {
        let cluster = self.cluster();
        let mut orders = BTreeMap::new();
        for bytes in &page.orders {
            let signed = SignedOrder::from_bytes(bytes).ok()?;
            let order = VerifiedOrder::verify(&cluster, &signed).ok()?;
            orders.insert(order.hash(), order);
        }
        let verify = |entry: &v1::ListedSchedule| {
            let key = KeyName::new(entry.key.as_str()).ok()?;
            let version = KeyVersion::new(entry.version);
            if entry.order.is_empty() {
                return version.map(|_| ListedSchedule { key, version, order: None });
            }
            let order = orders.get(&Hash(entry.order.as_slice().try_into().ok()?))?;
            let is_standing = match version {
                Some(version) => schedule::refresh(order.order(), version).is_some(),
                None => order.rotation().is_some(),
            };
            let fits = is_standing && order.order().action.key() == Some(&key);
            fits.then(|| ListedSchedule { key, version, order: Some(order.clone()) })
        };
        page.schedules.iter().map(verify).collect()
    }
}

/// The pages of [`ScheduleScope::FirstGaps`]. Each examines 2,048 keys, unless it fills up before.
const FIRST_PAGES: usize = 3;
/// The limit for the pages of one list, which is enough for millions of keys.
const MAX_PAGES: usize = 4096;
/// The limit for the entries of one list.
const MAX_SCHEDULES: usize = 1_000_000;
