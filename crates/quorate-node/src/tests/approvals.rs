//! Approvals for a single use: who must sign, what they cover, and that they are spent once.

mod groups;
mod simulation;

use super::{
    board::{HOUR, draft, post, replace_operators, signed},
    fixture::*,
};
use crate::{
    authority::{admission, answers},
    orders, postings,
    requests::Reply,
};
use quorate_board::{
    Notice, Posting, Section,
    approvals::{
        Approver, Binding, CLAIM_APPROVERS, CLAIM_USE, Item, Rejection, Rule, Use, ticket,
    },
    call::{self, Call, Listing, Query, Viewer},
    cooling,
    notice::Remark,
};
use quorate_rpc::{Fault, FaultKind, v1::VouchRequest};
use quorate_types::{
    Unapproved::{Different, Expired, Pending, Rejected, Spent, Unasked, Unbound},
    signing::{NonceOrder, SignItem, SignerCommitments},
    *,
};

const LIFE: u64 = HOUR / 4;

/// The name of party `n` in rules: an operator from 101 on, and a client below.
fn name(n: u8) -> String {
    if n > 100 { format!("op-{}", n - 100) } else { format!("client-{n}") }
}

fn rule(key: &str, needed: u8, approvers: &[u8]) -> Rule {
    let approver = |n: &u8| Approver {
        key: public(*n),
        name: name(*n).parse().unwrap(),
        is_operator: *n > 100,
    };
    let approvers = approvers.iter().map(approver).collect();
    Rule { key: key.parse().unwrap(), grantee: None, needed, approvers, replaces: Vec::new() }
}

fn everywhere(world: &World, posting: &Posting, signers: &[u8]) {
    for node in &world.nodes {
        post(&node.core, posting, signers).unwrap();
    }
}

fn order(world: &World, rule: Rule) -> Posting {
    let posting = draft(world, Notice::ApprovalRule(rule), HOUR);
    everywhere(world, &posting, &[102, 103]);
    posting
}

/// A world whose key needs two of operator 1, operator 2, client 51 and the requester itself.
fn guarded() -> World {
    let world = World::with_key();
    order(&world, rule(KEY, 2, &[101, 102, 51, 50]));
    world
}

/// Describes a request as its honest client would.
fn describe(world: &World, ask: &Ask) -> Use {
    let head = &ask.head;
    Use {
        nonce: rand::random(),
        requester: head.client,
        name: Some("app".parse().unwrap()),
        key: head.key.clone(),
        version: head.version,
        committee: world.record().certificate.public.committee.clone(),
        operation: head.operation,
        context: head.context.clone(),
        items: ask
            .items
            .iter()
            .filter_map(|item| Item::from_request(head.operation, item))
            .collect(),
        approvers: [101, 102, 51].map(public).to_vec(),
        needed: 2,
        reason: Remark::new("ticket 7").unwrap(),
    }
}

/// Posts a use with the requester's and these approvers' signatures.
fn approve(world: &World, asked: Use, approvers: &[u8]) -> Posting {
    let posting = draft(world, Notice::Use(asked), LIFE);
    everywhere(world, &posting, &[&[50], approvers].concat());
    posting
}

fn claiming(ask: &Ask, asked: &Posting, approvers: &[u8]) -> Ask {
    let names: Vec<String> = approvers.iter().map(|n| name(*n)).collect();
    let pairs = [(CLAIM_USE, asked.hash().to_string()), (CLAIM_APPROVERS, names.join("+"))];
    let mut ask = Ask { claims: Claims::from_pairs(pairs).unwrap(), ..ask.clone() };
    ask.head.id = RequestId(rand::random());
    ask
}

fn binding(asked: &Posting, ask: &Ask) -> Posting {
    let request = RequestHead::hash(&ask.cluster, &ask.incoming().head);
    let binding =
        Binding { of: asked.hash(), requester: public(50), ticket: ticket(&ask.head, request) };
    Posting { notice: Notice::Binding(binding), ..asked.clone() }
}

