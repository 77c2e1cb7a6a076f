//! The layer of hybrid keys, for every committee.

use quorate_crypto::{
    EncodedPoint, IdentityKey, SecretScalar, ShareIndex, Threshold, kem,
    layer::LayerSecret,
    seats::Layout,
    subsets::{
        SeatSecret, SetKeys, Sharing, Values, agreement,
        dealing::{Announcement, Contributions},
        deposit,
    },
    tdh2::{
        self, Binding,
        hybrid::{self, SeatCombiner},
    },
    wrap::Scope,
};
use rand::{SeedableRng, rngs::StdRng};

fn layouts() -> impl Iterator<Item = Layout> {
    (3..=7).flat_map(|n| (2..n).map(move |t| Layout::new(t, n).unwrap()))
}

fn rng() -> StdRng {
    StdRng::seed_from_u64(32)
}

/// Every dealer has the same broken generator.
fn create(layout: Layout, decrypts: bool) -> (Sharing, Vec<SeatSecret>) {
    let draw = |seat| {
        let identity = IdentityKey::from_seed(&[seat as u8; 32]);
        Contributions::draw(layout, seat, b"attempt", &identity, &mut rng())
    };
    let dealers: Vec<_> = (0..layout.seats()).map(draw).collect();
    let announce = |(seat, dealer): (usize, &Contributions)| {
        Announcement::from_bytes(layout, seat, decrypts, &dealer.announce(decrypts).to_bytes())
            .unwrap()
    };
    let announced: Vec<_> = dealers.iter().enumerate().map(announce).collect();
    let sharing = Sharing::from_announcements(layout, &announced).unwrap();
    let receive = |seat| {
        let contents: Vec<_> =
            dealers.iter().map(|dealer| dealer.content(seat)).enumerate().collect();
        assert!(contents.iter().all(|(from, content)| announced[*from].is_kept_by(seat, content)));
        SeatSecret::from_contributions(&sharing, seat, &contents).unwrap()
    };
    let seats = (0..layout.seats()).map(receive).collect();
    (sharing, seats)
}

#[test]
fn agreement_reveals_every_lie_of_up_to_w_minus_t_nodes() {
    for layout in layouts() {
        let (scope, (_, seats)) = (Scope::new(&[1; 32], b"key", 1, b""), create(layout, false));
        let honest: Vec<Vec<_>> = seats
            .iter()
            .map(|seat| scope.values(&SetKeys::new(seat), &[2; 16]).collect())
            .collect();
        let join = |answers: &[Vec<[u8; 32]>]| {
            let answers: Vec<_> = answers.iter().map(Vec::as_slice).enumerate().collect();
            Values::join(layout, &answers)
        };
        let (t, w) = (layout.threshold(), agreement(layout));
        assert!(t < w && w <= layout.seats());
        assert!(join(&honest[..t - 1]).is_none());
        let values = join(&honest[..t]).unwrap();
        assert!(honest.iter().enumerate().all(|(seat, own)| values.agree_with(seat, own)));
        // The liars tell the same lie about one set.
        for set in layout.sets().filter(|set| set.lowest() < Some(w - t)) {
            let mut answers = honest[..w].to_vec();
            for liar in set.iter().filter(|seat| *seat < w - t) {
                answers[liar][layout.sets_of(liar).position(|own| own == set).unwrap()][31] ^= 1;
            }
            assert!(join(&answers).is_none(), "{layout:?} {set:?}");
        }
    }
}

#[test]
fn any_t_seats_restore_another_from_its_copies() {
    for layout in layouts() {
        let (sharing, seats) = create(layout, true);
        assert_eq!(Sharing::from_bytes(layout, true, &sharing.to_bytes()).unwrap(), sharing);
        assert!(Sharing::from_bytes(layout, false, &sharing.to_bytes()).is_none());
        let copies: Vec<_> =
            (1..).zip(&seats[1..]).map(|(at, s)| (at, s.copies(layout, 0))).collect();
        let t = layout.threshold();
        assert!(SeatSecret::from_copies(&sharing, 0, &copies[..t - 1]).is_err());
        let restored = SeatSecret::from_copies(&sharing, 0, &copies[..t]).unwrap();
        assert_eq!(*restored.seat_key().public(), sharing.seat_keys()[0]);
        let stored = LayerSecret::from_stored(&restored.to_stored()).unwrap();
        assert!(stored.hybrid().unwrap().is_of(&sharing, 0) && !seats[1].is_of(&sharing, 0));
        assert!(sharing.seat_keys().windows(2).all(|pair| pair[0] != pair[1]));
    }
}

