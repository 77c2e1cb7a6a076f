//! New keys and new versions: under the mandate, or else as orders that wait for operators.

use super::{
    Usage,
    config::{refuse_options, rotation_period},
    description::{describe, key_type},
};
use crate::{
    base::{Failure, FailureKind, Scheme, rsa_creation_refusal},
    transit::{
        KeyRequest,
        catalog::{Entry, NO_MANDATE},
        engine::log_change,
        fields::Fields,
        policy::Policy,
        reply::Reply,
        unsupported,
    },
};
use quorate_sdk::{Purpose, Suite, types::Action};

/// The key that a request asks for.
struct Wanted {
    usage: Usage,
    kind: Kind,
    policy: Policy,
}

#[derive(Clone, Copy)]
enum Kind {
    Creatable(Purpose, Suite),
    /// A request finds such a key, and never creates it. The key signs or decrypts: OpenBao's do both,
    /// so a request cannot say which.
    Rsa {
        bits: usize,
    },
}

pub(in crate::transit) async fn create(request: &KeyRequest<'_>) -> Result<Reply, Failure> {
    let fields = request.fields;
    refuse_options(fields)?;
    let mut wanted = Wanted::new(fields, fields.flag("derived")?)?;
    wanted.policy.rotation_period = rotation_period(fields)?.unwrap_or(0);
    match fields.number("key_size")? {
        None | Some(0) => {}
        Some(32) if wanted.usage == Usage::Hmac => {}
        Some(_) => return Err(unsupported("key_size is valid only for hmac, and must be 32")),
    }
    // Many applications create their key at each start, and expect success if it exists.
    let mut vacancy = None;
    if request.catalog.manages_keys() && request.manager.is_ok() {
        vacancy = Box::pin(request.catalog.vacancy(request.mount, request.name)).await;
    }
    let found = if vacancy.is_some() { None } else { request.find_in_full().await? };
    let entry = match found {
        Some(entry) => entry,
        None if request.catalog.manages_keys() => {
            request.manager.clone()?;
            let kind = wanted.creatable(request.name)?;
            let site = match vacancy {
                Some(site) => site,
                None => request.catalog.site(request.mount, request.name).await?,
            };
            if !site.mount.is_enabled {
                return Ok(Reply::no_handler());
            }
            request.catalog.create(site, request.name, kind, &wanted.policy).await?
        }
        None => return order_creation(request, &wanted).await,
    };
    let entry = wanted.check(entry)?;
    let mut reply = describe(request, &entry).await?;
    if wanted.names_other_cipher() {
        reply.warn("this type is only a name here: it does not choose the cipher");
    }
    if ![0, entry.policy.rotation_period].contains(&wanted.policy.rotation_period) {
        reply.warn("the key already existed, and keeps its auto_rotate_period");
    }
    Ok(reply)
}

/// Creates the missing key of an encryption, if the mount and the caller allow that.
pub(in crate::transit) async fn upsert(
    request: &KeyRequest<'_>,
    has_context: bool,
) -> Result<Option<Entry>, Failure> {
    if !request.catalog.manages_keys() || request.manager.is_err() {
        return Ok(None);
    }
    let site = request.catalog.site(request.mount, request.name).await?;
    if site.mount.disable_upsert || !site.mount.is_enabled {
        return Ok(None);
    }
    let wanted = Wanted::new(request.fields, has_context)?;
    if wanted.usage != Usage::Encryption {
        return Err(Failure::invalid("this key type is not supported for this operation"));
    }
    let path = format!("v1/{}/encrypt/{}", request.mount, request.name);
    log_change("create_key", &path, request.claims);
    let kind = wanted.creatable(request.name)?;
    request.catalog.create(site, request.name, kind, &wanted.policy).await.map(Some)
}

pub(in crate::transit) async fn rotate(request: &KeyRequest<'_>) -> Result<Reply, Failure> {
    refuse_options(request.fields)?;
    let mut entry = request.existing().await?;
    request.manager.clone()?;
    if entry.key.rsa_public_key().is_some() {
        return Err(unsupported(format!(
            "a gateway makes no version of an RSA key, since it would see all of it: ask an \
             operator for `quorate key rotate {}`",
            entry.key.name()
        )));
    }
    if !entry.is_managed {
        let name = entry.key.name();
        let Some(orders) = request.orders else {
            let reason = format!("this key is the operators': ask for `quorate key rotate {name}`");
            return Err(Failure::new(FailureKind::Denied, reason));
        };
        return orders.file(request.client.propose_rotation(name).await?).await;
    }
    if entry.policy.is_soft_deleted() {
        entry.policy.check_live(entry.key.version())?;
    }
    entry.key = request.catalog.rotate(&entry.key).await?;
    describe(request, &entry).await
}

async fn order_creation(request: &KeyRequest<'_>, wanted: &Wanted) -> Result<Reply, Failure> {
    request.manager.clone()?;
    let ((purpose, suite), policy) = (wanted.creatable(request.name)?, &wanted.policy);
    // An order that creates a key cannot state these settings.
    if policy.convergent || policy.rotation_period != 0 {
        let option = if policy.convergent { "convergent_encryption" } else { "auto_rotate_period" };
        return Err(unsupported(format!("{option} needs a mandate; {NO_MANDATE}")));
    }
    if policy.derived {
        let name = request.name;
        return Err(unsupported(format!(
            "derived needs a mandate; {NO_MANDATE}; or ask an operator for `quorate key create \
             {name} --purpose {purpose}` and `quorate key describe {name} {TAG_DERIVED}`"
        )));
    }
    let Some(orders) = request.orders else {
        let mut command = format!("quorate key create {} --purpose {purpose}", request.name);
        if suite != purpose.suite() {
            command += &format!(" --suite {suite}");
        }
        let reason = format!("{NO_MANDATE}; or ask an operator for `{command}`");
        return Err(Failure::new(FailureKind::Denied, reason));
    };
    let mut order = request.client.propose_key(request.name, purpose).await?;
    // The proposal has the purpose's default suite, on which none of its other terms depend.
    if let Action::CreateKey(create) = &mut order.action {
        create.suite = suite;
    }
    let mut reply = orders.file(order).await?;
    if wanted.names_other_cipher() {
        reply.warn("an order keeps no type: the key will show aes256-gcm96");
    }
    Ok(reply)
}

