//! Asking several parties in turn, and choosing the error to report if all of them fail.

use crate::error::{Error, released};

/// Asks each party in turn, and returns the first success.
///
/// An error for which `try_next` is false is returned at once. If all parties fail, the result is
/// their most informative error.
pub async fn first_success<P, T, F>(
    parties: Vec<P>,
    try_next: fn(&Error) -> bool,
    mut ask: impl FnMut(P) -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut failures = Failures::default();
    for party in parties {
        match ask(party).await {
            Err(error) if try_next(&error) => failures.add(error),
            result => return result,
        }
    }
    Err(failures.into_error())
}

/// The most informative error among those of several parties.
#[derive(Default)]
pub struct Failures(Option<Error>);

impl Failures {
    /// Records one party's failure.
    pub fn add(&mut self, error: Error) {
        // The log is the only place that shows the errors which are not reported.
        tracing::debug!(target: "quorate_client::network::failover", %error, "a party failed");
        self.0 = Some(match self.0.take() {
            Some(earlier) => more_informative(earlier, error),
            None => error,
        });
    }

    /// Returns the error to report, if any party failed.
    pub(crate) fn into_option(self) -> Option<Error> {
        self.0
    }

    /// Returns the error to report after no party succeeded.
    pub fn into_error(self) -> Error {
        // No success and no failure: there was no party to ask.
        self.0.unwrap_or_else(|| Error::Invalid(released::NO_COORDINATOR.into()))
    }
}

/// Returns the error that explains more, or the earlier one in a tie.
pub(crate) fn more_informative(earlier: Error, later: Error) -> Error {
    if later.weight() > earlier.weight() { later } else { earlier }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorKind;
    use quorate_rpc::Fault;
    use std::future::ready;

    async fn run(results: Vec<Result<u8, Error>>) -> Result<u8, Error> {
        first_success(results, Error::may_succeed_elsewhere, ready).await
    }

    fn down(party: &str) -> Result<u8, Error> {
        Err(Error::party(party, Fault::unavailable("connection refused")))
    }

    #[tokio::test]
    async fn first_success_or_final_error_ends_the_search() {
        assert_eq!(run(vec![down("a"), Ok(1), Ok(2)]).await.unwrap(), 1);
        let error = run(vec![Err(Error::Invalid("bad".into())), Ok(1)]).await.unwrap_err();
        assert_eq!(error.to_string(), "bad");
    }

    #[tokio::test]
    async fn most_informative_error_is_reported() {
        let lie = Err(Error::coordinator("b", "lied"));
        let error = run(vec![down("a"), lie, down("c")]).await.unwrap_err();
        assert_eq!(error.to_string(), "verification failed: b lied");
        let tie = run(vec![down("a"), down("b")]).await.unwrap_err();
        assert!(tie.to_string().starts_with("a: "), "{tie}");
        assert_eq!(run(Vec::new()).await.unwrap_err().kind(), ErrorKind::Setup);
    }
}
