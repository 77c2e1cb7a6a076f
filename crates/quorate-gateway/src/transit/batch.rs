//! Requests with one item or many. Handlers treat a single item as a batch of one.

use super::{
    fields::Fields,
    reply::{self, Reply},
};
use crate::base::{Failure, FailureKind, note_doubt, note_refusal};
use futures_util::{StreamExt, stream};
use http::StatusCode;
use quorate_sdk::Client;
use serde_json::Value;
use std::{collections::BTreeMap, sync::OnceLock};

/// The results of the items of a batch, in the order of the request.
pub(super) type Results<T> = Vec<Result<T, Failure>>;

/// The items of a request.
pub(super) struct Batch<'a> {
    pub(super) items: Vec<Fields<'a>>,
    is_single: bool,
    /// The status if some items fail.
    partial_failure: StatusCode,
    /// The status if all items fail.
    total_failure: StatusCode,
}

impl<'a> Batch<'a> {
    /// Reads a batch whose status is 200 even if items fail.
    pub(super) fn lenient(fields: Fields<'a>) -> Result<Self, Failure> {
        let items = fields.batch_input()?;
        // Without `batch_input`, the request's own fields are the only item.
        Ok(Self {
            is_single: items.is_none(),
            items: items.unwrap_or_else(|| vec![fields]),
            partial_failure: StatusCode::OK,
            total_failure: StatusCode::OK,
        })
    }

    /// Reads a batch whose status is 400 if an item fails, as for OpenBao's encrypt and decrypt.
    pub(super) fn strict(fields: Fields<'a>) -> Result<Self, Failure> {
        let total_failure = StatusCode::BAD_REQUEST;
        // Callers choose another status because clients drop the results of a failed request.
        let partial_failure = fields
            .number("partial_failure_response_code")?
            .filter(|code| (200..600).contains(code))
            .and_then(|code| StatusCode::from_u16(code.try_into().ok()?).ok())
            .unwrap_or(total_failure);
        Ok(Self { partial_failure, total_failure, ..Self::lenient(fields)? })
    }

    /// Reads each item.
    pub(super) fn read<T>(&self, read: impl Fn(Fields<'a>) -> Result<T, Failure>) -> Results<T> {
        self.items.iter().copied().map(read).collect()
    }

    /// Returns the reply. A failed item gets the fields of `blank` beside its error.
    pub(super) fn reply(
        &self,
        mut results: Results<Value>,
        blank: &Value,
    ) -> Result<Reply, Failure> {
        // The name may belong to another key by now.
        if results.iter().flatten().any(|row| row["valid"] == false) {
            note_doubt(FailureKind::BadSignature);
        }
        // Without `batch_input`, the item's result or error is that of the whole request.
        if self.is_single {
            return results.remove(0).map(Reply::data);
        }
        let throttled = first_throttled(&results);
        // Only a request without any result gets 429: clients repeat it, and would drop results
        // that have counted against the limit.
        if let Some(failure) = throttled.filter(|_| results.iter().all(Result::is_err)) {
            return Err(failure.clone());
        }
        let retry = throttled.and_then(Failure::retry_header);
        let status = match results.iter().filter(|result| result.is_err()).count() {
            0 => StatusCode::OK,
            failed if failed < results.len() => self.partial_failure,
            _ => self.total_failure,
        };
        let rows = results.into_iter().zip(&self.items).map(|(result, item)| {
            let mut row = result.unwrap_or_else(|failure| {
                note_refusal(&failure);
                let mut row = blank.clone();
                row["error"] = failure.message.into();
                row
            });
            // Callers match rows to items by this field, which is present even if it is empty.
            row["reference"] = item.text("reference").ok().flatten().unwrap_or_default().into();
            row
        });
        let data = Value::from_iter([("batch_results", Value::from_iter(rows))]);
        Ok(Reply::data(data).with_status(status).with_retry(retry))
    }
}

/// Calls `work` once for all inputs with the same parameters, so that they share a request to the
/// quorum. The requests of `client` travel together; without one, the groups run one after another.
/// `work` must return one result for each input. Items that have failed stay failed.
///
/// # Errors
/// A failure that the items did not cause, such as an outage or a refusal, fails the whole batch.
/// A used-up limit fails only the groups that it refuses, and those that have not begun.
pub(super) async fn in_groups<P: Ord, I, O, F>(
    client: Option<&Client>,
    items: Results<(P, I)>,
    work: impl Fn(P, Vec<I>) -> F,
) -> Result<Results<O>, Failure>
where
    F: Future<Output = Result<Results<O>, Failure>>,
{
    // Results are kept by position, which restores the order of the request at the end.
    let mut results = BTreeMap::new();
    let mut groups: BTreeMap<P, Vec<(usize, I)>> = BTreeMap::new();
    for (position, item) in items.into_iter().enumerate() {
        match item {
            Ok((parameters, input)) => {
                groups.entry(parameters).or_default().push((position, input))
            }
            Err(failure) => {
                results.insert(position, Err(failure));
            }
        }
    }
    // After a used-up limit or a failure of the batch, nodes would have to log a refusal for each group.
    let (stop, work) = (&OnceLock::<Failure>::new(), &work);
    let call = |(parameters, members): (P, Vec<(usize, I)>)| {
        let (positions, inputs): (Vec<_>, _) = members.into_iter().unzip();
        (positions.len(), async move {
            let outputs = match stop.get() {
                Some(failure) => Err(failure.clone()),
                None => work(parameters, inputs).await,
            };
            let ended = with_positions(positions, outputs);
            let results = ended.iter().flatten().map(|(_, result)| result);
            if let Some(failure) = ended.as_ref().err().or(first_throttled(results)) {
                stop.get_or_init(|| failure.clone());
            }
            ended
        })
    };
    let calls = groups.into_iter().map(call);
    if let Some(client) = client {
        for ended in client.in_bundles(calls).await {
            results.extend(ended?);
        }
    } else {
        let calls = Vec::from_iter(calls.map(|(_, call)| call));
        let mut running = stream::iter(calls).buffer_unordered(CALLS_WITHOUT_CLIENT);
        while let Some(ended) = running.next().await {
            results.extend(ended?);
        }
    }
    Ok(results.into_values().collect())
}

/// The groups at a time whose work is not the nodes', such as that of the server of a migration.
const CALLS_WITHOUT_CLIENT: usize = 8;

fn first_throttled<'a, T: 'a>(
    results: impl IntoIterator<Item = &'a Result<T, Failure>>,
) -> Option<&'a Failure> {
    let mut failures = results.into_iter().filter_map(|result| result.as_ref().err());
    failures.find(|failure| failure.kind == FailureKind::Throttled)
}

