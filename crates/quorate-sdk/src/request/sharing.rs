//! Puts small calls that wait together into one request.
//!
//! Only calls whose requests would differ in nothing but their items share one: those with the same
//! key, operation, context and claims. Nodes log and count every item, as in any batch. A call
//! starts at once while few such requests run. Otherwise it gathers the calls that follow it, until
//! one of those requests ends.
//!
//! The same rule puts requests with one [`Destination`] into a bundle.

use crate::{
    error::{Error, released::MissingCause},
    key::Key,
    request::report::Report,
    timing::MAX_GATHERING,
};
use quorate_host::sync::lock;
use quorate_types::{
    Claims, Committee, EncryptionContext, EpochName, KeyName, KeyVersion, NodeIndex,
};
use std::{
    any::{Any, TypeId},
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex},
};
use tokio::{
    sync::{Notify, oneshot},
    time::timeout,
};

/// The requests of one kind that start without gathering. With two, the client prepares or combines
/// one while the nodes work on the other.
const LANES: usize = 2;
/// The most items of a shared request. More would save little, and delay the first caller.
pub(crate) const MAX_SHARED: usize = 64;

/// An output for each input, in order.
pub(crate) type Outputs<O> = Result<(Vec<O>, Report), Error>;

/// Everything that a request states beside its items.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Kind {
    key: (KeyName, KeyVersion, EpochName),
    context: BTreeMap<String, String>,
    claims: BTreeMap<String, String>,
}

impl Kind {
    pub(crate) fn new(key: &Key, context: &EncryptionContext, claims: &Claims) -> Self {
        Self {
            key: (key.name().clone(), key.version(), key.public().epoch),
            context: context.pairs().clone(),
            claims: claims.pairs().clone(),
        }
    }
}

/// Everything that the requests of a bundle have in common, beside their client.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Destination {
    /// The address in memory of the transport, which every waiting call keeps alive.
    pub(crate) transport: usize,
    pub(crate) committee: Committee,
    pub(crate) avoid: Vec<NodeIndex>,
    pub(crate) want: usize,
}

/// When a call sends a request, if it finds none to join.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    /// At once if a lane is free.
    InLane,
    /// Once the other calls of its task have joined, however many requests run.
    WithBatch,
}

/// The running and the gathering requests. Each operation has its own types of input and output,
/// which tell the operations apart.
pub(crate) struct Sharing<K = Kind>(Mutex<HashMap<(TypeId, K), Group>>);

#[derive(Default)]
struct Group {
    /// The requests that run or gather.
    requests: usize,
    /// The request that further calls can join.
    open: Option<Arc<Gathering>>,
}

#[derive(Default)]
struct Gathering {
    /// The number of items, and a [`Guest`] for each call that has joined.
    guests: Mutex<(usize, Vec<Box<dyn Any + Send>>)>,
    start: Notify,
}

/// A call in another call's request. If `reply` is dropped, the call makes its own request.
struct Guest<I, O> {
    inputs: Vec<I>,
    reply: oneshot::Sender<Outputs<O>>,
}

enum Role<O> {
    /// The call sends a request, after gathering guests if the lanes are taken.
    Host(Option<Arc<Gathering>>),
    Guest(oneshot::Receiver<Outputs<O>>),
}

/// A request's place in its group.
struct Lane<'a, K: Eq + std::hash::Hash> {
    sharing: &'a Sharing<K>,
    id: (TypeId, K),
    gathering: Option<Arc<Gathering>>,
}

impl<K> Default for Sharing<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Clone + Eq + std::hash::Hash> Sharing<K> {
    /// Returns what `request(inputs)` would, through a request of up to `most` items that other
    /// calls may share.
    pub(crate) async fn run<I, O, F>(
        &self,
        (kind, start): (K, Start),
        inputs: Vec<I>,
        most: usize,
        request: impl Fn(Vec<I>) -> F,
    ) -> Outputs<O>
    where
        I: Clone + Send + 'static,
        O: Send + 'static,
        F: Future<Output = Outputs<O>>,
    {
        let id = (TypeId::of::<Guest<I, O>>(), kind);
        let shared = match self.join(&id, start, &inputs, most) {
            Role::Guest(reply) => reply.await.ok(),
            Role::Host(gathering) => {
                let mut lane = Lane { sharing: self, id, gathering };
                let guests = lane.gather(start).await;
                if guests.is_empty() {
                    return request(inputs).await;
                }
                let mut all = inputs.clone();
                guests.iter().for_each(|guest| all.extend_from_slice(&guest.inputs));
                distribute(request(all).await, inputs.len(), guests)
            }
        };
        match shared {
            Some(outputs) => outputs,
            None => request(inputs).await,
        }
    }

