//! The work that a caller wants done, and the part of it that fits into one request.

use super::attempt::Attempt;
use crate::{
    key::ecdsa::Input,
    request::{Call, Failed, Work, report::Report},
};
use quorate_board::approvals::Item;
use quorate_crypto::ecdsa::Signature;
use quorate_rpc::BoxFuture;
use quorate_types::{
    EncryptionContext, Operation,
    ecdsa::{EcdsaTask, MAX_PRESIGNED, PresignatureHandle, SHARE_WORDS, max_attempts},
};
use std::sync::Arc;

/// The most signatures whose rounds one request runs. Slow nodes must finish them in time.
pub(super) const MAX_WITH_ROUNDS: u16 = 8;
/// Bytes of items or of answers in one request, below the 1 MiB that either may have.
const MAX_BYTES: usize = 900 * 1024;
/// The most bytes of an item beside its message: epoch, 64 signers and a handle.
const ITEM_OVERHEAD: usize = 256;

/// The remaining work of a call.
#[derive(Clone, Copy)]
pub(super) enum Goal<'a> {
    /// So many presignatures, at least one.
    Presign(usize),
    /// The signatures of these inputs, at least one.
    Sign(&'a [Input<'a>]),
}

/// One successful request towards a goal.
pub(super) struct Job<'a> {
    pub(super) goal: Goal<'a>,
    pub(super) context: &'a EncryptionContext,
}

/// The result of a job.
#[derive(Default)]
pub(super) struct Done {
    /// The signatures of the first inputs.
    pub(super) signatures: Vec<Signature>,
    /// The presignatures that went to the stock.
    pub(super) handles: Vec<PresignatureHandle>,
    pub(super) report: Report,
}

impl Work for Job<'_> {
    type Output = Done;

    fn operation(&self) -> Operation {
        self.goal.operation()
    }

    fn shown(&self) -> Vec<Item> {
        // A client that asks for approvals puts one input into each job.
        match self.goal {
            Goal::Sign([Input::Message(message), ..]) => Item::from_messages(&[*message]),
            Goal::Sign([Input::Digest(digest), ..]) => vec![Item::Digest(**digest)],
            _ => Vec::new(),
        }
    }

    /// Returns no items: they name the signers, so each request builds its own.
    fn items(&self) -> Arc<[Vec<u8>]> {
        Arc::new([])
    }

    fn context(&self) -> &EncryptionContext {
        self.context
    }

    fn attempt<'a>(&'a self, call: Call<'a>) -> BoxFuture<'a, Result<Done, Failed>> {
        let (client, transport) = (call.client, call.transport);
        let attempt = Box::pin(Attempt::new(call, self.goal).run());
        Box::pin(client.distances.around(transport, attempt))
    }
}

impl<'a> Goal<'a> {
    pub(super) fn operation(self) -> Operation {
        match self {
            Self::Presign(_) => Operation::SignCommit,
            // The first input decides; `leading` ends a request where the operation changes.
            Self::Sign(inputs) => inputs[0].operation(),
        }
    }

    /// Returns the messages that the next request to `t` signers could sign with presignatures.
    pub(super) fn presignable(self, t: usize) -> &'a [Input<'a>] {
        match self {
            Self::Sign(inputs @ [Input::Message(_), ..]) => {
                // The answers of all signers return in one response.
                leading(inputs, MAX_PRESIGNED.min(MAX_BYTES / (t * SHARE_WORDS * 32)))
            }
            _ => &[],
        }
    }

    /// Returns for how many signatures the next request to `t` signers can run rounds.
    pub(super) fn rounds(self, t: usize) -> u16 {
        let count = match self {
            Self::Presign(count) => count.min(max_attempts(t)),
            Self::Sign(inputs) => leading(inputs, max_attempts(t)).len(),
        };
        u16::try_from(count).unwrap_or(u16::MAX).min(MAX_WITH_ROUNDS)
    }

    /// Returns the tasks of a request that runs rounds for `count` signatures.
    pub(super) fn tasks(self, count: u16) -> Vec<EcdsaTask> {
        let Self::Sign(inputs) = self else { return vec![EcdsaTask::Presign { count }] };
        let tasks = inputs.iter().take(count.into()).map(|input| match input {
            Input::Message(message) => EcdsaTask::Message(message.to_vec()),
            Input::Digest(digest) => EcdsaTask::Digest(**digest),
        });
        tasks.collect()
    }
}

/// Returns the first inputs that have one operation and fit into one request.
fn leading<'a>(inputs: &'a [Input<'a>], most: usize) -> &'a [Input<'a>] {
    let mut bytes = 0;
    let fitting = inputs.iter().take(most).take_while(|input| {
        bytes += ITEM_OVERHEAD + input.as_bytes().len();
        input.operation() == inputs[0].operation() && bytes <= MAX_BYTES
    });
    &inputs[..fitting.count()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_never_take_presignatures() {
        let inputs = [Input::Message(b"a"), Input::Digest(&[1; 32]), Input::Message(b"b")];
        assert_eq!(Goal::Sign(&inputs).presignable(3).len(), 1);
        assert!(Goal::Sign(&inputs[1..]).presignable(3).is_empty());
        assert_eq!(Goal::Sign(&inputs[1..]).rounds(3), 1);
    }

    #[test]
    fn requests_stay_within_the_limits_of_nodes() {
        let long = vec![0; crate::MAX_SIGN_MESSAGE];
        assert_eq!(Goal::Sign(&[Input::Message(&long); 300]).presignable(3).len(), 14);
        assert_eq!(Goal::Sign(&[Input::Message(b""); 300]).presignable(3).len(), MAX_PRESIGNED);
        assert_eq!(Goal::Presign(1000).rounds(40), 1);
    }
}
