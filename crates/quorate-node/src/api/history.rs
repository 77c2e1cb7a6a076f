//! The service through which readers ask for orders by topic.

use super::Api;
use crate::views::{history, readers::Reader};
use quorate_rpc::{
    Fault, KnownSuites,
    v1::{
        ArrivalsRequest, ArrivalsResponse, ReadHistoryRequest, ReadHistoryResponse,
        history_server::History,
    },
};
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl History for Api {
    async fn read(
        &self,
        request: Request<ReadHistoryRequest>,
    ) -> Result<Response<ReadHistoryResponse>, Status> {
        let reader = self.reader("history", &request)?;
        let suites = KnownSuites::from_metadata(request.metadata());
        let request = request.into_inner();
        let page = self.run("history", move |core| history::read(&core.access, &reader, &request));
        let mut page = page.await?;
        suites.retain_orders(&mut page.orders);
        Ok(Response::new(page))
    }

    async fn arrivals(
        &self,
        request: Request<ArrivalsRequest>,
    ) -> Result<Response<ArrivalsResponse>, Status> {
        if self.reader("history", &request)? != Reader::Party {
            return Err(Fault::denied("this is for the parties of the roster").into());
        }
        let suites = KnownSuites::from_metadata(request.metadata());
        let own = u32::from(self.core.local.index().get());
        let from = request.into_inner().nodes.into_iter().find(|from| from.node == own);
        let page = self.run("history", move |core| {
            let page = from.map(|from| history::arrivals(&core.orders, from.after));
            page.transpose().map_err(|e| e.fault(&core.local))
        });
        let mut pages = Vec::from_iter(page.await?);
        pages.iter_mut().for_each(|page| suites.retain_orders(&mut page.orders));
        Ok(Response::new(ArrivalsResponse { pages }))
    }
}