fn rejection(asked: &Posting, by: u8) -> Posting {
    let rejection = Rejection { of: asked.hash(), by: public(by), reason: Remark::default() };
    Posting { notice: Notice::UseRejection(rejection), ..asked.clone() }
}

fn query(posting: &Posting) -> Query {
    Query { nonce: [4; 32], section: Section::Uses, only: Some(posting.hash()), viewer: None }
}

fn listing(world: &World, i: usize, call: &Call) -> Result<Attested<Listing>, Fault> {
    let call::Reply::Listing(listing) = postings::call(&world.nodes[i].core, call)? else {
        panic!("no listing")
    };
    Ok(listing)
}

fn offer(
    world: &World,
    i: usize,
    binding: &Posting,
    promises: &[Attested<Listing>],
) -> Result<Attested<Listing>, Fault> {
    listing(world, i, &Call::Post(query(binding), signed(binding, &[50]), promises.to_vec()))
}

/// Has all members bind a use to a request.
fn bind(world: &World, asked: &Posting, ask: &Ask) {
    let binding = binding(asked, ask);
    let promises: Vec<_> = (0..3).map(|i| offer(world, i, &binding, &[]).unwrap()).collect();
    (0..3).for_each(|i| drop(offer(world, i, &binding, &promises).unwrap()));
}

/// Returns a request with a bound approval of these approvers.
fn approved(world: &World, ask: &Ask, asked: Use, approvers: &[u8]) -> (Posting, Ask) {
    let asked = approve(world, asked, approvers);
    let ask = claiming(ask, &asked, approvers);
    bind(world, &asked, &ask);
    (asked, ask)
}

