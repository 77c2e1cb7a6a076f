//! `quorate csr` and `quorate ca`: certificate requests and certificates that a quorum signs.

mod crl;
mod list;
mod logged;
mod records;
mod revocation;

pub use crl::CaCrl;
pub use list::CaList;
pub use revocation::CaRevoke;

use super::warn_of_suspects;
use crate::{
    commands::data::crypt::context,
    context::Context,
    error::Failure,
    io::{
        destination::{Content, Destination, protect_input, replaced_file},
        input::Input,
        output::{Output, Render, Report, joined},
    },
};
use clap::{Args, Subcommand};
use quorate_client::{
    Client, EncryptionContext, Error, Key, ecdsa,
    x509::{
        Authority, Document, MAX_BUNDLE, MAX_FILE, Name, Profile, Renewal, Request, Subject,
        Summary, Usage,
    },
};
use records::{Place, Records, serial_text};
use serde_json::{Value, json};
use std::{
    io::{Read, Write},
    path::{Path, PathBuf},
};

/// The default life of an intermediate authority: half that of a root.
const AUTHORITY_DAYS: u32 = 1825;

/// The key that signs, and the file for the result.
#[derive(Debug, Clone, Args)]
pub(crate) struct Signing {
    /// The name of the key that signs: ecdsa-p256, frost-ed25519 or RSA
    #[arg(long)]
    pub(crate) key: String,
    /// Context as NAME=VALUE (repeat); nodes log it
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) context: Vec<String>,
    /// Output file (default or -: stdout)
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
}

/// The statements about the holder of the certified key.
#[derive(Debug, Clone, Args)]
pub(crate) struct Holder {
    /// A host, IP address, mail address or URI for which the certificate is valid (repeat)
    #[arg(long, value_name = "NAME", required_unless_present = "subject")]
    pub(crate) name: Vec<Name>,
    /// The subject, such as 'O=Example,CN=Build' (default: the first host as CN)
    #[arg(long, value_name = "TEXT")]
    pub(crate) subject: Option<Subject>,
    /// Any of server, client and code-signing, or authority
    #[arg(long, value_name = "WORD", value_delimiter = ',', default_value = "server")]
    pub(crate) usage: Vec<Usage>,
}

#[derive(Debug, Clone, Args)]
pub struct Csr {
    #[command(flatten)]
    pub(crate) signing: Signing,
    #[command(flatten)]
    pub(crate) holder: Holder,
}

pub(crate) async fn csr(cx: &Context, args: &Csr) -> Result<(), Failure> {
    let profile = profile(&args.holder)?;
    let signer = Signer::open(cx, &args.signing).await?;
    let Signer { client, key, context, .. } = &signer;
    let request = client.certificate_request(key, &profile, context).await?;
    signer.write(cx, &request, Value::Null)
}

#[derive(Debug, Clone, Subcommand)]
#[non_exhaustive]
pub enum Ca {
    /// Create or renew the self-signed certificate of a root CA
    Root(CaRoot),
    /// Certify the public key of a certificate request
    ///
    /// Only the public key is taken from the request, after its signature is verified. Subject,
    /// names and usages come from the options, so a requester cannot add any.
    Issue(CaIssue),
    /// List the certificates that a CA's records hold
    List(CaList),
    /// Record the revocation of a certificate, for the next `ca crl`
    Revoke(CaRevoke),
    /// Sign the list of revoked certificates (CRL)
    ///
    /// Sign and publish a new list after each revocation, and before the last one expires.
    Crl(CaCrl),
}

pub(crate) async fn ca(cx: &Context, command: &Ca) -> Result<Option<Report>, Failure> {
    match command {
        Ca::Root(args) => Box::pin(root(cx, args)).await.map(|()| None),
        Ca::Issue(args) => Box::pin(issue(cx, args)).await.map(|()| None),
        Ca::List(args) => Ok(Some(Box::pin(list::run(cx, args)).await?.report())),
        Ca::Revoke(args) => Box::pin(revocation::revoke(cx, args)).await.map(Some),
        Ca::Crl(args) => Box::pin(crl::run(cx, args)).await.map(|()| None),
    }
}

