//! The rules for a bundle of requests that coordinators and nodes share.

use crate::{
    Fault,
    v1::{Bundle, BundledAnswer, NodeAnswer},
};
use quorate_types::bundle_answer::MAX_REQUESTS;

/// The most bytes of statements and card. They are copied for each request.
const MAX_SHARED_BYTES: usize = 16 * 1024;

/// Checks the limits that need no parsed request.
///
/// # Errors
/// [`Fault::invalid`].
pub fn check(bundle: &Bundle) -> Result<(), Fault> {
    // An empty statement costs memory too.
    let statements: usize = bundle.statements.iter().map(|statement| 32 + statement.len()).sum();
    if !(1..=MAX_REQUESTS).contains(&bundle.requests.len())
        || statements + bundle.card.len() > MAX_SHARED_BYTES
    {
        return Err(Fault::invalid(format!(
            "a bundle has 1 to {MAX_REQUESTS} requests, and at most {MAX_SHARED_BYTES} bytes of \
             statements"
        )));
    }
    Ok(())
}

/// Converts one node's results for the requests of a bundle.
///
/// # Errors
/// The first fault, if every request has one. The node then counts as failed, and is replaced.
pub fn answers(results: Vec<Result<NodeAnswer, Fault>>) -> Result<Vec<BundledAnswer>, Fault> {
    if let Some(Err(fault)) = results.first().filter(|_| results.iter().all(Result::is_err)) {
        return Err(fault.clone());
    }
    let convert = |result: Result<NodeAnswer, Fault>| match result {
        Ok(answer) => BundledAnswer { answer: Some(answer), failure: String::new() },
        Err(fault) => BundledAnswer { answer: None, failure: fault.reason().to_owned() },
    };
    Ok(results.into_iter().map(convert).collect())
}