impl Wanted {
    fn new(fields: Fields<'_>, derived: bool) -> Result<Self, Failure> {
        let convergent = fields.flag("convergent_encryption")?;
        if convergent && !derived {
            return Err(Failure::invalid(
                "convergent encryption requires derivation to be enabled, and a context",
            ));
        }
        let name = fields.text("type")?.filter(|name| !name.is_empty()).unwrap_or("aes256-gcm96");
        let signing = |suite| (Usage::Signing, Kind::Creatable(Purpose::Sign, suite));
        let (usage, kind) = match name {
            "ed25519" => signing(Suite::FrostEd25519),
            "ecdsa-p256" => signing(Suite::EcdsaP256),
            "ecdsa-secp256k1" => signing(Suite::EcdsaSecp256k1),
            "rsa-2048" => (Usage::Signing, Kind::Rsa { bits: 2048 }),
            "rsa-3072" => (Usage::Signing, Kind::Rsa { bits: 3072 }),
            "rsa-4096" => (Usage::Signing, Kind::Rsa { bits: 4096 }),
            "hmac" => (Usage::Hmac, Kind::Creatable(Purpose::Derive, Purpose::Derive.suite())),
            _ if name == "aes256-gcm96" || OTHER_CIPHERS.contains(&name) => {
                // As with a symmetric key, only permitted callers can encrypt with either purpose.
                let purpose = if convergent { Purpose::Derive } else { Purpose::Wrap };
                (Usage::Encryption, Kind::Creatable(purpose, purpose.suite()))
            }
            _ => return Err(unsupported(UNKNOWN_TYPE)),
        };
        // Every encryption binds its `context`. Signatures and MACs would ignore it.
        if derived && usage != Usage::Encryption {
            return Err(unsupported("derived is supported for encryption keys only"));
        }
        let key_type = Some(name.to_owned());
        let policy = Policy { key_type, derived, convergent, ..Policy::default() };
        Ok(Self { usage, kind, policy })
    }

    fn names_other_cipher(&self) -> bool {
        self.policy.key_type.as_deref().is_some_and(|name| OTHER_CIPHERS.contains(&name))
    }

    /// Returns what to create under this name.
    fn creatable(&self, name: &str) -> Result<(Purpose, Suite), Failure> {
        match self.kind {
            Kind::Creatable(purpose, suite) => Ok((purpose, suite)),
            Kind::Rsa { bits } => {
                let reason = rsa_creation_refusal(name, &Scheme::Rsa { bits }.to_string());
                Err(unsupported(format!(
                    "{reason}; for a key that decrypts, ask for `quorate key create {name} --suite \
                     rsa-oaep-{bits}`"
                )))
            }
        }
    }

    /// Refuses an existing key that lacks a property on which the caller relies.
    fn check(&self, entry: Entry) -> Result<Entry, Failure> {
        if entry.is_oaep() {
            let own = key_type(&entry)?;
            if self.policy.key_type.as_ref() == Some(&own) {
                return Ok(entry);
            }
            let name = entry.key.name();
            return Err(Failure::invalid(format!("key {name} exists with the type {own}")));
        }
        let entry = self.usage.check(Some(entry))?;
        let is_other_scheme = self.usage == Usage::Signing
            && match (self.kind, Scheme::from_key(&entry.key)?) {
                (Kind::Rsa { bits }, scheme) => scheme != Scheme::Rsa { bits },
                (Kind::Creatable(_, suite), scheme) => {
                    scheme.is_rsa() || entry.key.public().suite != suite
                }
            };
        let difference = if is_other_scheme || Usage::from_entry(&entry) != self.usage {
            format!("with the type {}", key_type(&entry)?)
        } else if self.policy.convergent && !entry.policy.convergent {
            "without convergent_encryption".to_owned()
        } else if self.policy.derived && entry.is_managed && !entry.policy.derived {
            "without derived".to_owned()
        } else if self.policy.derived && !entry.policy.derived {
            let name = entry.key.name();
            format!(
                "without derived: ask an operator for `quorate key describe {name} {TAG_DERIVED}`"
            )
        } else {
            return Ok(entry);
        };
        Err(Failure::invalid(format!("key {} exists {difference}", entry.key.name())))
    }
}

const TAG_DERIVED: &str = "--tag transit.derived=true";
/// Types whose ciphertexts only the server reads, so that a caller cannot depend on their cipher.
const OTHER_CIPHERS: [&str; 3] = ["aes128-gcm96", "chacha20-poly1305", "xchacha20-poly1305"];
const UNKNOWN_TYPE: &str = "unknown key type: a quorum serves aes256-gcm96, ed25519, ecdsa-p256, \
    ecdsa-secp256k1, rsa-2048, rsa-3072, rsa-4096 and hmac, and no larger curves";
