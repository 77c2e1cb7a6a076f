//! Streams: any size, verified chunks only, an error unless the end was seen.

use crate::cluster::{context, sealed};
use quorate_client::{CiphertextError, Client, Error, Key};
use std::{
    io::{Cursor, Read, Write},
    sync::{Arc, Mutex},
};

const CHUNK: usize = 64 * 1024;
const SEALED: usize = CHUNK + 16;

/// Sizes around every edge: chunk, block (16 chunks), all blocks under way (96).
const SIZES: [usize; 12] = [
    0,
    1,
    CHUNK - 1,
    CHUNK,
    CHUNK + 1,
    2 * CHUNK,
    16 * CHUNK - 1,
    16 * CHUNK,
    16 * CHUNK + 1,
    32 * CHUNK,
    97 * CHUNK,
    97 * CHUNK + 5,
];

fn bytes(size: usize) -> Vec<u8> {
    (0..size).map(|i| (i * 7 + i / 251) as u8).collect()
}

/// A writer that can be looked at after an error.
#[derive(Clone, Default)]
struct Shared(Arc<Mutex<Vec<u8>>>);

impl Write for Shared {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(bytes);
        Ok(bytes.len())
    }
    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// A reader that gives a few bytes at a time, and is interrupted now and then.
struct Dribble(Cursor<Vec<u8>>, usize);

impl Read for Dribble {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        self.1 += 1;
        if self.1.is_multiple_of(5) {
            return Err(std::io::ErrorKind::Interrupted.into());
        }
        let n = buffer.len().min(1 + self.1 * 37 % 5000);
        self.0.read(&mut buffer[..n])
    }
}

async fn setup() -> (Client, Key) {
    let (_fake, client, _) = sealed(b"").await;
    let key = client.key("demo").await.unwrap();
    (client, key)
}

fn seal(key: &Key, plaintext: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let count = key.encrypt_stream(plaintext, &mut out, &context()).unwrap();
    assert_eq!(count, plaintext.len() as u64);
    out
}

/// Decrypts a stream, and returns the output with the result.
async fn open(client: &Client, ciphertext: Vec<u8>) -> (Vec<u8>, Result<u64, Error>) {
    let written = Shared::default();
    let reader = Dribble(Cursor::new(ciphertext), 0);
    let result = client.decrypt_stream(reader, written.clone(), &context()).await;
    let bytes = written.0.lock().unwrap().clone();
    (bytes, result.map(|s| s.bytes))
}

#[tokio::test]
async fn every_size_comes_back() {
    let (client, key) = setup().await;
    for size in SIZES {
        let plaintext = bytes(size);
        let ciphertext = seal(&key, &plaintext);
        let (written, result) = open(&client, ciphertext.clone()).await;
        assert!(result.is_ok(), "{size}: {result:?}");
        assert!(written == plaintext, "{size} bytes differ");
        // Streams and messages are one format.
        assert!(client.decrypt(&ciphertext, &context()).await.unwrap()[..] == plaintext);
        let message = key.encrypt(&plaintext, &context()).unwrap();
        assert_eq!(message.len(), ciphertext.len());
        assert!(open(&client, message).await.0 == plaintext);
    }
}

/// The bytes that came out are a prefix of the plaintext, and there was an error.
async fn is_refused(client: &Client, bad: Vec<u8>, plaintext: &[u8]) -> CiphertextError {
    let (written, result) = open(client, bad).await;
    assert!(plaintext.starts_with(&written), "unverified bytes were written");
    assert!(written.len() < plaintext.len() || plaintext.is_empty(), "all of it was written");
    let error = result.unwrap_err();
    assert_eq!(error.exit_code(), 5, "{error}");
    match error {
        Error::Ciphertext(error) => error,
        other => panic!("{other}"),
    }
}

#[tokio::test]
async fn stream_cut_between_chunks_fails() {
    let (client, key) = setup().await;
    let plaintext = bytes(40 * CHUNK + 100);
    let good = seal(&key, &plaintext);
    let head = good.len() - 40 * SEALED - 116;
    for chunks in [1, 2, 15, 16, 17, 32, 40] {
        let cut = good[..head + chunks * SEALED].to_vec();
        let error = is_refused(&client, cut, &plaintext).await;
        assert_eq!(error, CiphertextError::Truncated("its last chunk is missing"), "{chunks}");
    }
    let none = is_refused(&client, good[..head].to_vec(), &plaintext).await;
    assert!(matches!(none, CiphertextError::Truncated(_)), "{none}");
}

