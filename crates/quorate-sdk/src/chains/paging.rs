//! The limit that ends a list whose cursor advances while its pages stay empty.

use crate::error::Error;

/// The number of empty pages that a party has sent for one list.
#[derive(Default)]
pub struct EmptyPages(usize);

impl EmptyPages {
    /// Counts `page` if it is empty. Blames `party` once there are too many.
    pub fn check<T>(&mut self, party: &str, page: &[T]) -> Result<(), Error> {
        self.0 += usize::from(page.is_empty());
        if self.0 > MAX_EMPTY_PAGES {
            let offence = format!("sent more than {MAX_EMPTY_PAGES} empty pages of a list");
            return Err(Error::coordinator(party, offence));
        }
        Ok(())
    }
}

/// The limit for empty pages in one list. An honest page is empty if the caller may read none of
/// its entries. At 500 entries a page, this many cover the million entries that a list may have.
const MAX_EMPTY_PAGES: usize = 2048;
