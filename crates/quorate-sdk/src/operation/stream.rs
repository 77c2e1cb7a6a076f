//! Encryption, decryption and re-encryption of streams, blocking or async.

mod pipe;

use crate::{
    ciphertext::{
        async_stream, payload,
        stream::{blocking, read_full},
    },
    client::Client,
    error::Error,
    key::Key,
    request::report::Report,
};
use quorate_crypto::tdh2::hybrid::MAX_SLOTS_LEN;
use quorate_types::{EncryptionContext, ciphertext::MAX_HEAD};
use std::io::{Read, Write};
use tokio::io::{AsyncRead, AsyncWrite};

/// The most bytes before a payload: a head, and the slots of a hybrid key.
const MAX_FRONT: usize = MAX_HEAD + MAX_SLOTS_LEN;

/// The result of encrypting or decrypting a stream.
#[derive(Debug)]
pub struct Streamed<W> {
    /// The flushed writer, which has received the whole output.
    pub writer: W,
    /// The nodes that answered, and those that lied.
    pub report: Report,
    /// Bytes of payload that were read.
    pub bytes: u64,
}

/// # Encrypt and decrypt streams
impl Client {
    /// Encrypts a blocking stream of any size in constant memory, on separate threads.
    ///
    /// ```no_run
    /// # use quorate_sdk::{Client, EncryptionContext, Key};
    /// # async fn example(client: Client, key: Key, context: EncryptionContext) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::fs::File;
    ///
    /// let (input, output) = (File::open("dump.sql")?, File::create_new("dump.sql.qrt")?);
    /// let encrypted = client.encrypt_stream(&key, input, output, &context).await?;
    /// encrypted.writer.sync_all()?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The same as for [`Client::encrypt`], and [`Error::Io`]. After an error the output is
    /// incomplete.
    pub async fn encrypt_stream<R, W>(
        &self,
        key: &Key,
        reader: R,
        mut writer: W,
        context: &EncryptionContext,
    ) -> Result<Streamed<W>, Error>
    where
        R: Read + Send + 'static,
        W: Write + Send + 'static,
    {
        let (head, sealer, report) = self.begin_stream(key, context).await?;
        blocking(move || {
            let bytes = payload::seal_stream(&head, sealer, reader, &mut writer)?;
            Ok(Streamed { writer, report, bytes })
        })
        .await
    }

    /// Decrypts a blocking stream of any size in constant memory, on separate threads.
    ///
    /// The writer receives only verified plaintext, but that is complete only if the call returns
    /// `Ok`: a truncated ciphertext fails at its end.
    ///
    /// ```no_run
    /// # use quorate_sdk::{Client, EncryptionContext};
    /// # async fn example(client: Client, context: EncryptionContext) -> Result<(), Box<dyn std::error::Error>> {
    /// use std::fs::{self, File};
    ///
    /// let (input, output) = (File::open("dump.sql.qrt")?, File::create_new("dump.sql.part")?);
    /// client.decrypt_stream(input, output, &context).await?;
    /// // Only now is the plaintext known to be complete.
    /// fs::rename("dump.sql.part", "dump.sql")?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The same as for [`Client::decrypt`], and [`Error::Io`].
    pub async fn decrypt_stream<R, W>(
        &self,
        mut reader: R,
        mut writer: W,
        context: &EncryptionContext,
    ) -> Result<Streamed<W>, Error>
    where
        R: Read + Send + 'static,
        W: Write + Send + 'static,
    {
        // Only the head is needed to ask the nodes. The rest is read once the key is known.
        let (front, reader) = blocking(move || {
            let mut front = vec![0; MAX_FRONT];
            let length = read_full(&mut reader, &mut front)
                .map_err(|error| Error::Io { what: "reading the ciphertext", error })?;
            front.truncate(length);
            Ok((front, reader))
        })
        .await?;
        let (head, payload) = self.split(&front)?;
        let (key, payload, report) = self.payload_key(head, payload, context).await?;
        // Most heads are shorter than `MAX_FRONT`, so the payload's first bytes were read too.
        let payload = payload.to_vec();
        blocking(move || {
            let reader = std::io::Cursor::new(payload).chain(reader);
            let bytes = payload::open_stream(&key, reader, &mut writer)?;
            Ok(Streamed { writer, report, bytes })
        })
        .await
    }