#[tokio::test]
async fn stream_cut_within_a_chunk_fails() {
    let (client, key) = setup().await;
    let plaintext = bytes(20 * CHUNK + 100);
    let good = seal(&key, &plaintext);
    let head = good.len() - 20 * SEALED - 116;
    for cut in [good.len() - 1, good.len() - 100, head + SEALED + 1, head + 16 * SEALED + 16] {
        let error = is_refused(&client, good[..cut].to_vec(), &plaintext).await;
        let told = matches!(error, CiphertextError::LastChunk(_) | CiphertextError::Truncated(_));
        assert!(told, "{cut}: {error}");
    }
}

#[tokio::test]
async fn an_extended_stream_ends_in_an_error() {
    let (client, key) = setup().await;
    let plaintext = bytes(3 * CHUNK + 100);
    let good = seal(&key, &plaintext);
    let error = is_refused(&client, [&good[..], b"\n"].concat(), &plaintext).await;
    assert_eq!(error, CiphertextError::Extended(1));
    let again = [&good[..], &good[good.len() - 116..]].concat();
    is_refused(&client, again, &plaintext).await;
    // After a full last chunk.
    let full = bytes(2 * CHUNK);
    let error = is_refused(&client, [seal(&key, &full), vec![0; 3]].concat(), &full).await;
    assert_eq!(error, CiphertextError::Chunk(1));
}

#[tokio::test]
async fn error_names_the_changed_chunk() {
    let (client, key) = setup().await;
    let plaintext = bytes(18 * CHUNK + 100);
    let good = seal(&key, &plaintext);
    let head = good.len() - 18 * SEALED - 116;
    for (at, chunk) in [
        (head, 0),
        (head + SEALED - 1, 0),
        (head + SEALED, 1),
        (head + 15 * SEALED + 5, 15),
        (head + 16 * SEALED, 16),
        (head + 18 * SEALED - 1, 17),
    ] {
        let mut bad = good.clone();
        bad[at] ^= 0x80;
        assert_eq!(is_refused(&client, bad, &plaintext).await, CiphertextError::Chunk(chunk));
    }
    let mut bad = good.clone();
    bad[head + 18 * SEALED] ^= 0x80;
    assert_eq!(is_refused(&client, bad, &plaintext).await, CiphertextError::LastChunk(18));
}

#[tokio::test]
async fn reordered_repeated_and_dropped_chunks_fail() {
    let (client, key) = setup().await;
    let plaintext = bytes(4 * CHUNK + 100);
    let good = seal(&key, &plaintext);
    let head = good.len() - 4 * SEALED - 116;
    let chunk = |i: usize| &good[head + i * SEALED..(head + (i + 1) * SEALED).min(good.len())];
    for order in [&[1, 0, 2, 3, 4][..], &[0, 0, 1, 2, 3, 4], &[0, 2, 3, 4], &[0, 1, 2, 4], &[4]] {
        let mut bad = good[..head].to_vec();
        order.iter().for_each(|i| bad.extend_from_slice(chunk(*i)));
        is_refused(&client, bad, &plaintext).await;
    }
}

#[tokio::test]
async fn a_writer_that_fails_is_told() {
    #[derive(Debug)]
    struct Full(usize);
    impl Write for Full {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            let n = bytes.len().min(self.0);
            self.0 -= n;
            if n == 0 { Err(std::io::ErrorKind::StorageFull.into()) } else { Ok(n) }
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let (client, key) = setup().await;
    let plaintext = bytes(200 * CHUNK);
    for room in [10, CHUNK, 100 * CHUNK] {
        let error = key.encrypt_stream(&plaintext[..], Full(room), &context()).unwrap_err();
        assert!(error.to_string().starts_with("writing"), "{error}");
    }
    let reader = Cursor::new(seal(&key, &plaintext));
    let error = client.decrypt_stream(reader, Full(CHUNK), &context()).await.unwrap_err();
    assert!(error.to_string().starts_with("writing"), "{error}");
}

#[tokio::test]
async fn failing_or_panicking_reader_causes_an_error() {
    struct Fails(usize, bool);
    impl Read for Fails {
        fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
            let n = buffer.len().min(self.0);
            self.0 -= n;
            assert!(n > 0 || !self.1, "the reader panics");
            if n == 0 { Err(std::io::ErrorKind::BrokenPipe.into()) } else { Ok(n) }
        }
    }
    let (_client, key) = setup().await;
    for (room, panics) in [(0, false), (CHUNK, false), (40 * CHUNK, false), (40 * CHUNK, true)] {
        let reader = Fails(room, panics);
        let error = key.encrypt_stream(reader, std::io::sink(), &context()).unwrap_err();
        assert!(error.to_string().starts_with("reading"), "{error}");
    }
}

