//! The errors that age shows to its user.

/// The reason why a recipient, an identity or a stanza cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The recipient, identity or stanza does not parse.
    #[error("the Quorate {0} is damaged")]
    Malformed(&'static str),
    /// The recipient, identity or stanza has an unknown version.
    #[error("the Quorate {0} has a newer format: upgrade age-plugin-quorate")]
    NewerFormat(&'static str),
    /// Neither the environment nor the identity names a home.
    #[error("set QUORATE_HOME to the home of a client that may use the key")]
    NoHome,
    /// An environment variable contains a relative path.
    #[error("{0} must be an absolute path, because age starts its plugins in another directory")]
    RelativePath(&'static str),
    /// The home is not of the identity's cluster.
    #[error("the home {} belongs to another cluster than the identity", .0.display())]
    OtherCluster(std::path::PathBuf),
    /// The home's identity key is sealed, and age could not ask for the passphrase.
    #[error("the client's key is sealed: set QUORATE_PASSPHRASE_FILE, or run on a terminal")]
    NoPassphrase,
    /// Encryption was requested with the identity of `age -j quorate`.
    #[error("no key is named: encrypt to the output of `quorate key show NAME --age`")]
    NoKey,
    /// Nodes would refuse to decrypt a new file.
    #[error("key {0} is disabled or scheduled for deletion, as a whole or in this version")]
    Disabled(quorate_sdk::KeyName),
    /// The recipient's name and version belong to another key, so no quorum could open the file.
    #[error(
        "version {1} of key {0} has another public key than this recipient, whose key a recovery \
         may have lost: use `quorate key show {0} --age`"
    )]
    Replaced(quorate_sdk::KeyName, quorate_sdk::KeyVersion),
    /// The sender has a home, and cannot learn with it whether nodes would decrypt a new file.
    #[error(
        "cannot tell whether the key is still enabled: {0}; to encrypt without this check, set \
         QUORATE_AGE_OFFLINE=1"
    )]
    Unchecked(Box<Self>),
    /// The recipient has no certificate, and one is required.
    #[error("the recipient has no certificate: ask for `age-plugin-quorate --recipient NAME`")]
    Uncertified,
    /// The recipient's certificate does not prove its key.
    #[error("the recipient's certificate does not verify: {0}")]
    Certificate(String),
    /// The recipient's cluster is not among those that the sender trusts.
    #[error("the recipient belongs to the cluster {0}, which QUORATE_AGE_CLUSTERS does not list")]
    Untrusted(quorate_sdk::Fingerprint),
    /// A file would have a hybrid recipient, and another that a quantum computer could open it by.
    #[error("a hybrid recipient cannot share a file with one that is not hybrid")]
    Mixed,
    /// The recipient lacks the second layer of its version, so no quorum could open the file.
    #[error("key {0} is hybrid, and this recipient is not: use `quorate key show {0} --age`")]
    NotHybrid(quorate_sdk::KeyName),
    /// The home cannot be opened.
    #[error("{0} (QUORATE_HOME chooses the home)")]
    Home(#[from] quorate_sdk::HomeError),
    /// The passphrase file cannot be read.
    #[error(transparent)]
    File(#[from] quorate_sdk::FileError),
    /// The cluster has refused or did not answer, or the ciphertext is invalid.
    #[error("{0}{hint}", hint = direct_hint(.0))]
    Client(#[from] quorate_sdk::Error),
}

/// Translates the SDK's advice for lost coordinators, which names a flag of `quorate`.
fn direct_hint(error: &quorate_sdk::Error) -> &'static str {
    match error.kind() {
        quorate_sdk::ErrorKind::Unavailable => " (with age, --direct is QUORATE_DIRECT=1)",
        _ => "",
    }
}
