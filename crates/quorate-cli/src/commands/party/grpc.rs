//! `quorate client tls-root|pass`: what clients of other gRPC libraries need beside the home.

use crate::{
    context::{self, Context},
    error::Failure,
    io::output::Render,
    time,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::Args;
use quorate_types::{CoordinatorEntry, Format, Millis, PartyName, Pass, pass::MAX_PASS_TTL};
use serde_json::{Value, json};

#[derive(Debug, Default, Args)]
pub(crate) struct ClientTlsRoot {
    /// Only this coordinator, by its name in the roster
    #[arg(long = "for", value_name = "NAME")]
    pub(crate) name: Option<String>,
}

/// Writes the root certificate of one coordinator or of each to the home.
///
/// # Errors
/// Fails if a coordinator does not answer, after the roots of the others were written.
pub(crate) async fn tls_root(cx: &Context, args: &ClientTlsRoot) -> Result<Roots, Failure> {
    let coordinator = args.name.as_deref();
    let home = cx.home()?;
    let client = cx.client()?;
    let cluster = client.cluster();
    let coordinators = &cluster.roster().coordinators[..];
    let chosen = match coordinator {
        Some(_) => std::slice::from_ref(choose(coordinators, coordinator)?),
        None => coordinators,
    };
    let mut files = Vec::new();
    let mut failed = None;
    for CoordinatorEntry { name, .. } in chosen {
        match client.tls_root(name).await {
            Ok(pem) => {
                let stored = home.keep_tls_root(name, &pem);
                let path = stored.map_err(quorate_client::Error::from)?.display().to_string();
                files.push((name.clone(), path));
            }
            // Continue, so that one outage does not cost the other coordinators' files.
            Err(error) => failed = Some(Failure::from(error)),
        }
    }
    Ok(Roots { files, failed })
}

pub(crate) struct Roots {
    /// Each coordinator with the path of its root.
    files: Vec<(PartyName, String)>,
    failed: Option<Failure>,
}

impl Render for Roots {
    fn text(&self) -> String {
        self.files.iter().map(|(_, path)| format!("wrote {path}")).collect::<Vec<_>>().join("\n")
    }

    fn json(&self) -> Value {
        let files = (self.files.iter())
            .map(|(name, path)| json!({ "coordinator": name.as_str(), "path": path }));
        json!({ "files": files.collect::<Value>() })
    }

    fn ends(&self) -> Option<Failure> {
        self.failed.clone()
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct ClientPass {
    /// The coordinator that will be called, by its name in the roster (default: the only one)
    #[arg(long = "for", value_name = "NAME")]
    pub(crate) name: Option<String>,
}

/// Signs a pass under the home's key.
///
/// # Errors
/// Fails if the coordinator is unknown, or the roster has several and none is named.
pub(crate) fn pass(cx: &Context, args: &ClientPass) -> Result<PassReport, Failure> {
    let coordinator = args.name.as_deref();
    let home = cx.home()?;
    let cluster = home.cluster();
    let coordinator = choose(&cluster.roster().coordinators, coordinator)?;
    let identity = context::identity(&home)?;
    let now = time::now();
    // Bound to one coordinator's key, so that it cannot replay the pass to another.
    let pass = Pass::sign(&identity, coordinator.tls_key, now, MAX_PASS_TTL, cluster.fingerprint());
    let expires_at = now.plus(u64::from(MAX_PASS_TTL));
    Ok(PassReport { pass, coordinator: coordinator.name.clone(), expires_at })
}

pub(crate) struct PassReport {
    pass: Pass,
    coordinator: PartyName,
    expires_at: Millis,
}

impl Render for PassReport {
    fn text(&self) -> String {
        STANDARD.encode(self.pass.to_bytes())
    }

    fn json(&self) -> Value {
        json!({
            "pass": self.text(), "coordinator": self.coordinator.as_str(),
            "expires_at": self.expires_at.0,
        })
    }
}

fn choose<'a>(
    coordinators: &'a [CoordinatorEntry],
    name: Option<&str>,
) -> Result<&'a CoordinatorEntry, Failure> {
    let chosen = match (name, coordinators) {
        // With a single coordinator, the name can be left out.
        (None, [only]) => Some(only),
        (None, _) => None,
        (Some(name), all) => all.iter().find(|entry| entry.name.as_str() == name),
    };
    chosen.ok_or_else(|| {
        let names: Vec<&str> = coordinators.iter().map(|entry| entry.name.as_str()).collect();
        Failure::usage(format!("name the coordinator with --for: {}", names.join(", ")))
    })
}