/// Peak memory below 64 MiB and half the raw speed of AES-256-GCM, with a file of 1 GiB.
/// Needs 3 GiB of disk and an optimised build:
/// `cargo test --release -p quorate-client --test client -- --ignored --nocapture gibibyte`
#[tokio::test]
#[ignore = "tool: 1 GiB; meaningful only in release and alone in its process"]
async fn gibibyte_streams_fast_in_constant_memory() {
    // "Raw" is the cipher's speed on cached data. The stream alone and a plain file copy are
    // measured too, because no stream of files can be faster than the copy.
    const SIZE: usize = 1 << 30;
    let (client, key) = setup().await;
    // A disk that is writing back dirty pages distorts the measurement, so use a tmpfs.
    let dir = std::env::var("QUORATE_STREAM_DIR");
    let dir = dir.unwrap_or_else(|_| env!("CARGO_TARGET_TMPDIR").into());
    let dir = tempfile::tempdir_in(dir).unwrap();
    let [plain, sealed, opened] = ["plain", "sealed", "opened"].map(|n| dir.path().join(n));
    let block = bytes(1 << 20);
    let mut file = std::fs::File::create(&plain).unwrap();
    (0..SIZE >> 20).for_each(|_| file.write_all(&block).unwrap());
    let open = |p: &std::path::Path| std::fs::File::open(p).unwrap();
    let create = |p: &std::path::Path| std::fs::File::create(p).unwrap();

    let raw = raw_speed(SIZE);
    let begun = std::time::Instant::now();
    let zeros = std::io::Read::take(std::io::repeat(0), SIZE as u64);
    key.encrypt_stream(zeros, std::io::sink(), &context()).unwrap();
    let memory = SIZE as f64 / begun.elapsed().as_secs_f64();
    let begun = std::time::Instant::now();
    copy(open(&plain), create(&opened));
    let copied = SIZE as f64 / begun.elapsed().as_secs_f64();
    let begun = std::time::Instant::now();
    key.encrypt_stream(open(&plain), create(&sealed), &context()).unwrap();
    let encrypt = SIZE as f64 / begun.elapsed().as_secs_f64();
    let begun = std::time::Instant::now();
    let (from, to) = (open(&sealed), create(&opened));
    client.decrypt_stream(from, to, &context()).await.unwrap();
    let decrypt = SIZE as f64 / begun.elapsed().as_secs_f64();

    let peak = peak_memory();
    println!(
        "raw {:.2} GB/s, in memory {:.2} GB/s, a copy {:.2} GB/s, encrypt {:.2} GB/s, \
         decrypt {:.2} GB/s, peak {} MiB",
        raw / 1e9,
        memory / 1e9,
        copied / 1e9,
        encrypt / 1e9,
        decrypt / 1e9,
        peak >> 20
    );
    assert!(same(open(&plain), open(&opened)));
    assert!(peak < 64 << 20, "peak memory {peak}");
    assert!(memory > raw / 2.0);
    assert!(encrypt > copied / 2.0 && decrypt > copied / 2.0);
    assert!(encrypt > raw / 2.0 && decrypt > raw / 2.0);
}

/// Through one buffer, by hand: `std::io::copy` may leave it to the kernel.
fn copy(mut from: impl Read, mut to: impl Write) {
    let mut buffer = vec![0; 1 << 20];
    loop {
        match from.read(&mut buffer).unwrap() {
            0 => return,
            n => to.write_all(&buffer[..n]).unwrap(),
        }
    }
}

/// Bytes per second of sealing one chunk over and over.
fn raw_speed(size: usize) -> f64 {
    use quorate_crypto::{SecretBytes, stream::Sealer};
    let mut sealer = Sealer::new(&SecretBytes::<32>::random(&mut rand::rng()));
    let mut chunk = Vec::with_capacity(SEALED);
    let begun = std::time::Instant::now();
    for _ in 0..size / CHUNK {
        chunk.resize(CHUNK, 0);
        sealer.seal_chunk(&mut chunk, false).unwrap();
    }
    size as f64 / begun.elapsed().as_secs_f64()
}

fn peak_memory() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|l| l.strip_prefix("VmHWM:"));
    let kib = line.and_then(|l| l.trim().trim_end_matches(" kB").parse().ok());
    kib.unwrap_or(0_usize) << 10
}

fn same(mut a: impl Read, mut b: impl Read) -> bool {
    let (mut x, mut y) = (vec![0; 1 << 20], vec![0; 1 << 20]);
    loop {
        let n = a.read(&mut x).unwrap();
        if n == 0 {
            return b.read(&mut y).unwrap() == 0;
        }
        if b.read_exact(&mut y[..n]).is_err() || x[..n] != y[..n] {
            return false;
        }
    }
}
