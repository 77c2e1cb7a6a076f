//! An index of the frames in a backup's files, which reads each of them again when it is needed.

use super::{BackupError, contents::is_state, inspection::twin};
use crate::backup::volumes::{DamagedFile, visit_volumes};
use quorate_recovery::{FrameId, Remains, frame_id, volume};
use quorate_types::Format;
use std::{
    cell::RefCell,
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::Path,
};

/// The place of a frame.
#[derive(Clone, Copy)]
pub(super) struct Frame {
    pub(super) id: FrameId,
    /// Whether a file of the state has it.
    pub(super) is_state: bool,
    kind: [u8; 4],
    file: usize,
    offset: u64,
    pub(super) length: usize,
}

impl Frame {
    pub(super) fn is<F: Format>(&self) -> bool {
        self.kind == F::KIND.as_bytes()
    }
}

/// The distinct intact frames below a folder.
#[derive(Default)]
pub(super) struct Frames {
    files: Vec<Box<Path>>,
    /// By ID.
    all: Vec<Frame>,
    /// Whether any file has the name of a backup's state.
    pub(super) has_state: bool,
    /// The first frame that could not be read again.
    failure: RefCell<Option<BackupError>>,
}

impl Frames {
    /// Reads all volumes, one at a time. Also returns the damaged files.
    pub(super) fn scan(dir: &Path) -> Result<(Self, Vec<DamagedFile>), BackupError> {
        let mut index = Self::default();
        let damaged = visit_volumes(dir, |path, bytes| {
            let ((frames, damage), is_state) = (volume::read(bytes), is_state(path));
            index.all.extend(frames.into_iter().map(|frame| Frame {
                id: frame_id(frame),
                is_state,
                kind: frame.first_chunk().copied().unwrap_or_default(),
                file: index.files.len(),
                offset: (frame.as_ptr().addr() - bytes.as_ptr().addr()) as u64,
                length: frame.len(),
            }));
            index.files.push(path.into());
            index.has_state |= is_state;
            damage
        });
        let damaged = damaged.map_err(BackupError::at(dir))?;
        index.has_state |= damaged.iter().any(|file| is_state(&file.path));
        index.all.sort_unstable_by_key(|frame| (frame.id, !frame.is_state));
        index.all.dedup_by_key(|frame| frame.id);
        index.all.shrink_to_fit();
        Ok((index, damaged))
    }

    pub(super) fn all(&self) -> &[Frame] {
        &self.all
    }

    /// Returns the copies of the state's files that are gone while their twins are left.
    pub(super) fn missing_twins(&self) -> impl Iterator<Item = DamagedFile> {
        let twins = self.files.iter().filter_map(|file| twin(file));
        let missing = |path| DamagedFile { path, reason: "it is missing".into() };
        twins.filter(|twin| !twin.exists()).map(missing)
    }

    pub(super) fn has(&self, id: &FrameId) -> bool {
        self.all.binary_search_by_key(id, |frame| frame.id).is_ok()
    }

    /// Reads frames into memory.
    pub(super) fn load<'a>(&self, frames: impl IntoIterator<Item = &'a Frame>) -> Remains {
        let mut remains = Remains::default();
        frames.into_iter().filter_map(|frame| self.read(frame)).for_each(|f| remains.add_frame(f));
        remains
    }

    /// Returns the value of a frame, if it is of this format and decodes.
    pub(super) fn decode<F: Format>(&self, frame: &Frame) -> Option<F> {
        F::from_bytes(&frame.is::<F>().then(|| self.read(frame))??).ok()
    }

    /// Fails if a frame that the scan has found could not be read again. No result is valid then.
    pub(super) fn finish(self) -> Result<(), BackupError> {
        self.failure.into_inner().map_or(Ok(()), Err)
    }

    fn read(&self, frame: &Frame) -> Option<Vec<u8>> {
        let path = &self.files[frame.file];
        let read = || {
            let (mut file, mut bytes) = (File::open(path)?, vec![0; frame.length]);
            file.seek(SeekFrom::Start(frame.offset))?;
            file.read_exact(&mut bytes)?;
            let changed = || io::Error::other("it has changed while it was verified; try again");
            (frame_id(&bytes) == frame.id).then_some(bytes).ok_or_else(changed)
        };
        let note = |error| {
            self.failure.borrow_mut().get_or_insert(BackupError::Io(path.to_path_buf(), error));
        };
        read().map_err(note).ok()
    }
}
