//! The services that say what has changed.

use super::Api;
use crate::views::news;
use quorate_board::news::AnyQuestion;
use quorate_rpc::{
    Fault,
    v1::{
        NewsRequest, NewsResponse, NodeSummary, SummaryRequest, news_server::News,
        summaries_server::Summaries,
    },
};
use quorate_types::Format;
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl News for Api {
    async fn changes(
        &self,
        request: Request<NewsRequest>,
    ) -> Result<Response<NewsResponse>, Status> {
        let question = AnyQuestion::from_bytes(&request.get_ref().question);
        let question = question.map_err(|e| Fault::invalid(e.to_string()))?;
        // A client asks as itself. A coordinator has compared the viewer with its own caller.
        if question.viewer().key != self.peer(&request)? {
            self.conductor("news", &request)?;
        }
        let answer = self.run("news", move |core| match question {
            AnyQuestion::Changes(question) => Ok(news::answer(core, &question)?.to_bytes()),
            AnyQuestion::Retirement(question) => Ok(news::retirement(core, &question)?.to_bytes()),
        });
        Ok(Response::new(NewsResponse { answer: answer.await?, failure: None }))
    }
}

#[tonic::async_trait]
impl Summaries for Api {
    async fn summarize(
        &self,
        request: Request<SummaryRequest>,
    ) -> Result<Response<NodeSummary>, Status> {
        self.conductor("news", &request)?;
        let with_epochs = request.into_inner().with_epochs;
        self.run("news", move |core| news::summary(core, with_epochs)).await.map(Response::new)
    }
}
