//! The one type of future to which every command's handler is erased.

use crate::{
    error::Failure,
    io::output::{Render, Report},
};
use futures_util::{FutureExt, future::LocalBoxFuture};

/// A started command. It yields no report if it has written its output itself.
pub(crate) type Running<'a> = LocalBoxFuture<'a, Result<Option<Report>, Failure>>;

/// Boxes a handler. A dispatch that awaited its handlers would contain the code of them all.
pub(crate) fn boxed<'a, T: Outcome>(
    handler: impl Future<Output = Result<T, Failure>> + 'a,
) -> Running<'a> {
    Box::pin(handler.map(|result| result.map(T::into_report)))
}

/// The result of a handler that has succeeded.
pub(crate) trait Outcome {
    fn into_report(self) -> Option<Report>;
}

impl<T: Render> Outcome for T {
    fn into_report(self) -> Option<Report> {
        Some(self.report())
    }
}

impl Outcome for Report {
    fn into_report(self) -> Option<Report> {
        Some(self)
    }
}

impl Outcome for Option<Report> {
    fn into_report(self) -> Option<Report> {
        self
    }
}

impl Outcome for () {
    fn into_report(self) -> Option<Report> {
        None
    }
}