#[test]
fn a_slot_yields_its_share_only_in_its_own_ciphertext_and_context() {
    let (sharing, seats) = create(Layout::new(2, 3).unwrap(), true);
    let rng = &mut rng();
    let y = EncodedPoint::new(SecretScalar::random(rng).public()).unwrap();
    let binding = Binding::new(&[1; 32], b"key", 1, &y);
    let mut seal = |label: &[u8]| {
        let (ciphertext, slots, _) = hybrid::encapsulate(&binding, &sharing, label, b"head", rng);
        let verified =
            tdh2::verify(&binding, label, &hybrid::bound_header(b"head", &slots), &ciphertext);
        assert!(tdh2::verify(&binding, label, b"head", &ciphertext).is_err());
        (ciphertext, verified.unwrap(), slots)
    };
    let ((ciphertext, verified, slots), (_, own, _)) = (seal(b"hr"), seal(b"hr"));
    let slots = slots.as_chunks().0;
    let share = |label: &[u8], verified, seat: usize| {
        hybrid::share(&binding, label, verified, (seat, &slots[seat]), &seats[seat].seat_key())
    };
    let shares = [0, 1, 2].map(|seat| share(b"hr", &verified, seat));
    let key = SeatCombiner::new(&[0, 2]).unwrap().key(&[shares[0], shares[2]]).unwrap();
    let expected =
        |slot| hybrid::expected_share(&binding, b"hr", (&ciphertext, &key), &sharing, (1, slot));
    assert_eq!(*expected(&slots[1]).unwrap(), shares[1]);
    // A slot that the sender has filled wrongly accuses no node.
    assert!(expected(&slots[0]).is_none());
    let (sealed, no_seat) = ((&ciphertext, &key), (3, &slots[0]));
    assert!(hybrid::expected_share(&binding, b"hr", sealed, &sharing, no_seat).is_none());
    // A thief gets a valid proof for the slots only with a point `U` of its own.
    assert_ne!(share(b"hr", &own, 1), shares[1]);
    assert_ne!(share(b"crm", &verified, 1), shares[1]);
}

#[test]
fn k_custodians_join_a_set_and_fewer_do_not() {
    let (sharing, seats) = create(Layout::new(3, 5).unwrap(), false);
    let (set, secret) = seats[0].iter().next().unwrap();
    let custodians = [1, 2, 3, 4].map(|index| ShareIndex::new(index).unwrap());
    let parts = deposit::split(secret, Threshold::new(3, 4).unwrap(), &custodians, b"generation");
    let parts: Vec<_> = custodians.into_iter().zip(parts).collect();
    assert!(sharing.commits_to(set, &deposit::join(&parts[1..]).unwrap()));
    assert!(!sharing.commits_to(set, &deposit::join(&parts[..2]).unwrap()));
}

#[test]
fn a_repeating_generator_repeats_no_capsule() {
    let (node, client) = (IdentityKey::from_seed(&[1; 32]), IdentityKey::from_seed(&[2; 32]));
    let key = |owner| kem::SecretKey::from_seed(&kem::draw_seed(owner, b"", &mut rng()));
    let (own, other) = (key(&client), key(&node));
    let sealed = [b"a", b"b"].map(|content| own.public().seal(b"to", content, &mut rng()));
    assert_ne!(sealed[0][..kem::CAPSULE_LEN], sealed[1][..kem::CAPSULE_LEN]);
    assert_eq!(*own.open(b"to", &sealed[1]).unwrap(), b"b");
    assert!(own.open(b"other", &sealed[1]).is_none() && other.open(b"to", &sealed[1]).is_none());
    let capsule =
        |node, at: &[u8]| *kem::SealingSession::new(own.public(), node, at, &mut rng()).capsule();
    assert!(
        capsule(&node, b"1") != capsule(&node, b"2")
            && capsule(&node, b"1") != capsule(&client, b"1")
    );
}