#[derive(Debug, Clone, Args)]
pub struct CaRoot {
    #[command(flatten)]
    pub(crate) signing: Signing,
    /// The CA's name, such as 'C=CH,O=Example,CN=Example Root'
    #[arg(long, value_name = "TEXT", required_unless_present = "renew")]
    pub(crate) subject: Option<Subject>,
    /// Renew this root: keep its name, key identifier and limits, so that its certificates stay valid
    #[arg(long, value_name = "FILE", conflicts_with_all = ["subject", "path_length", "permit"])]
    pub(crate) renew: Option<PathBuf>,
    /// With --renew: keep the serial number too, for certificates that refer to their issuer by it
    #[arg(long, conflicts_with = "subject")]
    pub(crate) keep_serial: bool,
    /// Days of validity
    #[arg(long, value_name = "N", default_value_t = 3650)]
    pub(crate) days: u32,
    /// Levels of intermediate CAs that may follow the root
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) path_length: u8,
    /// Restrict the hosts to this domain and its subdomains, and forbid IP addresses (repeat)
    #[arg(long, value_name = "DOMAIN")]
    pub(crate) permit: Vec<String>,
    #[command(flatten)]
    pub(crate) place: Place,
}

async fn root(cx: &Context, args: &CaRoot) -> Result<(), Failure> {
    // Verifiers have pinned the old root, and a new one is never the same certificate.
    if let Some(out) = &args.signing.out
        && replaced_file(Some(out)).is_some_and(|old| old.len() > 0)
    {
        return Err(Failure::usage(format!(
            "{} exists, and a new root replaces no file: name another one, or move it away",
            out.display()
        )));
    }
    let old = args.renew.as_deref().map(|old| read(Some(old), MAX_BUNDLE, Authority::parse));
    let old = old.transpose()?;
    let signer = Signer::open(cx, &args.signing).await?;
    let Signer { client, key, context, .. } = &signer;
    if let Some(old) = old {
        let mut renewal = Renewal::new(args.days);
        renewal.keeps_serial = args.keep_serial;
        // The root has a past, which new records would not hold. So none are begun.
        let records = Records::find(cx, &args.place, client, key)?;
        let records = records.exist().await?.then_some(records);
        let certificate = client.renew_root(key, &old, &renewal, context).await?;
        warn_of_presignatures(client, key).await;
        return signer.hand_out(cx, &certificate, records).await;
    }
    if key.verified().order().import().is_some() {
        eprintln!(
            "warning: certificates of an earlier root of this imported key will not verify under \
             this one; for those, use --renew FILE"
        );
    }
    let mut profile = Profile::new([Usage::Authority]);
    profile.subject.clone_from(&args.subject);
    profile.days = args.days;
    profile.path_length = args.path_length;
    profile.permitted_domains.clone_from(&args.permit);
    let records = Records::for_issuing(cx, &args.place, client, key).await?;
    let certificate = client.self_signed_certificate(key, &profile, context).await?;
    records.mark_origin().await?;
    warn_of_presignatures(client, key).await;
    signer.hand_out(cx, &certificate, Some(records)).await
}

/// Warns if nodes keep presignatures of an authority's key. An unknown state gives no warning.
async fn warn_of_presignatures(client: &Client, key: &Key) {
    let name = key.name();
    if key.verified().create().suite.curve().is_some()
        && let Ok(current) = client.key_state(name.as_str()).await
        && !current.state.demands().no_presignatures
    {
        eprintln!(
            "warning: {name} allows presignatures, which can reveal the key if nodes resume from \
             memory images. Have operators run: quorate key require {name} --no-presignatures"
        );
    }
}

#[derive(Debug, Clone, Args)]
pub struct CaIssue {
    /// The certificate request, in PEM or DER (default or -: stdin)
    #[arg(value_name = "FILE")]
    pub(crate) request: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) signing: Signing,
    /// The certificate of the CA's key, or a bundle with it: PEM, DER or PKCS#7
    #[arg(long, value_name = "FILE")]
    pub(crate) issuer: PathBuf,
    #[command(flatten)]
    pub(crate) holder: Holder,
    /// Days of validity (default: 90; for a CA 1825)
    #[arg(long, value_name = "N")]
    pub(crate) days: Option<u32>,
    /// For a CA: levels of intermediate CAs that may follow it
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) path_length: u8,
    /// For a CA: restrict its hosts to this domain, and forbid IP addresses (repeat)
    #[arg(long, value_name = "DOMAIN")]
    pub(crate) permit: Vec<String>,
    /// The address at which you publish the list of `ca crl --der` (repeat)
    #[arg(long, value_name = "URL")]
    pub(crate) crl_url: Vec<String>,
    #[command(flatten)]
    pub(crate) place: Place,
}

