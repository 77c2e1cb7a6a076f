//! The `Keys` service for clients. It only relays: it cannot read results, and clients detect any
//! change to them.

use crate::{
    nodes::rosters::page,
    paging::page_size,
    readers::{About, Caller, Reader},
    relay::has_partials,
    state::State,
    timing,
};
use quorate_quorum::reads::Read;
use quorate_rpc::{
    Deadline, Fault, Peer, PipelineHandler, Unserved,
    haste::asks_for_quorum,
    reason::Reason,
    v1::{
        EvaluateRequest, EvaluateResponse, GetKeyRequest, GetKeyResponse, GetRosterRequest,
        GetRosterResponse, KeyStateRequest, KeyStateResponse, ListKeysRequest, ListKeysResponse,
        ProtocolVersion, StatusRequest, StatusResponse, SurveyKeyRequest, SurveyKeyResponse,
        keys_server::Keys,
    },
};
use quorate_types::{Format, KeyName};
use std::{sync::Arc, time::Instant};
use tonic::{Request, Response, Status};

/// The coordinator's `Keys` service.
#[derive(Debug, Clone)]
pub struct KeysService(pub Arc<State>);

#[tonic::async_trait]
impl Keys for KeysService {
    async fn get_roster(
        &self,
        request: Request<GetRosterRequest>,
    ) -> Result<Response<GetRosterResponse>, Status> {
        quorate_rpc::version(request.get_ref().version.as_ref()).map_err(Fault::from)?;
        let deadline = Deadline::from_metadata(request.metadata(), timing::REQUEST_TIMEOUT);
        self.0.readers.reader(Caller::new(&request), deadline).await?;
        let cluster = self.0.cluster();
        let rosters = match request.get_ref().after {
            Some(after) => page(&cluster, after),
            // Clients of release 0.1.0 know no pages.
            None => cluster.chain().iter().map(Format::to_bytes).collect(),
        };
        Ok(Response::new(GetRosterResponse { version: Some(ProtocolVersion::spoken()), rosters }))
    }

    async fn get_key(
        &self,
        request: Request<GetKeyRequest>,
    ) -> Result<Response<GetKeyResponse>, Status> {
        let deadline =
            Deadline::from_metadata(request.metadata(), timing::REQUEST_TIMEOUT).for_collecting();
        let (caller, read) = (Caller::new(&request), kind_of_read(&request));
        let GetKeyRequest { name, version, fresh } = request.into_inner();
        let name = KeyName::new(name).map_err(|e| Fault::invalid(e.to_string()))?;
        // A client needs no grant here, because encrypting and verifying use only the record.
        let check = async {
            match self.0.readers.reader_for_key(caller, &name, deadline).await {
                Err(fault) if Reason::NotGranted.explains(&fault) => Ok(true),
                reader => reader.map(|_| false),
            }
        };
        let fetch = async {
            match fresh {
                true => self.0.fresh_record(&name, version, deadline).await,
                false => self.0.directory.record_for(read, &name, version, deadline).await,
            }
        };
        let (is_stranger_to_key, key) = self.0.readers.beside(check, fetch).await?;
        // But a holder's key is its tenant's alone, and looks to others like a free name.
        if is_stranger_to_key {
            match self.0.directory.record_for(read, &name, 1, deadline).await {
                Ok(first) if first.birth.order().is_mandated() => {
                    return Err(crate::key::records::unknown(&name).into());
                }
                Err(fault) if fault.kind != quorate_rpc::FaultKind::NotFound => {
                    return Err(fault.into());
                }
                _ => {}
            }
        }
        let key = key?;
        let newest = key.newest.as_ref().map(|e| e.record().to_bytes()).unwrap_or_default();
        let exports = key.exports.values().map(|order| order.signed().to_bytes()).collect();
        Ok(Response::new(GetKeyResponse { record: key.birth.record().to_bytes(), newest, exports }))
    }

    async fn list_keys(
        &self,
        request: Request<ListKeysRequest>,
    ) -> Result<Response<ListKeysResponse>, Status> {
        let deadline =
            Deadline::from_metadata(request.metadata(), timing::REQUEST_TIMEOUT).for_collecting();
        let reader = self.0.readers.reader(Caller::new(&request), deadline).await?;
        let mut page = request.into_inner();
        page.page_size = page_size(page.page_size);
        let page = match reader {
            Reader::Party => self.0.directory.list_keys(page, deadline).await?,
            Reader::Client(caller) => {
                // The last questions to the nodes need most of a short call's time.
                let slice = timing::KEY_SEARCH_SLICE.min(deadline.remaining() / 4);
                self.0.directory.list_visible_keys(&caller, &page, slice, deadline).await?
            }
        };
        Ok(Response::new(page))
    }