#[test]
fn wrong_or_missing_contributions_make_no_seat() {
    let layout = Layout::new(2, 3).unwrap();
    let (sharing, _) = create(layout, true);
    let draw = |seat: usize| {
        let identity = IdentityKey::from_seed(&[seat as u8; 32]);
        Contributions::draw(layout, seat, b"attempt", &identity, &mut rng())
    };
    let dealers = [0, 1, 2].map(draw);
    let announced = dealers.each_ref().map(|dealer| dealer.announce(true));
    assert!(Sharing::from_announcements(layout, &announced[1..]).is_none());
    let bytes = announced[1].to_bytes();
    assert!(Announcement::from_bytes(layout, 1, false, &bytes).is_none());
    let unreduced = [&bytes[..64], &[0xff; kem::KEY_LEN]].concat();
    assert!(Announcement::from_bytes(layout, 1, true, &unreduced).is_none());

    let mut contents: Vec<_> = dealers.iter().map(|dealer| dealer.content(0)).enumerate().collect();
    assert!(SeatSecret::from_contributions(&sharing, 0, &contents).is_ok());
    assert!(SeatSecret::from_contributions(&sharing, 0, &contents[..2]).is_err());
    assert!(!announced[1].is_kept_by(0, &contents[1].1[..32]));
    // The first slot is that of the set of seats 0 and 1.
    contents[1].1[0] ^= 1;
    assert!(!announced[1].is_kept_by(0, &contents[1].1));
    assert!(SeatSecret::from_contributions(&sharing, 0, &contents).is_err());
}

#[test]
fn changed_secrets_fit_no_commitment() {
    let layout = Layout::new(2, 4).unwrap();
    let (sharing, seats) = create(layout, false);
    let sets: Vec<_> = seats[0].iter().collect();
    let (set, secret) = sets[0];
    assert!(sharing.commits_to(set, secret) && !sharing.commits_to(sets[1].0, secret));
    assert!(!sharing.commits_to(set, &[secret, &[0]].concat()));

    // A wrong copy comes first, and the right one is taken.
    let mut copies: Vec<_> = (1..4).map(|seat| (seat, seats[seat].copies(layout, 0))).collect();
    copies[0].1[0] ^= 1;
    assert!(SeatSecret::from_copies(&sharing, 0, &copies).unwrap().is_of(&sharing, 0));
    copies[1].1[0] ^= 1;
    assert_eq!(SeatSecret::from_copies(&sharing, 0, &copies).unwrap_err(), set);

    let mut stored = seats[0].to_stored();
    assert!(SeatSecret::from_stored(&stored[..stored.len() - 1]).is_none());
    stored[4] ^= 1;
    assert!(!SeatSecret::from_stored(&stored).unwrap().is_of(&sharing, 0));
    stored[3] = 4;
    assert!(SeatSecret::from_stored(&stored).is_none());
}

#[test]
fn short_or_malformed_answers_of_seats_are_refused() {
    let layout = Layout::new(2, 3).unwrap();
    let (scope, (sharing, seats)) = (Scope::new(&[1; 32], b"key", 1, b""), create(layout, true));
    let own = |seat: usize| scope.values(&SetKeys::new(&seats[seat]), &[2; 16]).collect::<Vec<_>>();
    let values = Values::join(layout, &[(0, &own(0)[..]), (1, &own(1)[..])]).unwrap();
    assert!(values.agree_with(2, &own(2)) && !values.agree_with(2, &own(2)[..1]));

    assert!(SeatCombiner::new(&[1, 1]).is_none());
    assert!(SeatCombiner::new(&[0, 1]).unwrap().key(&[[1; 32], [0xff; 32]]).is_none());
    // The proof of a ciphertext covers every byte of its slots.
    let y = EncodedPoint::new(SecretScalar::random(&mut rng()).public()).unwrap();
    let binding = Binding::new(&[1; 32], b"key", 1, &y);
    let (ciphertext, mut slots, _) = hybrid::encapsulate(&binding, &sharing, b"", b"", &mut rng());
    *slots.last_mut().unwrap() ^= 1;
    assert!(tdh2::verify(&binding, b"", &hybrid::bound_header(b"", &slots), &ciphertext).is_err());
}
