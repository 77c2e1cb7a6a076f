//! Lists the key versions that exist, and reads the records of many at once.

use super::{KeyDirectory, list::is_created, records::Known};
use crate::{nodes::postman::MAX_ITEMS, paging::MAX_PAGE_SIZE, timing};
use futures_util::{StreamExt, future::join_all, stream};
use prost::Message;
use quorate_rpc::{
    Deadline, Fault, MAX_CEREMONY_BYTES, bounded,
    v1::{
        GetKeyRequest, GetKeyResponse, KeySummary, ListKeysRequest, StepRequest,
        lookups_client::LookupsClient, step_result::Outcome,
    },
};
use quorate_types::{KeyName, KeyVersion, NodeIndex};
use std::{collections::BTreeMap, sync::Arc};
use tokio::time::timeout_at;

/// The most versions for which all nodes are asked at once, well below the calls that a node accepts.
const MAX_LOOKUPS: usize = 8;

/// A version as the nodes list it, which is only a hint.
#[derive(Clone, Debug)]
pub(crate) struct Listed {
    pub(crate) id: (KeyName, KeyVersion),
    /// The number of its current epoch.
    pub(crate) epoch: u64,
    /// A node that serves that epoch.
    server: Option<NodeIndex>,
    /// Whether several nodes report a share of any epoch.
    is_corroborated: bool,
}

impl Listed {
    /// Returns whether more than one node's word shows that the version exists.
    pub(crate) fn is_corroborated(&self) -> bool {
        self.is_corroborated
    }

    fn from_summary(key: &KeySummary) -> Vec<Self> {
        let Ok(name) = KeyName::new(key.name.as_str()) else { return Vec::new() };
        let newest = (key.version, key.epoch, &key.serving, &key.unsettled);
        let older = key.older.iter().map(|v| (v.version, v.epoch, &v.serving, &v.unsettled));
        let versions = older.chain(is_created(key).then_some(newest));
        let listed = versions.filter_map(|(version, epoch, serving, unsettled)| {
            let first = serving.iter().chain(unsettled).next();
            let server = serving.first().and_then(|n| NodeIndex::new((*n).try_into().ok()?).ok());
            let is_corroborated = serving.iter().chain(unsettled).any(|n| Some(n) != first);
            Some(Self {
                id: (name.clone(), KeyVersion::new(version)?),
                epoch,
                server,
                is_corroborated,
            })
        });
        // One node can claim that a key is destroyed, and must not hide it from a backup that way.
        listed.filter(|listed| key.lifecycle != "destroyed" || listed.is_corroborated).collect()
    }
}

impl KeyDirectory {
    /// Returns the versions of one page of keys, and the next cursor, which is empty at the end.
    pub(crate) async fn list_living(
        &self,
        after: String,
        deadline: Deadline,
    ) -> Result<(Vec<Listed>, String), Fault> {
        let request = ListKeysRequest { after, page_size: MAX_PAGE_SIZE };
        let page = self.list_keys(request, deadline).await?;
        Ok((page.keys.iter().flat_map(Listed::from_summary).collect(), page.next))
    }

    /// Returns the verified records of each version. One node sends those of many, and all nodes are
    /// asked only for the records that it withholds.
    pub(crate) async fn read_records(&self, versions: &[Listed]) -> Vec<Result<Arc<Known>, Fault>> {
        let mut by_server: BTreeMap<NodeIndex, Vec<&Listed>> = BTreeMap::new();
        for listed in versions {
            listed
                .server
                .into_iter()
                .for_each(|node| by_server.entry(node).or_default().push(listed));
        }
        let mut calls = Vec::new();
        for (node, listed) in &by_server {
            for listed in listed.chunks(MAX_ITEMS) {
                calls.push(self.records_at(*node, listed));
            }
        }
        let found: BTreeMap<_, _> = join_all(calls).await.into_iter().flatten().collect();
        let mut lookups = Vec::new();
        for Listed { id, .. } in versions {
            let known = found.get(id).cloned();
            lookups.push(async move {
                let deadline = Deadline::after(timing::REQUEST_TIMEOUT);
                match known {
                    Some(known) => Ok(known),
                    None => self.fresh_record(&id.0, id.1.get(), deadline).await,
                }
            });
        }
        stream::iter(lookups).buffered(MAX_LOOKUPS).collect().await
    }

    async fn records_at(
        &self,
        node: NodeIndex,
        versions: &[&Listed],
    ) -> Vec<((KeyName, KeyVersion), Arc<Known>)> {
        let answers = self.ask_many_records(node, versions).await.unwrap_or_default();
        let mut found = Vec::new();
        for (listed, answer) in versions.iter().zip(answers) {
            let known = answer.and_then(|answer| self.verify_records(&listed.id.0, &answer));
            let known = known.filter(|known| {
                known.public().version == listed.id.1 && known.public().epoch.number >= listed.epoch
            });
            found.extend(known.map(|known| (listed.id.clone(), Arc::new(known))));
            // Each record has a dozen signatures, and clients' requests share this thread.
            tokio::task::yield_now().await;
        }
        found
    }

    async fn ask_many_records(
        &self,
        node: NodeIndex,
        versions: &[&Listed],
    ) -> Option<Vec<Option<GetKeyResponse>>> {
        let mut items = Vec::new();
        for Listed { id: (name, version), .. } in versions {
            let (name, version) = (name.to_string(), version.get());
            items.push(GetKeyRequest { name, version, fresh: false }.encode_to_vec());
        }
        let deadline = Deadline::after(timing::ORDER_TIMEOUT);
        let request = deadline.request(StepRequest { items }).ok()?;
        let mut node =
            bounded!(LookupsClient::new(self.nodes.pool.channel(node)?), MAX_CEREMONY_BYTES);
        let answer = timeout_at(deadline.instant(), node.records(request)).await.ok()?.ok()?;
        let results = answer.into_inner().results.into_iter().map(|result| {
            let Outcome::Done(bytes) = result.outcome? else { return None };
            GetKeyResponse::decode(&bytes[..]).ok()
        });
        Some(results.collect())
    }
}
