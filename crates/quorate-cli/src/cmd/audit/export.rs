//! `quorate audit export`: writes uses for other systems, and continues where it stopped.

use super::{
    cursor::CursorFile,
    event::Event,
    filter, query,
    sink::{MAX_EVENTS, Sink},
};
use crate::{
    args::{AuditExport, Global},
    destination::protect_input,
    failure::{Failure, code},
};
use quorate_client::audit::UseCursor;

/// Writes the uses that match, up to the present end of the logs.
///
/// # Errors
/// Fails if the output cannot be written, and after the output if a log could not be read.
pub async fn export(global: &Global, args: &AuditExport) -> Result<(), Failure> {
    let (client, mut filter) = filter::open(global, &args.filter, args.until).await?;
    let mut file = args
        .cursor
        .as_ref()
        .map(|path| CursorFile::open(path, &client, &args.filter))
        .transpose()?;
    // Three cases: no `--cursor`, a cursor that is new, and one with a stored position.
    let mut uses = match file.as_ref().map(|file| &file.stored) {
        None => client.uses(&filter).await?,
        Some(None) => client.follow_uses(&filter, &UseCursor::default()).await?,
        Some(Some(cursor)) => {
            // An age such as `24h` moves with each run, and would skip the uses of a long pause.
            filter.since = None;
            client.follow_uses(&filter, cursor).await?
        }
    };
    let mut sink = Sink::stream(args.out.as_deref())?;
    // Only now does the output exist for certain.
    if let Some(cursor) = &args.cursor {
        protect_input(Some(cursor), args.out.as_deref())?;
    }
    loop {
        let batch = uses.next_batch().await?;
        let selected = batch.iter().flatten().filter(|used| filter::keeps(&args.filter, used));
        let cluster = client.cluster();
        for chunk in selected.collect::<Vec<_>>().chunks(MAX_EVENTS) {
            let events: Vec<_> = chunk.iter().map(|used| Event::from_use(used, &cluster)).collect();
            sink.deliver(args.format, &events).await?;
        }
        // A crash between these two steps repeats the batch, and loses nothing.
        sink.flush()?;
        if let Some(file) = &mut file {
            file.store(uses.cursor())?;
        }
        // Checked last, so that the cursor is stored even if there was no use.
        if batch.is_none() {
            break;
        }
    }
    let unread = uses.unread();
    query::warn(&unread)?;
    if unread.is_empty() {
        return Ok(());
    }
    Err(Failure::with_code(code::ATTENTION, "the export lacks the entries of unread logs"))
}
