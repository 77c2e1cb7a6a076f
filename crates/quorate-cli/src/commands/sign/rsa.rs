//! `quorate sign` and `quorate verify` with an RSA key.

use super::{
    Sign, SignFormat, Signer,
    encoding::{decode_digits, digest_with},
    read_failure,
    verify::first_match,
    write,
};
use crate::{
    error::Failure,
    io::{
        destination::Content,
        input::Input,
        jsonl::{self, Item, bytes_field},
        output::joined,
    },
};
use clap::{Args, ValueEnum};
use quorate_client::{
    Error, Key,
    rsa::{Hash, Message, Padding},
    ssh,
};
use serde_json::json;
use std::io::Read;

/// The options that only an RSA key has.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Args)]
pub(crate) struct RsaOptions {
    /// The padding of an RSA signature (default: pkcs1)
    #[arg(long, value_enum)]
    padding: Option<PaddingName>,
    /// The hash of an RSA signature (default: sha256)
    #[arg(long, value_enum)]
    hash: Option<HashName>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum PaddingName {
    /// PKCS#1 v1.5.
    #[default]
    Pkcs1,
    /// PSS. A new signature's salt is as long as the hash; any length verifies.
    Pss,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum HashName {
    #[default]
    Sha256,
    Sha384,
    Sha512,
}

impl RsaOptions {
    /// Refuses these options for another kind of key, and an RSA key that decrypts.
    pub(super) fn check_key(self, key: &Key) -> Result<(), Failure> {
        if key.scheme().is_rsa_oaep() {
            key.verifying_key()?;
        }
        if self == Self::default() || key.rsa_public_key().is_some() {
            return Ok(());
        }
        let (name, scheme) = (key.name(), key.scheme());
        Err(Failure::usage(format!(
            "--padding and --hash need an RSA key; {name} has the suite {scheme}"
        )))
    }

    /// Refuses these options for an SSH signature.
    pub(super) fn check_ssh(self) -> Result<(), Failure> {
        if self == Self::default() {
            return Ok(());
        }
        Err(Failure::usage(
            "an SSH signature has its own padding and hash: omit --padding and --hash",
        ))
    }

    /// Verifies a bare signature: as it is, in hexadecimal digits or in base64. Returns the version that
    /// has made it.
    pub(super) fn verify<'a>(
        self,
        versions: &'a [Key],
        from: impl Read,
        file: &[u8],
    ) -> Result<&'a Key, Failure> {
        let message = self.read(from)?;
        first_match(versions, |key| self.verify_message(key, &message, file))
    }

    fn verify_message(self, key: &Key, message: &Message, file: &[u8]) -> Result<(), Failure> {
        let public = key.rsa_public_key().ok_or_else(|| Failure::new("the key is not for RSA"))?;
        let size = public.size();
        // Every text form is longer, so the length is unambiguous.
        let signature = if file.len() == size { Some(file.to_vec()) } else { decode_digits(file) };
        let signature = signature.filter(|bytes| bytes.len() == size).ok_or_else(|| {
            Failure::invalid_signature(format!(
                "a signature of this RSA key has {size} bytes: as they are, in hexadecimal digits \
                 or in base64"
            ))
        })?;
        let is_pss = self.padding == Some(PaddingName::Pss);
        if is_pss && public.verify_pss_any_salt(self.hash(), message.digest(), &signature).is_ok() {
            return Ok(());
        }
        key.verify_rsa(message, &signature).map_err(|error| {
            let mut failure = Failure::from(error);
            failure.details.advice =
                Some("an RSA signature verifies only with the --padding and --hash that made it");
            failure
        })
    }

    fn hash(self) -> Hash {
        match self.hash.unwrap_or_default() {
            HashName::Sha256 => Hash::Sha256,
            HashName::Sha384 => Hash::Sha384,
            HashName::Sha512 => Hash::Sha512,
        }
    }

    fn message(self, digest: &[u8]) -> Result<Message, Failure> {
        let padding = match self.padding.unwrap_or_default() {
            PaddingName::Pkcs1 => Padding::Pkcs1,
            PaddingName::Pss => Padding::pss(self.hash()),
        };
        Message::new(padding, self.hash(), digest)
            .map_err(|error| Failure::usage(format!("{error}, with --hash")))
    }

    /// Hashes a file of any size.
    fn read(self, file: impl Read) -> Result<Message, Failure> {
        self.message(&digest_with(self.hash(), file).map_err(|e| read_failure(&e))?)
    }
}

pub(super) async fn sign(
    mut signer: Signer<'_>,
    from: Input,
    args: &Sign,
    as_json: bool,
) -> Result<(), Failure> {
    if args.jsonl {
        return sign_lines(signer, from, args).await;
    }
    let format = args.format.unwrap_or(SignFormat::Raw);
    let message = match (format, args.digest) {
        (SignFormat::Raw, Some(digest)) => args.rsa.message(digest.as_bytes())?,
        (SignFormat::Raw, None) => args.rsa.read(from)?,
        (SignFormat::Ssh, Some(_)) => {
            return Err(Failure::usage("--format ssh signs a file, not a --digest"));
        }
        (SignFormat::Ssh, None) => {
            args.rsa.check_ssh()?;
            let wrapped = ssh::message(&args.namespace, from).map_err(|e| read_failure(&e))?;
            ssh::RsaAlgorithm::Sha512.message(&wrapped)
        }
        (other, _) => {
            let other = other.as_str();
            return Err(Failure::usage(format!(
                "an RSA key has no format {other}: use raw or ssh"
            )));
        }
    };
    let signature = signer.sign_rsa(std::slice::from_ref(&message)).await?.concat();
    signer.participants.warn();
    // Read after signing, which may have followed a rotation to another public key.
    let ssh_file = (signer.key.rsa_public_key().filter(|_| format == SignFormat::Ssh))
        .map(|public| ssh::rsa_signature(&public, &args.namespace, &signature));
    if !as_json {
        return write(args, &ssh_file.map_or(signature, String::into_bytes));
    }
    let padding = if message.padding() == Padding::Pkcs1 { "pkcs1" } else { "pss" };
    let document = joined([
        signer.document(format.as_str(), &signature, ssh_file.as_deref()),
        json!({
            "digest": hex::encode(message.digest()),
            "padding": padding,
            "hash": format!("sha{}", 8 * message.hash().size()),
        }),
    ]);
    write(args, format!("{document:#}\n").as_bytes())
}

async fn sign_lines(mut signer: Signer<'_>, from: Input, args: &Sign) -> Result<(), Failure> {
    let output = from.output(Content::Public)?;
    let ended = jsonl::run(from, output, ["message"], async |items: Vec<[Item; 1]>| {
        let messages = items.iter().map(|[message]| args.rsa.read(&message[..]));
        let signatures = signer.sign_rsa(&messages.collect::<Result<Vec<_>, _>>()?).await?;
        Ok(signatures.iter().map(|s| Ok(bytes_field("signature", s))).collect())
    })
    .await;
    // Liars in earlier batches are named even if a later batch failed.
    signer.participants.warn();
    ended
}

impl Signer<'_> {
    async fn sign_rsa(&mut self, messages: &[Message]) -> Result<Vec<Vec<u8>>, Error> {
        // Follow a rotation only if the user has named no version.
        let (signatures, report) = if self.exactly {
            self.client.sign_rsa_with_report(&self.key, messages, self.context).await?
        } else {
            self.client.sign_rsa_newest(&mut self.key, messages, self.context).await?
        };
        self.participants.add(report);
        Ok(signatures)
    }
}
