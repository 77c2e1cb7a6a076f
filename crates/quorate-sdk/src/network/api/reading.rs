//! Calls that only read. They carry the issuers' statements, since the cluster may know a client by
//! those alone.

use crate::disk::statements::Statements;
use quorate_rpc::{Deadline, Fault, haste, state_memberships};
use std::sync::Arc;
use tonic::Request;

/// The statements and the deadline for a series of such calls.
#[derive(Clone, Debug)]
pub(crate) struct Reading {
    statements: Arc<[Vec<u8>]>,
    deadline: Deadline,
    is_for_use: bool,
}

impl Reading {
    pub(crate) async fn new(statements: &Arc<Statements>, deadline: Deadline) -> Self {
        Self {
            statements: statements.for_request(deadline).await.into(),
            deadline,
            is_for_use: false,
        }
    }

    /// Lets a coordinator answer as soon as a majority of the nodes agree.
    pub(crate) fn for_use(self) -> Self {
        Self { is_for_use: true, ..self }
    }

    pub(crate) fn deadline(&self) -> Deadline {
        self.deadline
    }

    pub(crate) fn statements(&self) -> &[Vec<u8>] {
        &self.statements
    }

    /// Creates a request like [`Deadline::request`], with the statements in its metadata.
    pub(crate) fn request<T>(&self, message: T) -> Result<Request<T>, Fault> {
        let mut request = self.deadline.request(message)?;
        state_memberships(request.metadata_mut(), &self.statements);
        if self.is_for_use {
            haste::ask_for_quorum(request.metadata_mut());
        }
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::statements::tests::{ISSUED, statement};
    use quorate_rpc::stated_memberships;
    use quorate_types::{Format, Millis};
    use std::time::Duration;

    /// By the system's clock the statement has ended long ago.
    #[tokio::test]
    async fn client_clock_decides_which_statements_hold() {
        let home = tempfile::tempdir().unwrap();
        let membership = statement("web", ISSUED);
        crate::disk::statements::keep(home.path(), &membership).unwrap();
        let clock = || Millis(ISSUED);
        let statements = Statements::from_home(home.path().to_owned(), Vec::new(), clock);
        let deadline = Deadline::after(Duration::from_secs(5));
        let reading = Reading::new(&Arc::new(statements), deadline).await;
        let request = reading.request(()).unwrap();
        assert_eq!(stated_memberships(request.metadata()), [membership.to_bytes()]);
    }
}
