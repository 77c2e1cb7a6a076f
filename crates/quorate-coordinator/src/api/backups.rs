//! The service `Recovery`, which relays calls to a node, and `Backups`, which shows the backup folder.

use crate::{
    readers::{Caller, Reader},
    state::State,
    timing,
};
use quorate_recovery::{Call, Reply};
use quorate_rpc::{
    Deadline, Fault, Peer,
    v1::{
        BackupListRequest, BackupListResponse, BackupReadRequest, BackupReadResponse,
        BackupStatusRequest, BackupStatusResponse, RecoveryRequest, RecoveryResponse,
        backups_server::Backups, recovery_server::Recovery,
    },
};
use quorate_types::{Format, KeyName, NodeIndex};
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// The longest call that only reads: a header and 64 hashes. A longer one is not even parsed.
const MAX_QUESTION: usize = 4096;

/// The coordinator's `Recovery` and `Backups` services.
#[derive(Debug, Clone)]
pub(crate) struct BackupsService(pub(crate) Arc<State>);

#[tonic::async_trait]
impl Recovery for BackupsService {
    async fn call(
        &self,
        request: Request<RecoveryRequest>,
    ) -> Result<Response<RecoveryResponse>, Status> {
        let deadline = Deadline::from_metadata(request.metadata(), timing::CEREMONY_TIMEOUT);
        // The node sees only the coordinator, so the caller must be checked here.
        if !self.is_operator(&request) {
            self.0.readers.reader(Caller::new(&request), deadline).await?;
            if !only_reads(&request.get_ref().call) {
                return Err(Fault::denied("only operators order backups and recoveries").into());
            }
        }
        let RecoveryRequest { node, call } = request.into_inner();
        let node = quorate_rpc::index("node", node).map_err(Fault::from)?;
        let node = NodeIndex::new(node).map_err(|e| Fault::invalid(e.to_string()))?;
        // A call can have megabytes with signatures, so its kind is told by the reply.
        let reply = self.0.pool.call_node(node, call, deadline.for_collecting()).await?;
        if reply == Reply::Done.to_bytes() {
            self.0.backups.note_paper();
        }
        Ok(Response::new(RecoveryResponse { reply }))
    }
}

#[tonic::async_trait]
impl Backups for BackupsService {
    async fn status(
        &self,
        request: Request<BackupStatusRequest>,
    ) -> Result<Response<BackupStatusResponse>, Status> {
        let BackupStatusRequest { renew, key } = request.get_ref();
        let key = (!key.is_empty()).then(|| KeyName::new(key.as_str())).transpose();
        let key = key.map_err(|e| Fault::invalid(e.to_string()))?;
        let deadline = Deadline::from_metadata(request.metadata(), timing::REQUEST_TIMEOUT);
        let reader = match &key {
            Some(key) => {
                self.0.readers.reader_for_key(Caller::new(&request), key, deadline).await?
            }
            None if self.0.readers.is_reader(Peer::from_request(&request), deadline).await? => {
                Reader::Party
            }
            None => self.check_keeper(&request).map(|()| Reader::Party)?,
        };
        if *renew && self.is_operator(&request) {
            self.0.backups.renew();
        }
        let mut status = self.0.backups.status(key.as_ref()).await;
        if matches!(reader, Reader::Client(_)) {
            // The text can name paths and other keys.
            status.problem.clear();
        }
        Ok(Response::new(status))
    }

    async fn list(
        &self,
        request: Request<BackupListRequest>,
    ) -> Result<Response<BackupListResponse>, Status> {
        self.check_keeper(&request)?;
        let files = self.0.backups.shelf.list(request.into_inner().after).await?;
        Ok(Response::new(BackupListResponse { files }))
    }

    async fn read(
        &self,
        request: Request<BackupReadRequest>,
    ) -> Result<Response<BackupReadResponse>, Status> {
        self.check_keeper(&request)?;
        let BackupReadRequest { name, offset } = request.into_inner();
        let content = self.0.backups.shelf.read(name, offset).await?;
        Ok(Response::new(BackupReadResponse { content }))
    }
}

impl BackupsService {
    fn is_operator<T>(&self, request: &Request<T>) -> bool {
        let peer = Peer::from_request(request);
        peer.is_some_and(|peer| self.0.cluster().roster().is_operator(&peer.key))
    }

    /// Admits those who may see the whole backup.
    fn check_keeper<T>(&self, request: &Request<T>) -> Result<(), Fault> {
        let peer = Peer::from_request(request);
        let is_coordinator = peer.is_some_and(|p| self.0.cluster().roster().is_coordinator(&p.key));
        if is_coordinator || self.is_operator(request) {
            return Ok(());
        }
        Err(Fault::denied("the backup is for operators and coordinators"))
    }
}

fn only_reads(call: &[u8]) -> bool {
    call.len() <= MAX_QUESTION
        && matches!(Call::from_bytes(call), Ok(Call::Read(_) | Call::Fetch(_)))
}
