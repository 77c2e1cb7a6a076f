//! `quorate cluster init`, and its question on a terminal: how to survive the loss of the only
//! operator.

pub(crate) mod bundle;
mod cards;
pub(crate) mod first_file;
pub(crate) mod homes;
pub mod layout;

use self::homes::InitReport;
use crate::{commands::party::paper, error::Failure};
use clap::Args;
use std::{
    io::{IsTerminal, Write},
    path::PathBuf,
};

const QUESTION: &str = "\
One operator signs every change. If that key is lost, nothing can be changed any more.
  3      make three operators, of whom two sign
  paper  keep the key on paper too: writes a page to print
  Enter  leave it at one
? ";

#[derive(Debug, Clone, Default, Args)]
#[command(group = clap::ArgGroup::new("kind").required(true).args(["cards", "local", "node_file"]))]
pub(crate) struct ClusterInit {
    /// The enrolment files (.card) of nodes, coordinators, operators and clients, or directories of
    /// them
    pub(crate) cards: Vec<PathBuf>,
    /// Create a cluster of N nodes on this machine, on free loopback ports
    #[arg(long, value_name = "N")]
    pub(crate) local: Option<u16>,
    /// A node's enrolment file (.card), from `quorate-node init --public-out` (repeat)
    #[arg(long, value_name = "FILE", num_args = 1..)]
    pub(crate) node_file: Vec<PathBuf>,
    /// A coordinator's enrolment file (.card), from `quorate-coordinator init --public-out`
    /// (repeat)
    #[arg(long, value_name = "FILE", num_args = 1.., requires = "node_file")]
    pub(crate) coordinator_file: Vec<PathBuf>,
    /// An operator's operator.card, or NAME=KEY, from `quorate operator keygen` (repeat);
    /// by default one operator is created under --dir
    #[arg(long, value_name = "NAME=KEY", requires = "node_file")]
    pub(crate) operator: Vec<String>,
    /// Number of operators in a local cluster
    #[arg(long, value_name = "K", requires = "local", value_parser = clap::value_parser!(u16).range(1..=32))]
    pub(crate) operators: Option<u16>,
    /// Number of coordinators in a local cluster (default: 2, so that one may fail)
    #[arg(long, value_name = "C", requires = "local", value_parser = clap::value_parser!(u16).range(1..=16))]
    pub(crate) coordinators: Option<u16>,
    /// Number of operators that must sign an order (default: more than half)
    #[arg(long, value_name = "M")]
    pub(crate) quorum: Option<u16>,
    /// Default number of nodes needed to use a key
    #[arg(long, value_name = "T")]
    pub(crate) threshold: u16,
    /// The directory for the new homes; not with CARDS
    #[arg(long, value_name = "DIR", required_unless_present = "cards", default_value = ".")]
    #[arg(hide_default_value = true, conflicts_with = "cards")]
    pub(crate) dir: PathBuf,
    /// The cluster's name
    #[arg(long, default_value = "quorate")]
    pub(crate) name: String,
    /// Name of the operator created under --dir
    #[arg(long, default_value = "operator-1", conflicts_with = "cards")]
    pub(crate) operator_name: String,
    /// Name of the client created under --dir
    #[arg(long, default_value = "client", conflicts_with = "cards")]
    pub(crate) client_name: String,
    /// Also write the roster to this new file. With CARDS it receives the bundle (default:
    /// cluster.bundle)
    #[arg(long, value_name = "FILE")]
    pub(crate) roster_out: Option<PathBuf>,
    /// Also write the first orders into this directory, for the nodes. They add the client, and
    /// refresh all shares every 30 days
    #[arg(long, value_name = "DIR", conflicts_with = "cards")]
    pub(crate) orders_out: Option<PathBuf>,
    /// Whether the cluster ends with its command, and so needs no refresh rule.
    #[arg(skip)]
    pub(crate) is_scratch: bool,
}

impl ClusterInit {
    /// A cluster of `n` nodes on this machine, with one operator and one client.
    pub(crate) fn local(dir: PathBuf, n: u16, threshold: u16) -> Self {
        Self {
            cards: Vec::new(),
            local: Some(n),
            node_file: Vec::new(),
            coordinator_file: Vec::new(),
            operator: Vec::new(),
            operators: None,
            coordinators: None,
            quorum: None,
            threshold,
            dir,
            name: "local".into(),
            operator_name: "operator-1".into(),
            client_name: "client".into(),
            roster_out: None,
            orders_out: None,
            is_scratch: false,
        }
    }
}

/// Creates the cluster. Without a terminal it asks nothing, and follows `--operators`.
///
/// # Errors
/// As [`homes::run`].
pub(crate) fn run(args: &ClusterInit) -> Result<InitReport, Failure> {
    let single_operator = args.local.is_some() && args.operators.is_none();
    // The question goes to stderr. If that is redirected, the command would seem to hang.
    let terminal = std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
    let mut answer = if single_operator && terminal { ask(QUESTION)? } else { String::new() };
    // The end of input reads as an empty answer, and so ends this loop too.
    while !["3", "paper", ""].contains(&answer.as_str()) {
        answer = ask("3, paper or Enter? ")?;
    }
    let mut args = args.clone();
    if answer == "3" {
        args.operators = Some(3);
    }
    let mut report = homes::run(&args)?;
    if answer == "paper" {
        let page: PathBuf = args.dir.join("operator-1.paper.txt");
        report.backup = Some(paper::backup_plain(&args.dir.join("operator-1"), &page)?);
    }
    Ok(report)
}

fn ask(question: &str) -> Result<String, Failure> {
    eprint!("{question}");
    let _ = std::io::stderr().flush();
    let mut line = String::new();
    quorate_host::bounded::read_answer(&mut line).map_err(|e| Failure::io("stdin", &e))?;
    Ok(line.trim().to_lowercase())
}
