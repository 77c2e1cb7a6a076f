//! The calls of a mandate's holder.

use crate::{
    call::Call,
    failure::Failure,
    session::Session,
    values::{decode, encode, records},
};
use pyo3::prelude::*;
use quorate_sdk::Purpose;
use std::time::Duration;

/// The SDK's `Mandated`.
#[pyclass(frozen, module = "quorate._native")]
pub(crate) struct Holder(pub(crate) Session);

#[pymethods]
impl Holder {
    fn create(
        &self,
        py: Python<'_>,
        name: String,
        purpose: String,
        suite: String,
    ) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            let purpose: Purpose = purpose.parse().map_err(Failure::invalid)?;
            let suite = suite.parse().map_err(Failure::invalid)?;
            Ok(records(&task.client.mandated().create_with_suite(&name, purpose, suite).await?))
        })
    }

    fn rotate(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        self.0.start(
            py,
            |task| async move { Ok(records(&task.client.mandated().rotate(&name).await?)) },
        )
    }

    fn inspect(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            let (state, access) = task.client.mandated().inspect(&name).await?;
            Ok((encode(&state), encode(&access)))
        })
    }

    fn describe(&self, py: Python<'_>, name: String, text: String) -> PyResult<Call> {
        self.0.start(
            py,
            |task| async move { Ok(task.client.mandated().describe(&name, &text).await?) },
        )
    }

    fn tag(
        &self,
        py: Python<'_>,
        name: String,
        tag: String,
        value: Option<String>,
    ) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            Ok(task.client.mandated().tag(&name, &tag, value.as_deref()).await?)
        })
    }

    fn disable(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        self.0.start(py, |task| async move { Ok(task.client.mandated().disable(&name).await?) })
    }

    fn enable(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        self.0.start(py, |task| async move { Ok(task.client.mandated().enable(&name).await?) })
    }

    fn schedule_deletion(&self, py: Python<'_>, name: String, wait: Duration) -> PyResult<Call> {
        self.0.start(py, move |task| async move {
            Ok(task.client.mandated().schedule_deletion(&name, wait).await?.0)
        })
    }

    fn cancel_deletion(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        self.0.start(
            py,
            |task| async move { Ok(task.client.mandated().cancel_deletion(&name).await?) },
        )
    }

    fn grant(&self, py: Python<'_>, name: String, grant: Vec<u8>) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            let grant = decode(&grant)?;
            Ok(task.client.mandated().grant(&name, grant).await?)
        })
    }

    fn ungrant(&self, py: Python<'_>, name: String, grantee: Vec<u8>) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            let grantee = decode(&grantee)?;
            Ok(task.client.mandated().ungrant(&name, &grantee).await?)
        })
    }
}