    async fn key_state(
        &self,
        request: Request<KeyStateRequest>,
    ) -> Result<Response<KeyStateResponse>, Status> {
        let deadline =
            Deadline::from_metadata(request.metadata(), timing::REQUEST_TIMEOUT).for_collecting();
        let (caller, read) = (Caller::new(&request), kind_of_read(&request));
        let name = KeyName::new(request.into_inner().name);
        let name = name.map_err(|e| Fault::invalid(e.to_string()))?;
        let check = self.0.readers.reader_for_key(caller, &name, deadline);
        let fetch = self.0.directory.key_state(&name, read, deadline);
        let (reader, state) = self.0.readers.beside(check, fetch).await?;
        let mut state = state?;
        if let Reader::Client(_) = reader {
            // A client must not learn the other members of a group.
            state.access.retain(|order| matches!(About::order(order), About::Key(_)));
        }
        Ok(Response::new(state))
    }

    async fn evaluate(
        &self,
        request: Request<EvaluateRequest>,
    ) -> Result<Response<EvaluateResponse>, Status> {
        let deadline = Deadline::from_metadata(request.metadata(), timing::REQUEST_TIMEOUT);
        let (peer, caller) = (Peer::from_request(&request), Caller::new(&request));
        let release = caller.release;
        let result = self.relay(peer, caller, request.into_inner(), deadline).await;
        let mut response = Response::new(result?);
        // Anyone can provoke refusals, so they must not keep an anonymous connection open.
        if !has_partials(response.get_ref()) {
            response.extensions_mut().insert(Unserved);
        } else if let (Some(peer), Some(release)) = (peer, release) {
            // A client that has its keys cached makes no other call.
            self.0.readers.earlier.note(peer.key, release);
        }
        Ok(response)
    }

    async fn survey(
        &self,
        request: Request<SurveyKeyRequest>,
    ) -> Result<Response<SurveyKeyResponse>, Status> {
        let peer = Peer::from_request(&request);
        if !peer.is_some_and(|p| self.0.cluster().roster().is_operator(&p.key)) {
            return Err(Fault::denied("surveys are for operators of the roster").into());
        }
        let deadline =
            Deadline::from_metadata(request.metadata(), timing::REQUEST_TIMEOUT).for_collecting();
        let SurveyKeyRequest { name, version } = request.into_inner();
        let name = KeyName::new(name).map_err(|e| Fault::invalid(e.to_string()))?;
        Ok(Response::new(self.0.directory.survey_key(&name, version, deadline).await?))
    }

    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        let deadline = Deadline::from_metadata(request.metadata(), timing::REQUEST_TIMEOUT);
        // Only the check matters: every admitted reader gets the same status.
        let check = self.0.readers.reader(Caller::new(&request), deadline);
        let health = async { self.0.node_health(Deadline::after(timing::LOOKUP_TIMEOUT)).await };
        let (_, nodes) = self.0.readers.beside(check, health).await?;
        Ok(Response::new(StatusResponse {
            coordinator: self.0.name.to_string(),
            version: Some(ProtocolVersion::spoken()),
            software: quorate_host::version::reported(),
            roster_version: self.0.cluster().roster().version,
            nodes,
        }))
    }
}

fn kind_of_read<T>(request: &Request<T>) -> Read {
    if asks_for_quorum(request.metadata()) { Read::Lookup } else { Read::Report }
}

impl PipelineHandler for KeysService {
    type Request = EvaluateRequest;
    type Response = EvaluateResponse;

    async fn call(
        &self,
        peer: Peer,
        request: EvaluateRequest,
        deadline: Deadline,
    ) -> Result<EvaluateResponse, Fault> {
        self.relay(Some(peer), Caller::from_peer(peer), request, deadline).await
    }
}

impl KeysService {
    /// Relays and counts a request, whether it came as a unary call or on a stream.
    async fn relay(
        &self,
        peer: Option<Peer>,
        caller: Caller,
        request: EvaluateRequest,
        deadline: Deadline,
    ) -> Result<EvaluateResponse, Fault> {
        let begun = Instant::now();
        // Collecting ends before the caller's deadline, so that even too few answers reach it.
        let result = self.0.relay.evaluate(peer, caller, request, deadline.for_collecting()).await;
        let outcome = result.as_ref().map(|r| (!r.answers.is_empty()).then(|| has_partials(r)));
        self.0.metrics.evaluated(begun.elapsed(), outcome);
        result
    }
}