async fn issue(cx: &Context, args: &CaIssue) -> Result<(), Failure> {
    let out = args.signing.out.as_deref();
    for input in [Some(args.issuer.as_path()), args.request.as_deref()] {
        protect_input(input, out)?;
    }
    // Read both files first, so that bad input fails before the cluster is contacted.
    let authority = read_protected(Some(&args.issuer), out, MAX_BUNDLE, Authority::parse)?;
    let request = read_protected(args.request.as_deref(), out, MAX_FILE, Request::parse)?;
    let mut profile = profile(&args.holder)?;
    // An intermediate authority has a default lifetime of its own.
    let usual_days =
        if profile.usages == [Usage::Authority] { AUTHORITY_DAYS } else { profile.days };
    profile.days = args.days.unwrap_or(usual_days);
    profile.path_length = args.path_length;
    profile.permitted_domains.clone_from(&args.permit);
    let signer = Signer::open(cx, &args.signing).await?;
    let Signer { client, key, context, .. } = &signer;
    profile.crl_urls.clone_from(&args.crl_url);
    let records = Records::for_issuing(cx, &args.place, client, key).await?;
    let certificate =
        client.issue_certificate(key, &authority, &request, &profile, context).await?;
    signer.hand_out(cx, &certificate, Some(records)).await
}

fn profile(holder: &Holder) -> Result<Profile, Failure> {
    // The SDK refuses this too, but cannot know that `server` is only the option's default.
    if holder.name.is_empty() && holder.usage.contains(&Usage::Server) {
        return Err(Failure::usage(
            "a server's certificate needs a --name such as www.example.org; for an intermediate \
             say --usage authority, and for a client --usage client",
        ));
    }
    let mut profile = Profile::new(holder.usage.clone());
    profile.subject.clone_from(&holder.subject);
    profile.names.clone_from(&holder.name);
    Ok(profile)
}

fn read<T>(
    path: Option<&Path>,
    limit: usize,
    parse: impl Fn(&[u8]) -> Result<T, Error>,
) -> Result<T, Failure> {
    read_protected(path, None, limit, parse)
}

/// Reads a file, and fails if `out` would replace it. That includes a pipe from `out`.
fn read_protected<T>(
    path: Option<&Path>,
    out: Option<&Path>,
    limit: usize,
    parse: impl Fn(&[u8]) -> Result<T, Error>,
) -> Result<T, Failure> {
    let name = path.unwrap_or(Path::new("stdin")).display();
    let mut file = Vec::new();
    // One extra byte lets the parser report a file that is too long.
    let mut reader = Input::open(path, out)?.protected().take(limit as u64 + 1);
    reader.read_to_end(&mut file).map_err(|e| Failure::io(&name, &e))?;
    parse(&file).map_err(|error| Failure::new(format!("{name}: {error}")))
}

struct Signer {
    client: Client,
    key: Key,
    context: EncryptionContext,
    output: Destination,
}

impl Signer {
    async fn open(cx: &Context, args: &Signing) -> Result<Self, Failure> {
        let context = context(&args.context)?;
        let client = cx.client()?;
        let key = client.signing_key(&args.key).await?;
        // Opened first, so that a wrong path does not leave a logged certificate that nobody has.
        let output = Destination::open(args.out.as_deref(), Content::Public)?;
        Ok(Self { client, key, context, output })
    }

    /// Records a certificate first: a crash may leave one that nobody has, but none off the record.
    async fn hand_out(
        self,
        cx: &Context,
        certificate: &Document,
        records: Option<Records>,
    ) -> Result<(), Failure> {
        if let Some(records) = records {
            records.add(certificate).await?;
        }
        let serial = serial_text(&Summary::parse(certificate.der())?.serial);
        self.write(cx, certificate, json!({ "serial": serial }))
    }

    /// Writes PEM, or JSON with further `facts`.
    fn write(self, cx: &Context, document: &Document, facts: Value) -> Result<(), Failure> {
        let mut text = document.to_pem();
        if cx.output == Output::Json {
            // `sha256` is the usual fingerprint: the hash of the DER encoding.
            let json = json!({
                "key": self.key.name().as_str(),
                "version": self.key.version().get(),
                "sha256": hex::encode(ecdsa::digest(document.der())),
                "pem": text,
            });
            text = format!("{:#}\n", joined([json, facts]));
        }
        self.write_bytes(text.as_bytes())
    }

    fn write_bytes(mut self, bytes: &[u8]) -> Result<(), Failure> {
        warn_of_suspects(&self.client, &self.key);
        self.output.write_all(bytes).map_err(|e| Failure::io("output", &e))?;
        Ok(self.output.keep()?)
    }
}
