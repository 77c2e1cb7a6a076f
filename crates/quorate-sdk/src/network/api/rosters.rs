//! The transfer of roster chains in pages, since a chain can be longer than a message.

use super::reading::Reading;
use quorate_rpc::{
    Channel, Fault, FaultKind,
    v1::{self, keys_client::KeysClient},
};
use quorate_types::{Format, SignedRoster, roster::MAX_CHAIN};

/// The bytes of rosters in one message. Servers accept a little more.
const PAGE: usize = 1024 * 1024 - 64 * 1024;
/// The least size of any page but the last, since no roster fills half a page.
const MIN_FULL_PAGE: usize = PAGE / 2;
/// The limit for a chain's bytes: above any real chain, and small enough for `roster.json`.
const MAX_BYTES: usize = 32 * 1024 * 1024;

/// Fetches the chain that a coordinator knows, oldest roster first.
pub(super) async fn fetch(
    mut keys: KeysClient<Channel>,
    reading: &Reading,
) -> Result<Vec<Vec<u8>>, Fault> {
    let mut chain: Vec<Vec<u8>> = Vec::new();
    loop {
        let after = Some(u32::try_from(chain.len()).unwrap_or(u32::MAX));
        let version = Some(v1::ProtocolVersion::spoken());
        let request = reading.request(v1::GetRosterRequest { version, after })?;
        let answer = keys.get_roster(request).await?.into_inner();
        quorate_rpc::version(answer.version.as_ref())?;
        let page = answer.rosters;
        // A coordinator of release 0.1.0 ignores `after`, and sends the whole chain again.
        if !chain.is_empty() && page.first() == chain.first() {
            return Ok(chain);
        }
        // The response has no flag for the last page, so a short page marks the end.
        let ends = page.iter().map(Vec::len).sum::<usize>() < MIN_FULL_PAGE;
        add(&mut chain, page)?;
        if ends || chain.len() >= MAX_CHAIN {
            return Ok(chain);
        }
    }
}

/// Appends a page to a chain. Fails if the chain becomes implausibly large.
pub(super) fn add(chain: &mut Vec<Vec<u8>>, page: Vec<Vec<u8>>) -> Result<(), Fault> {
    chain.extend(page);
    if chain.iter().map(Vec::len).sum::<usize>() > MAX_BYTES {
        let message = format!("sends a roster chain of more than {MAX_BYTES} bytes");
        return Err(Fault::new(FaultKind::OutOfRange, message));
    }
    Ok(())
}

/// Splits rosters into messages, oldest first.
pub(super) fn pages(rosters: &[SignedRoster]) -> Vec<v1::PutRosterRequest> {
    let mut pages: Vec<Vec<Vec<u8>>> = vec![Vec::new()];
    let mut bytes = 0;
    // Fill pages from the end, so that a roster that ends a fork arrives with its predecessors.
    for roster in rosters.iter().rev().map(Format::to_bytes) {
        // `bytes > 0` keeps an oversized roster from leaving an empty page behind.
        if bytes + roster.len() > PAGE && bytes > 0 {
            pages.push(Vec::new());
            bytes = 0;
        }
        bytes += roster.len();
        if let Some(page) = pages.last_mut() {
            page.push(roster);
        }
    }
    // Both the pages and the rosters in each were collected newest first.
    let in_sequence = |mut rosters: Vec<Vec<u8>>| {
        rosters.reverse();
        v1::PutRosterRequest { rosters }
    };
    pages.into_iter().rev().map(in_sequence).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::Signed;

    #[test]
    fn chains_without_end_are_refused() {
        let page = || vec![vec![0; MAX_BYTES / 2]];
        let mut chain = Vec::new();
        add(&mut chain, page()).unwrap();
        add(&mut chain, page()).unwrap();
        assert_eq!(add(&mut chain, vec![vec![0]]).unwrap_err().kind, FaultKind::OutOfRange);
    }

    #[test]
    fn long_chains_travel_in_pages() {
        let roster =
            |n: u32| SignedRoster(Signed::unsigned([&n.to_be_bytes()[..], &[7; 6000]].concat()));
        let chain: Vec<SignedRoster> = (0..400).map(roster).collect();
        let pages = pages(&chain);
        assert_eq!(pages.len(), 3);
        let length = |page: &v1::PutRosterRequest| page.rosters.iter().map(Vec::len).sum::<usize>();
        assert!(pages.iter().all(|page| length(page) <= PAGE));
        assert!(length(&pages[2]) > MIN_FULL_PAGE && length(&pages[0]) < length(&pages[2]));
        let sent: Vec<Vec<u8>> = pages.into_iter().flat_map(|page| page.rosters).collect();
        assert_eq!(sent, chain.iter().map(Format::to_bytes).collect::<Vec<_>>());
        assert_eq!(super::pages(&[]).len(), 1, "asks for the version that is known");
    }
}