/// Returns why node `i` refuses a request without touching its share, or `None` if it answers.
fn defect(world: &World, i: usize, ask: &Ask) -> Option<Unapproved> {
    let uses = world.nodes[i].uses();
    match world.bring(i, ask).unwrap() {
        Reply::Sealed(..) => None,
        Reply::Unmet(RefusalReason::NotGranted, _, detail) => {
            assert_eq!(world.nodes[i].uses(), uses);
            let why = SignedRefusalDetail::from_bytes(&detail).unwrap().detail.why;
            let Why::Approval(defect) = why else { panic!("{why}") };
            Some(defect)
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn use_needs_enough_approvers_beside_its_requester() {
    let world = guarded();
    let ask = world.ask();
    assert_eq!(defect(&world, 0, &ask), Some(Unasked));
    let (asked, _) = approved(&world, &ask, describe(&world, &ask), &[101, 103]);
    for named in [&[101][..], &[101, 50], &[101, 103], &[101, 51]] {
        assert_eq!(defect(&world, 0, &claiming(&ask, &asked, named)), Some(Pending), "{named:?}");
    }
    everywhere(&world, &asked, &[51]);
    // The log must name all who were needed, and nobody who has not signed.
    for named in [&[101][..], &[101, 51, 102]] {
        assert_eq!(defect(&world, 0, &claiming(&ask, &asked, named)), Some(Pending), "{named:?}");
    }
    assert_eq!(defect(&world, 0, &claiming(&ask, &asked, &[101, 51])), None);
    let Event::Request { head, .. } = world.nodes[0].audit().pop().unwrap().event else { panic!() };
    let logged = HeadWithClaims::from_bytes(&head).unwrap().claims;
    assert_eq!(logged.pairs()[CLAIM_APPROVERS], "op-1+client-51");
}

#[test]
fn signature_does_not_count_for_a_namesake() {
    let world = World::with_key();
    order(&world, rule(KEY, 1, &[51]));
    let mut namesake = rule(KEY, 1, &[51]);
    namesake.approvers[0].key = public(52);
    order(&world, namesake);
    let ask = world.ask();
    let asked = Use { approvers: [51, 52].map(public).to_vec(), ..describe(&world, &ask) };
    let (asked, ask) = approved(&world, &ask, asked, &[51]);
    assert_eq!(defect(&world, 0, &ask), Some(Pending));
    everywhere(&world, &asked, &[52]);
    assert_eq!(defect(&world, 0, &ask.again(1)), None);
}

#[test]
fn approvers_who_have_left_do_not_count() {
    let world = guarded();
    let ask = world.ask();
    let (_, by_client) = approved(&world, &ask, describe(&world, &ask), &[101, 51]);
    let (_, by_operators) = approved(&world, &ask, describe(&world, &ask), &[101, 102]);
    let revoke = world.order(Action::RevokeClient { client: public(51) }, Hash::default());
    let revoke = world.signed(revoke, &[101, 102]).to_bytes();
    orders::submit(&world.nodes[0].core.orders, &revoke).unwrap();
    assert_eq!(defect(&world, 0, &by_client), Some(Pending));
    assert_eq!(defect(&world, 0, &by_operators), None);
    replace_operators(&world);
    assert_eq!(defect(&world, 0, &by_operators), Some(Pending));
}

#[test]
fn approval_covers_only_what_approvers_have_read() {
    let world = guarded();
    let ask = world.ask();
    let other = describe(&world, &world.ask());
    let lies: [&dyn Fn(&mut Use); 8] = [
        &|asked| asked.items.clone_from(&other.items),
        &|asked| asked.items.extend(other.items.clone()),
        &|asked| asked.name = Some("someone-else".parse().unwrap()),
        &|asked| asked.version = KeyVersion::new(2).unwrap(),
        &|asked| asked.operation = Operation::Wrap,
        &|asked| asked.context = EncryptionContext::from_pairs([("row", "1")]).unwrap(),
        &|asked| {
            asked.committee = Committee::new(asked.committee.members()[..2].to_vec(), 2).unwrap()
        },
        &|asked| asked.approvers.truncate(2),
    ];
    for (at, lie) in lies.iter().enumerate() {
        let mut asked = describe(&world, &ask);
        lie(&mut asked);
        let (_, ask) = approved(&world, &ask, asked, &[101, 102]);
        assert_eq!(defect(&world, 0, &ask), Some(Different), "lie {at}");
    }
}

#[test]
fn approval_is_spent_durably_on_one_result() {
    let mut world = guarded();
    let ask = world.ask();
    let asked = approve(&world, describe(&world, &ask), &[101, 102]);
    let ask = claiming(&ask, &asked, &[101, 102]);
    let first = binding(&asked, &ask);
    // Two promises are a quorum of the key, and a quorum of operators is none at all.
    let promises: Vec<_> = (0..2).map(|i| offer(&world, i, &first, &[]).unwrap()).collect();
    offer(&world, 0, &first, &[&promises[..], &promises[..1]].concat()).unwrap();
    post(&world.nodes[0].core, &first, &[50, 101, 102]).unwrap();
    assert_eq!(defect(&world, 0, &ask), Some(Unbound));
    bind(&world, &asked, &ask);
    world.start_again(0, LIMITS);
    let mut elsewhere = ask.again(1);
    elsewhere.head.reply_key = [9; 32];
    let second = binding(&asked, &elsewhere);
    assert_eq!(offer(&world, 0, &second, &[]).unwrap_err().kind, FaultKind::Quarantined);
    world.acquaint(0);
    assert!(offer(&world, 0, &second, &[]).unwrap_err().message.contains("spent"));
    assert_eq!(defect(&world, 0, &elsewhere), Some(Spent));
    let mut proved = ask.again(2);
    proved.head.prove = true;
    for retry in [&ask, &ask, &proved] {
        assert_eq!(defect(&world, 0, retry), None);
    }
    world.clock.pass(LIFE + 1);
    proved.head.issued_at = Millis(START + LIFE);
    assert_eq!(defect(&world, 0, &proved.again(3)), Some(Expired));
}

#[test]
fn approval_signs_once_whatever_the_nonces() {
    let world = World::with_key();
    let born = world.give_birth(&world.create_to(Purpose::Sign, 2, "release", 1, Hash::default()));
    order(&world, rule("release", 2, &[101, 102, 51]));
    let epoch = born.certificate.public.epoch;
    let request = |operation, item: Vec<u8>| {
        let mut ask = world.ask_for(vec![item]);
        (ask.head.key, ask.head.operation) = ("release".parse().unwrap(), operation);
        ask
    };
    let to_sign = |message: &[u8]| {
        let draw = |i: usize| {
            let ask = request(Operation::SignCommit, NonceOrder { epoch, count: 1 }.to_bytes());
            let (_, answer) = world.open(i, &world.bring(i, &ask).unwrap());
            SignerCommitments::from_words(world.nodes[i].core.local.index(), &answer.partials)
                .unwrap()[0]
        };
        let item = SignItem { epoch, signers: vec![draw(0), draw(1)], message: message.to_vec() };
        request(Operation::Sign, item.to_bytes())
    };
    assert_eq!(defect(&world, 0, &to_sign(b"v1")), Some(Unasked));
    // Nonces need no approval, but the log takes no false claim with them.
    let mut commit = request(Operation::SignCommit, NonceOrder { epoch, count: 1 }.to_bytes());
    commit.claims = Claims::from_pairs([(CLAIM_APPROVERS, name(101))]).unwrap();
    assert_eq!(defect(&world, 0, &commit), Some(Unasked));
    let (asked, ask) =
        approved(&world, &to_sign(b"v1"), describe(&world, &to_sign(b"v1")), &[101, 51]);
    assert_eq!(defect(&world, 0, &claiming(&to_sign(b"v2"), &asked, &[101, 51])), Some(Different));
    assert_eq!(defect(&world, 0, &claiming(&to_sign(b"v1"), &asked, &[101, 51])), Some(Spent));
    assert_eq!(defect(&world, 0, &ask.again(1)), Some(Spent));
    assert_eq!(defect(&world, 0, &ask), None);
    assert_eq!(defect(&world, 0, &world.ask()), None, "the other key has no rule");
}

#[test]
fn one_approver_rejects_a_use_for_good() {
    let world = guarded();
    let (core, ask) = (&world.nodes[0].core, world.ask());
    let (asked, ask) = approved(&world, &ask, describe(&world, &ask), &[101, 102]);
    assert!(post(core, &rejection(&asked, 103), &[103]).is_err(), "no approver");
    assert!(post(core, &rejection(&asked, 51), &[103]).is_err(), "in another's name");
    let brief = Posting { expires_at: Millis(START + 1), ..rejection(&asked, 51) };
    assert!(post(core, &brief, &[51]).is_err());
    assert_eq!(defect(&world, 0, &ask), None);
    post(core, &rejection(&asked, 51), &[51]).unwrap();
    assert_eq!(defect(&world, 0, &ask), Some(Rejected));
    let unbound = approve(&world, describe(&world, &ask), &[101, 102]);
    post(core, &rejection(&unbound, 102), &[102]).unwrap();
    let fault = offer(&world, 0, &binding(&unbound, &ask), &[]).unwrap_err();
    assert!(fault.message.contains("rejected"), "{fault}");
}

#[test]
fn stricter_rule_acts_and_weaker_rule_waits() {
    let world = World::with_key();
    let wait = cooling::Rule { key: Some(KEY.parse().unwrap()), wait: 2 * HOUR };
    everywhere(&world, &draft(&world, Notice::Rule(wait), HOUR), &[101, 102]);
    let strict = draft(&world, Notice::ApprovalRule(rule(KEY, 2, &[101, 102, 51])), 24 * HOUR);
    everywhere(&world, &strict, &[101]);
    assert_eq!(defect(&world, 0, &world.ask()), None, "one operator sets no rule");
    everywhere(&world, &strict, &[102]);
    let ending = Rule { replaces: vec![strict.hash()], ..rule(KEY, 0, &[]) };
    let grantee = Some(Grantee::Client { client: public(51), name: "other".parse().unwrap() });
    order(&world, Rule { grantee, ..ending.clone() });
    assert_eq!(defect(&world, 0, &world.ask()), Some(Unasked));
    world.clock.pass(2 * HOUR);
    assert_eq!(defect(&world, 0, &world.ask()), Some(Unasked), "it is about another grantee");
    order(&world, ending);
    assert_eq!(defect(&world, 0, &world.ask()), Some(Unasked));
    world.clock.pass(2 * HOUR - 1);
    assert_eq!(defect(&world, 0, &world.ask()), Some(Unasked));
    world.clock.pass(1);
    assert_eq!(defect(&world, 0, &world.ask()), None);
    everywhere(&world, &strict, &[101, 102]);
    assert_eq!(defect(&world, 0, &world.ask()), None, "a replay changes nothing");
}

#[test]
fn others_need_no_approval_and_claim_none() {
    let world = World::with_key();
    let ask = world.ask();
    let unposted = draft(&world, Notice::Use(describe(&world, &ask)), LIFE);
    assert_eq!(defect(&world, 0, &claiming(&ask, &unposted, &[101])), Some(Expired));
    order(&world, rule("other", 1, &[101]));
    for (claim, value, expected) in
        [(CLAIM_USE, unposted.hash().to_string(), Expired), (CLAIM_APPROVERS, name(101), Unasked)]
    {
        let half = Ask { claims: Claims::from_pairs([(claim, value)]).unwrap(), ..world.ask() };
        assert_eq!(defect(&world, 0, &half), Some(expected), "{claim}");
    }
    let grantee = Some(Grantee::Client { client: public(51), name: "other".parse().unwrap() });
    order(&world, Rule { grantee, ..rule(KEY, 1, &[101]) });
    assert_eq!(defect(&world, 0, &ask), None);
    assert_eq!(defect(&world, 0, &claiming(&ask, &unposted, &[101])), Some(Expired));
}

#[test]
fn only_its_parties_post_and_see_a_use() {
    let world = guarded();
    let (core, asked) = (&world.nodes[0].core, describe(&world, &world.ask()));
    let refused = |asked: Use, signer| {
        post(core, &draft(&world, Notice::Use(asked), LIFE), &[signer]).is_err()
    };
    assert!(refused(asked.clone(), 101), "its requester has not signed");
    assert!(refused(
        Use { requester: public(51), approvers: vec![public(101)], ..asked.clone() },
        51
    ));
    assert!(refused(Use { approvers: vec![public(103)], ..asked.clone() }, 50));
    approve(&world, Use { approvers: vec![public(101)], ..asked }, &[]);
    let seen = |client, section| {
        let viewer = Some(Viewer { key: public(client), statements: Vec::new() });
        let query = Query { nonce: [1; 32], section, only: None, viewer };
        listing(&world, 0, &Call::List(query)).unwrap().body.entries.len()
    };
    assert_eq!([seen(50, Section::Uses), seen(50, Section::Approvers)], [1, 1]);
    assert_eq!([seen(51, Section::Uses), seen(51, Section::Approvers)], [0, 0]);
}

#[test]
fn new_member_needs_its_dealers_rule() {
    let world = World::with_key();
    let posting = draft(&world, Notice::ApprovalRule(rule(KEY, 1, &[101])), HOUR);
    post(&world.nodes[0].core, &posting, &[101, 102]).unwrap();
    let about = authority::About::Policy(KEY.parse().unwrap());
    let query = authority::Query { nonce: [1; 32], about }.to_bytes();
    let answers = answers::answer(&world.nodes[0].core.authority, &query).unwrap().answers;
    let (receiver, request) = (&world.nodes[2].core, VouchRequest { query, answers });
    let fault = admission::vouch(&receiver.authority, &request).unwrap_err();
    assert!(fault.message.contains(&posting.hash().short()), "{fault}");
    post(receiver, &posting, &[101, 102]).unwrap();
    admission::vouch(&receiver.authority, &request).unwrap();
}
