//! A hostile coordinator, with the real one's key and address.

use super::forger::rosters;
use quorate_crypto::{IdentityKey, envelope::Cost};
use quorate_rpc::{
    Channel, Class, DialOptions, Dialer, Server, ServerHandle,
    v1::{
        CosignRequest, OfferRequest, OfferResponse, SweepRequest, SweepResponse, TestifyRequest,
        TestifyResponse,
        cosigning_client::CosigningClient,
        witnesses_server::{Witnesses, WitnessesServer},
    },
};
use quorate_tests::Cluster;
use quorate_types::{Format, Roster, keyfile};
use quorate_witness::{Evidence, Observation, Offer};
use tokio::runtime::Runtime;
use tonic::{Request, Response, Status};

/// Serves until it is dropped.
pub(super) struct Relay {
    liar: Liar,
    _server: ServerHandle,
    runtime: Runtime,
}

impl Relay {
    pub(super) fn start(cluster: &Cluster) -> Self {
        let key = std::fs::read_to_string(cluster.home("coordinator/tls.key")).expect("a file");
        let key = keyfile::read(&key, None, &Cost::FLOOR).expect("a key");
        let liar = Liar { key, roster: rosters(cluster).roster().clone() };
        let address = liar.roster.coordinators[0].endpoint.as_str().parse().expect("an address");
        let runtime = Runtime::new().expect("a runtime");
        let server = runtime.block_on(async {
            let listener = quorate_rpc::listen(address).expect("the coordinator is stopped");
            (Server::builder(&liar.key).expect("TLS"))
                .add_service(&Class::ceremony(), WitnessesServer::new(liar.clone()))
                .serve(listener, std::future::pending())
        });
        Self { liar, _server: server.expect("it serves"), runtime }
    }

    /// Has one witness, and no other, cosign a node's log.
    pub(super) fn carry(&self, node: u32, witness: u32) {
        let offer = self.offer(node);
        assert_eq!(self.show(witness, &offer, None).head(), Some(offer.head));
    }

    /// Shows a witness falsified offers of an honest node, and evidence made from them.
    pub(super) fn slander(&self, node: u32, witness: u32) {
        let honest = self.offer(node);
        let [mut unlinked, mut forked, mut rewound] = [(); 3].map(|()| honest.clone());
        unlinked.links.iter_mut().for_each(|link| link.tree.root[0] ^= 1);
        forked.head.tree.root[0] ^= 1;
        rewound.head.tree = honest.links[0].tree;
        rewound.nonce = honest.head.later_nonce();
        for offer in [unlinked, forked, rewound] {
            let seen = self.show(witness, &offer, Evidence::find(&honest.head, &offer));
            assert_eq!(seen.evidence, None);
            assert_ne!(seen.head(), Some(offer.head));
        }
    }

    fn offer(&self, node: u32) -> Offer {
        let request = OfferRequest { node, nonce: vec![0; 32], sizes: (1..100).collect() };
        self.runtime.block_on(self.liar.fetch(request)).expect("an offer")
    }

    fn show(&self, witness: u32, offer: &Offer, evidence: Option<Evidence>) -> Observation {
        let evidence = evidence.iter().map(Format::to_bytes).collect();
        let request =
            CosignRequest { offers: vec![offer.to_bytes()], evidence, challenges: Vec::new() };
        let response =
            self.runtime.block_on(async { self.liar.node(witness).cosign(request).await });
        Observation::from_bytes(&response.expect("a response").get_ref().observations[0])
            .expect("an observation")
    }
}

#[derive(Clone)]
struct Liar {
    key: IdentityKey,
    roster: Roster,
}

impl Liar {
    fn node(&self, node: u32) -> CosigningClient<Channel> {
        let entry = &self.roster.nodes[node as usize - 1];
        let dialer = Dialer::new(&self.key, DialOptions::default()).expect("TLS");
        CosigningClient::new(
            dialer.channel(entry.endpoint.as_str(), entry.identity).expect("a channel"),
        )
    }

    async fn fetch(&self, request: OfferRequest) -> Result<Offer, Status> {
        let response = self.node(request.node).offer(request).await?;
        Ok(Offer::from_bytes(&response.get_ref().offer).expect("an offer"))
    }
}

#[tonic::async_trait]
impl Witnesses for Liar {
    /// Sends a stale offer of node 1 and wrong proofs of node 2, and withholds node 3.
    async fn offer(
        &self,
        request: Request<OfferRequest>,
    ) -> Result<Response<OfferResponse>, Status> {
        let request = request.into_inner();
        let mut offer = self.fetch(request.clone()).await?;
        match request.node {
            1 => offer = self.fetch(OfferRequest { nonce: vec![0; 32], ..request }).await?,
            2 => offer.links.iter_mut().for_each(|link| link.tree.root[0] ^= 1),
            3 => return Err(Status::unavailable("the node is down")),
            _ => {}
        }
        Ok(Response::new(OfferResponse { offer: offer.to_bytes() }))
    }

    /// Has node 4 leave out its checkpoints.
    async fn testify(
        &self,
        request: Request<TestifyRequest>,
    ) -> Result<Response<TestifyResponse>, Status> {
        let mut request = request.into_inner();
        request.alarms_only |= request.node == 4;
        Ok(Response::new(self.node(request.node).testify(request).await?.into_inner()))
    }

    /// Reports success, and carries nothing.
    async fn sweep(&self, _: Request<SweepRequest>) -> Result<Response<SweepResponse>, Status> {
        Ok(Response::new(SweepResponse {}))
    }
}