/// Results with their positions in a batch.
type Placed<O> = Vec<(usize, Result<O, Failure>)>;

/// Pairs the results of one group with their positions in the batch.
fn with_positions<O>(
    positions: Vec<usize>,
    outputs: Result<Results<O>, Failure>,
) -> Result<Placed<O>, Failure> {
    match outputs {
        Ok(results) => Ok(positions.into_iter().zip(results).collect()),
        // The group's own input is at fault, or it was late for a limit. Others may still succeed.
        Err(failure)
            if reply::status(failure.kind) == StatusCode::BAD_REQUEST
                || failure.kind == FailureKind::Throttled =>
        {
            Ok(positions.into_iter().map(|position| (position, Err(failure.clone()))).collect())
        }
        Err(failure) => Err(failure),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Echoes 100 numbers in 20 groups, of which one fails.
    async fn echo(kind: FailureKind) -> Result<Results<u32>, Failure> {
        let items = (0..100).map(|number| Ok((number % 20, number))).collect();
        in_groups(None, items, |group, numbers: Vec<u32>| async move {
            assert_eq!(numbers.len(), 5);
            if group == 7 {
                return Err(Failure::new(kind, "no"));
            }
            Ok(numbers.into_iter().map(Ok).collect())
        })
        .await
    }

    #[tokio::test]
    async fn results_keep_the_order_of_items() {
        let results = echo(FailureKind::Invalid).await.unwrap();
        let expected = (0..100).map(|number| (number % 20 != 7).then_some(number));
        assert!(results.into_iter().map(Result::ok).eq(expected));
    }

    #[tokio::test]
    async fn limit_keeps_results_and_ends_the_batch() {
        let results = echo(FailureKind::Throttled).await.unwrap();
        let expected = (0..100).map(|number| (number % 20 < 7).then_some(number));
        assert!(results.into_iter().map(Result::ok).eq(expected));
    }

    #[tokio::test]
    async fn outage_fails_the_whole_batch() {
        assert_eq!(
            echo(FailureKind::Unavailable).await.unwrap_err().kind,
            FailureKind::Unavailable
        );
    }
}