    fn join<I, O>(&self, id: &(TypeId, K), start: Start, inputs: &[I], most: usize) -> Role<O>
    where
        I: Clone + Send + 'static,
        O: Send + 'static,
    {
        let mut groups = lock(&self.0);
        let group = groups.entry(id.clone()).or_default();
        if let Some(open) = &group.open {
            let (items, guests) = &mut *lock(&open.guests);
            if *items + inputs.len() <= most {
                let (reply, outputs) = oneshot::channel();
                *items += inputs.len();
                guests.push(Box::new(Guest::<I, O> { inputs: inputs.to_vec(), reply }));
                // A full request gains nothing by waiting, and a batch has just filled it.
                if *items == most || start == Start::WithBatch {
                    open.start.notify_one();
                }
                return Role::Guest(outputs);
            }
            open.start.notify_one();
        }
        group.requests += 1;
        group.open = (group.requests > LANES || start == Start::WithBatch).then(|| {
            let guests = Mutex::new((inputs.len(), Vec::new()));
            Arc::new(Gathering { guests, start: Notify::new() })
        });
        Role::Host(group.open.clone())
    }
}

impl<K: Eq + std::hash::Hash> Lane<'_, K> {
    /// Waits for a free lane, and returns the calls that have joined and still wait.
    async fn gather<I: 'static, O: 'static>(&mut self, start: Start) -> Vec<Guest<I, O>> {
        let Some(gathering) = self.gathering.clone() else { return Vec::new() };
        match start {
            // Requests to distant or silent nodes last long, and must not hold up others for that long.
            Start::InLane => _ = timeout(MAX_GATHERING, gathering.start.notified()).await,
            Start::WithBatch => tokio::task::yield_now().await,
        }
        if let Some(group) = lock(&self.sharing.0).get_mut(&self.id) {
            group.close(self.gathering.take());
        }
        let guests = std::mem::take(&mut lock(&gathering.guests).1);
        let guests = guests.into_iter().filter_map(|guest| guest.downcast::<Guest<I, O>>().ok());
        guests.map(|guest| *guest).filter(|guest| !guest.reply.is_closed()).collect()
    }
}

impl<K: Eq + std::hash::Hash> Drop for Lane<'_, K> {
    fn drop(&mut self) {
        let mut groups = lock(&self.sharing.0);
        let Some(group) = groups.get_mut(&self.id) else { return };
        // A host that is cancelled while it gathers releases its guests.
        group.close(self.gathering.take());
        group.requests -= 1;
        match &group.open {
            Some(open) if group.requests <= LANES => open.start.notify_one(),
            None if group.requests == 0 => drop(groups.remove(&self.id)),
            _ => {}
        }
    }
}

impl Group {
    fn close(&mut self, gathering: Option<Arc<Gathering>>) {
        self.open.take_if(|open| gathering.is_some_and(|own| Arc::ptr_eq(open, &own)));
    }
}

/// Hands each guest its outputs, and returns the host's, which are the first `own`. Returns `None`
/// if every call has to ask alone.
fn distribute<I, O>(
    outputs: Outputs<O>,
    own: usize,
    guests: Vec<Guest<I, O>>,
) -> Option<Outputs<O>> {
    match outputs {
        Ok((outputs, report)) => {
            let mut outputs = outputs.into_iter();
            let own = outputs.by_ref().take(own).collect();
            for Guest { inputs, reply } in guests {
                let theirs = outputs.by_ref().take(inputs.len()).collect();
                let _ = reply.send(Ok((theirs, report.clone())));
            }
            Some(Ok((own, report)))
        }
        Err(error) => {
            for guest in guests {
                let _ = guest.reply.send(Err(copy_outage(&error)?));
            }
            Some(Err(error))
        }
    }
}

/// Copies an outage or an overload, which a request for each call would only worsen. Any other
/// error may be due to one item or to their number, as at a grant's limit.
pub(crate) fn copy_outage(error: &Error) -> Option<Error> {
    match error {
        Error::Party { party, fault } if error.is_outage() => {
            Some(Error::Party { party: party.clone(), fault: fault.clone() })
        }
        _ if error.misses_node(MissingCause::Undecided) => None,
        Error::NoQuorum { missing, needed, got } => {
            Some(Error::NoQuorum { missing: missing.clone(), needed: *needed, got: *got })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests;
