//! `quorate sign` with an ECDSA key.

use super::{Sign, SignFormat, Signer, encoding::digest, read_failure, warn_of_suspects, write};
use crate::{
    error::Failure,
    io::{
        destination::Content,
        input,
        jsonl::{self, Item, bytes_field},
        output::joined,
    },
};
use quorate_client::{
    MAX_SIGN_MESSAGE, Why,
    ecdsa::{Input, Signature},
    ssh,
};
use serde_json::json;
use std::io::Read;

/// The data that nodes get of a file.
enum Data {
    Message(Vec<u8>),
    Digest([u8; 32]),
}

impl Data {
    fn read(mut file: impl Read) -> Result<Self, Failure> {
        let mut head = Vec::new();
        let mut limited = (&mut file).take(MAX_SIGN_MESSAGE as u64 + 1);
        limited.read_to_end(&mut head).map_err(|e| read_failure(&e))?;
        // Both forms give the same kind of signature, but a message needs the narrower grant.
        if head.len() <= MAX_SIGN_MESSAGE {
            return Ok(Self::Message(head));
        }
        digest(head.as_slice().chain(file)).map(Self::Digest).map_err(|e| read_failure(&e))
    }

    fn as_input(&self) -> Input<'_> {
        match self {
            Self::Message(message) => Input::Message(message),
            Self::Digest(digest) => Input::Digest(digest),
        }
    }
}

pub(super) async fn sign_file(
    mut signer: Signer<'_>,
    from: impl Read,
    args: &Sign,
    as_json: bool,
) -> Result<(), Failure> {
    // Settle the format first. A bare ECDSA signature is DER unless an option says otherwise.
    let format = match args.format.unwrap_or(SignFormat::Der) {
        format if format.is_binary() => format,
        SignFormat::Ssh if signer.key.verifying_key()?.ssh_algorithm().is_some() => SignFormat::Ssh,
        other => {
            let suite = signer.key.public().suite;
            return Err(Failure::usage(format!("{} has no keys of suite {suite}", other.as_str())));
        }
    };
    // Then the data: ssh's wrapper around the file's hash, a given digest, or the file.
    let data = match (format, args.digest) {
        (SignFormat::Ssh, Some(_)) => {
            return Err(Failure::usage("--format ssh signs a file, not a --digest"));
        }
        (SignFormat::Ssh, None) => {
            Data::Message(ssh::message(&args.namespace, from).map_err(|e| read_failure(&e))?)
        }
        (_, Some(digest)) => Data::Digest(digest.as_bytes().try_into().map_err(|_| {
            Failure::usage("a --digest for an ECDSA key has 64 hexadecimal digits")
        })?),
        (_, None) => Data::read(from)?,
    };
    let signature = signer.sign_ecdsa(std::slice::from_ref(&data)).await?[0];
    signer.participants.warn();
    let suspects = warn_of_suspects(signer.client, &signer.key);
    // Read after signing, which may have followed a rotation to another public key.
    let public = signer.key.ecdsa_public_key().expect("this key has just signed with ECDSA");
    let digest = data.as_input().digest();
    // The recovery id says which of the keys that fit this signature is the signer's.
    let recovery_id = signature.recovery_id(&public, &digest).map_err(Failure::verification)?;
    let encoded = match format {
        SignFormat::Der => signature.to_der(),
        // 65 bytes: r ‖ s ‖ recovery id.
        SignFormat::Recoverable => [&signature.to_bytes()[..], &[recovery_id]].concat(),
        _ => signature.to_bytes().to_vec(),
    };
    let ssh_file = (format == SignFormat::Ssh)
        .then(|| ssh::ecdsa_signature(&public, &args.namespace, &signature));
    let ssh_file = ssh_file.transpose().map_err(Failure::usage)?;
    if !as_json {
        return write(args, &ssh_file.map_or(encoded, String::into_bytes));
    }
    let document = joined([
        signer.document(format.as_str(), &encoded, ssh_file.as_deref()),
        json!({ "digest": hex::encode(digest), "recovery_id": recovery_id, "suspects": suspects }),
    ]);
    write(args, format!("{document:#}\n").as_bytes())
}

pub(super) async fn sign_lines(mut signer: Signer<'_>, from: input::Input) -> Result<(), Failure> {
    let output = from.output(Content::Public)?;
    let ended = jsonl::run(from, output, ["message"], async |items: Vec<[Item; 1]>| {
        let data = items.iter().map(|[message]| Data::read(&message[..]));
        let signatures = signer.sign_ecdsa(&data.collect::<Result<Vec<_>, _>>()?).await?;
        Ok(signatures.iter().map(|s| Ok(bytes_field("signature", &s.to_der()))).collect())
    })
    .await;
    // Liars in earlier batches are named even if a later batch failed.
    signer.participants.warn();
    warn_of_suspects(signer.client, &signer.key);
    ended
}

impl Signer<'_> {
    async fn sign_ecdsa(&mut self, data: &[Data]) -> Result<Vec<Signature>, Failure> {
        let inputs: Vec<Input<'_>> = data.iter().map(Data::as_input).collect();
        // Follow a rotation only if the user has named no version.
        let result = if self.exactly {
            self.client.sign_ecdsa_with_report(&self.key, &inputs, self.context).await
        } else {
            self.client.sign_ecdsa_newest(&mut self.key, &inputs, self.context).await
        };
        let has_digest = data.iter().any(|data| matches!(data, Data::Digest(_)));
        match result {
            Ok((signatures, report)) => {
                self.participants.add(report);
                Ok(signatures)
            }
            // The user may not know that the file's size has changed the operation.
            Err(error) if has_digest && error.unmet() == Some(Why::Operation) => {
                let mut failure = Failure::from(error);
                failure.details.advice = Some(DIGEST_ADVICE);
                Err(failure)
            }
            Err(error) => Err(error.into()),
        }
    }
}

const DIGEST_ADVICE: &str = "with --digest or a file above 64 KiB nodes see only a hash, which a \
    grant must allow by name: quorate key grant KEY --client NAME --operations sign,sign-digest";
