//! Proposals and replies at a node, and which signatures a reader gathers from them.

use super::{
    board::{HOUR, draft, post},
    fixture::*,
};
use quorate_board::{
    Notice, Section,
    inbox::{Form, Proposal, Replies, Response, Signatures, Verdict},
    notice::Remark,
};
use quorate_crypto::{PublicKey, Signature, hash::Label};
use quorate_types::{signed::Signer, *};
use rand::{RngExt, SeedableRng, rngs::StdRng};

const BODIES: [&[u8]; 2] = [b"add the client", b"grant the key"];

fn paper(world: &World, body: &[u8], signer: u8, label: Label) -> Signed {
    let mut paper = Signed::unsigned(body.to_vec());
    paper.sign(&key(signer), label, world.cluster.fingerprint());
    paper
}

fn approval(world: &World, bodies: &[&[u8]], signer: u8, label: Label) -> Verdict {
    let own = |body: &&[u8]| Signatures(paper(world, body, signer, label).signers().to_vec());
    Verdict::Approves(bodies.iter().map(own).collect())
}

/// Has the first operator propose two orders.
fn propose(world: &World) -> (Hash, Proposal) {
    let papers = BODIES.map(|body| paper(world, body, 101, Label::SIG_ORDER)).to_vec();
    let proposal = Proposal { author: public(101), form: Form::Orders, papers };
    let posting = draft(world, Notice::Proposal(proposal.clone()), HOUR);
    post(&world.nodes[0].core, &posting, &[101]).unwrap();
    (posting.hash(), proposal)
}

fn reply(world: &World, to: Hash, by: u8, verdict: Verdict) {
    let posting = draft(world, Notice::Response(Response { to, verdict }), HOUR);
    post(&world.nodes[0].core, &posting, &[by]).unwrap();
}

/// Returns the operators who count, after checking that every paper has just their valid signatures.
fn signers(world: &World, id: Hash, proposal: &Proposal) -> Vec<PublicKey> {
    let sheet = world.nodes[0].core.local.sheet(Section::Inbox).unwrap();
    let replies = Replies::index(&sheet).remove(&id).unwrap_or_default();
    let (papers, mut signers) = replies.gather(&world.cluster, proposal);
    signers.sort();
    assert_eq!(papers.len(), BODIES.len());
    for (paper, body) in papers.iter().zip(BODIES) {
        assert_eq!((&paper.body[..], paper.signers().len()), (body, signers.len()));
        let (roster, fingerprint) = (world.cluster.roster(), world.cluster.fingerprint());
        assert_eq!(roster.operator_signers(paper, Label::SIG_ORDER, fingerprint), signers);
    }
    signers
}

fn operators(numbers: &[u8]) -> Vec<PublicKey> {
    let mut keys: Vec<_> = numbers.iter().map(|n| public(*n)).collect();
    keys.sort();
    keys
}

#[test]
fn an_operators_last_word_counts() {
    let mut world = World::empty();
    let (id, proposal) = propose(&world);
    let no = || Verdict::Rejects(Remark::new("no").unwrap());
    reply(&world, id, 102, approval(&world, &BODIES, 102, Label::SIG_ORDER));
    world.restart(0, LIMITS);
    assert_eq!(signers(&world, id, &proposal), operators(&[101, 102]));
    reply(&world, id, 102, no());
    assert_eq!(signers(&world, id, &proposal), operators(&[101]), "a tie goes to the rejection");
    world.clock.pass(1);
    reply(&world, id, 102, approval(&world, &BODIES, 102, Label::SIG_ORDER));
    reply(&world, id, 101, no());
    assert_eq!(signers(&world, id, &proposal), operators(&[102]));
}

#[test]
fn rogue_replies_neither_add_nor_remove_signatures() {
    for seed in 0..8 {
        let (world, mut rng) = (World::empty(), StdRng::seed_from_u64(seed));
        let (id, proposal) = propose(&world);
        let (honest_turn, mut expected) = (rng.random_range(0..12), operators(&[101]));
        for turn in 0..12 {
            world.clock.pass(rng.random_range(0..3));
            if turn == honest_turn {
                reply(&world, id, 102, approval(&world, &BODIES, 102, Label::SIG_ORDER));
                expected = operators(&[101, 102]);
            }
            let junk = |n| Signer { key: public(n), signature: Signature([turn; 64]) };
            let verdict = match rng.random_range(0..7) {
                0 => approval(&world, &BODIES[..1], 103, Label::SIG_ORDER),
                1 => approval(&world, &[BODIES[0], b"grant another key"], 103, Label::SIG_ORDER),
                2 => approval(&world, &BODIES, 103, Label::SIG_ROSTER),
                3 => approval(&world, &BODIES, 50, Label::SIG_ORDER),
                4 => Verdict::Approves(vec![Signatures(vec![junk(101), junk(102), junk(103)]); 2]),
                5 => Verdict::Rejects(Remark::new("no").unwrap()),
                _ => Verdict::Closes,
            };
            reply(&world, id, 103, verdict);
            assert_eq!(signers(&world, id, &proposal), expected, "seed {seed}, turn {turn}");
        }
    }
}

#[test]
fn inbox_formats_are_pinned() {
    let hex = |notice: Notice| {
        let mut w = Writer::new();
        notice.write(&mut w);
        w.finish().iter().map(|byte| format!("{byte:02x}")).collect::<String>()
    };
    let (author, to) = (public(101), Hash([7; 32]));
    let papers = vec![Signed::unsigned(b"ab".to_vec())];
    let proposal = Proposal { author, form: Form::Roster, papers };
    assert_eq!(hex(Notice::Proposal(proposal)), format!("20{author}0200010000000261620000"));
    let signer = Signer { key: author, signature: Signature([9; 64]) };
    for (verdict, bytes) in [
        (
            Verdict::Approves(vec![Signatures(vec![signer])]),
            format!("0100010001{author}{}", "09".repeat(64)),
        ),
        (Verdict::Rejects(Remark::new("no").unwrap()), "02000000026e6f".into()),
        (Verdict::Closes, "03".into()),
    ] {
        assert_eq!(hex(Notice::Response(Response { to, verdict })), format!("21{to}{bytes}"));
    }
}
