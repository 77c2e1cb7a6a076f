//! `quorate cluster show`: the roster of the home.

use crate::{
    context::Context,
    error::Failure,
    io::output::{Render, table},
    render,
};
use quorate_types::Cluster;
use serde_json::{Value, json};

pub(crate) fn run(cx: &Context) -> Result<ShowReport, Failure> {
    Ok(ShowReport { cluster: cx.home()?.cluster().clone() })
}

pub(crate) struct ShowReport {
    cluster: Cluster,
}

impl Render for ShowReport {
    fn text(&self) -> String {
        let (cluster, roster) = (&self.cluster, self.cluster.roster());
        let mut lines = vec![
            format!("cluster      {}", roster.cluster),
            format!("fingerprint  {}", cluster.fingerprint()),
            format!("roster       version {}, {}", roster.version, render::time(roster.written_at)),
        ];
        let mut rows = vec![
            ["NODE", "NAME", "ENDPOINT", "PROVIDER", "LOCATION", "HOME"].map(String::from).to_vec(),
        ];
        rows.extend(roster.nodes.iter().map(|n| {
            vec![
                n.index.to_string(),
                n.name.to_string(),
                n.endpoint.to_string(),
                n.provider.to_string(),
                n.location.to_string(),
                n.home.to_string(),
            ]
        }));
        lines.push(table(&rows));
        for c in &roster.coordinators {
            lines.push(format!("coordinator  {} at {}", c.name, c.endpoint));
        }
        for o in &roster.operators {
            lines.push(format!(
                "operator     {} {}",
                o.plain_name(),
                render::roster::operator_keys(o)
            ));
        }
        lines.push(format!("orders       need {} of these operators", roster.quorum));
        let (changes, _) = render::roster_history::describe(cluster);
        lines.extend(changes);
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let (cluster, roster) = (&self.cluster, self.cluster.roster());
        let (_, history) = render::roster_history::describe(cluster);
        json!({
            "history": history,
            "cluster": roster.cluster.as_str(),
            "fingerprint": cluster.fingerprint().to_string(),
            "version": roster.version,
            "nodes": roster.nodes.iter().map(|n| json!({
                "index": n.index.get(), "name": n.name.as_str(), "endpoint": n.endpoint.as_str(),
                "provider": n.provider.as_str(), "location": n.location.as_str(),
                "home": n.home.as_str(), "identity": n.identity.to_string(),
            })).collect::<Vec<_>>(),
            "coordinators": roster.coordinators.iter().map(|c| json!({
                "name": c.name.as_str(), "endpoint": c.endpoint.as_str(),
                "tls_key": c.tls_key.to_string(),
            })).collect::<Vec<_>>(),
            "operators": roster.operators.iter().map(|o| json!({
                "name": o.plain_name().as_str(), "key": o.key.to_string(),
                "ssh_key": o.ssh_fingerprint(),
            })).collect::<Vec<_>>(),
            "quorum": roster.quorum,
        })
    }
}