    /// Encrypts an async stream of any size, in 64 KiB of memory and without extra threads. Flushes
    /// the writer, but does not shut it down.
    ///
    /// ```no_run
    /// # use quorate_sdk::{Client, EncryptionContext, Key};
    /// # async fn example(client: Client, key: Key, context: EncryptionContext) -> Result<(), Box<dyn std::error::Error>> {
    /// use tokio::fs::File;
    ///
    /// let (input, output) = (File::open("dump.sql").await?, File::create_new("dump.sql.qrt").await?);
    /// let encrypted = client.encrypt_async_stream(&key, input, output, &context).await?;
    /// encrypted.writer.sync_all().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The same as for [`Client::encrypt_stream`]. The output of a failed or cancelled call is
    /// incomplete and must be discarded.
    pub async fn encrypt_async_stream<W: AsyncWrite + Unpin>(
        &self,
        key: &Key,
        reader: impl AsyncRead + Unpin,
        mut writer: W,
        context: &EncryptionContext,
    ) -> Result<Streamed<W>, Error> {
        let (head, sealer, report) = self.begin_stream(key, context).await?;
        let bytes = payload::seal_async_stream(&head, sealer, reader, &mut writer).await?;
        Ok(Streamed { writer, report, bytes })
    }

    /// Decrypts an async stream of any size, in 64 KiB chunks and without extra threads. Flushes
    /// the writer, but does not shut it down.
    ///
    /// The writer receives only verified plaintext, but that is complete only if the call returns
    /// `Ok`.
    ///
    /// ```no_run
    /// # use quorate_sdk::{Client, EncryptionContext};
    /// # async fn example(client: Client, context: EncryptionContext) -> Result<(), Box<dyn std::error::Error>> {
    /// let input = tokio::fs::File::open("dump.sql.qrt").await?;
    /// // Decrypting into a sink verifies the whole file without storing its plaintext.
    /// client.decrypt_async_stream(input, tokio::io::sink(), &context).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The same as for [`Client::decrypt_stream`].
    pub async fn decrypt_async_stream<W: AsyncWrite + Unpin>(
        &self,
        mut reader: impl AsyncRead + Unpin,
        mut writer: W,
        context: &EncryptionContext,
    ) -> Result<Streamed<W>, Error> {
        let mut front = Vec::new();
        async_stream::fill(&mut reader, &mut front, MAX_FRONT).await?;
        let (head, payload) = self.split(&front)?;
        let (key, payload, report) = self.payload_key(head, payload, context).await?;
        // The payload begins with the bytes that were read beyond the head.
        let reader = tokio::io::AsyncReadExt::chain(payload, reader);
        let bytes = payload::open_async_stream(&key, reader, &mut writer).await?;
        Ok(Streamed { writer, report, bytes })
    }

    /// Re-encrypts a blocking stream of any size in constant memory. The output is a complete
    /// ciphertext only if the call returns `Ok`.
    ///
    /// # Errors
    /// The same as for [`Client::decrypt_stream`] and [`Client::encrypt_stream`].
    pub async fn reencrypt_stream<R, W>(
        &self,
        reader: R,
        writer: W,
        context: &EncryptionContext,
        to: &Key,
        to_context: &EncryptionContext,
    ) -> Result<Streamed<W>, Error>
    where
        R: Read + Send + 'static,
        W: Write + Send + 'static,
    {
        self.0.renew_overdue(to).await;
        to.must_seal()?;
        let (inlet, outlet) = pipe::pipe();
        let opening = async {
            let opened = self.decrypt_stream(reader, inlet, context).await?;
            // Without this mark no last chunk is sealed, so a truncated input cannot become a
            // valid, shorter ciphertext.
            let inlet = opened.writer;
            // The pipe may be full while the other side still awaits its quorum in this same task.
            blocking(|| {
                inlet.end().map_err(|error| Error::Io { what: "writing the plaintext", error })
            })
            .await?;
            Ok(opened.report)
        };
        // Both sides must run at once, since the pipe holds only a few pieces.
        let sealing = self.encrypt_stream(to, outlet, writer, to_context);
        let (opened, sealed) = tokio::join!(opening, sealing);
        match (opened, sealed) {
            (Ok(report), Ok(mut sealed)) => {
                sealed.report.merge(report);
                Ok(sealed)
            }
            // A failure of one side breaks the pipe for the other. Report the original cause.
            (Err(Error::Io { error, .. }), Err(cause))
                if error.kind() == std::io::ErrorKind::BrokenPipe =>
            {
                Err(cause)
            }
            (Err(error), _) | (Ok(_), Err(error)) => Err(error),
        }
    }
}
