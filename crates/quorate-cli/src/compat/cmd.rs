//! The released handlers.

#![allow(clippy::needless_update, reason = "a new option must need no change here")]

use super::{args::*, convert, findings::Severity, line::context, own};
use crate::{
    commands,
    failure::Failure,
    io::output::{Render, Report},
};
use quorate_client::Role;
use quorate_types::{Action, Hash};
use std::path::Path;

pub mod access {
    use super::*;

    pub async fn grant(global: &Global, args: &KeyGrant) -> Result<Report, Failure> {
        commands::key::access::grant(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn ungrant(global: &Global, args: &KeyUngrant) -> Result<Report, Failure> {
        commands::key::access::ungrant(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn show(global: &Global, name: &str) -> Result<Report, Failure> {
        let args = own::ShowAccess { name: name.into(), ..Default::default() };
        commands::key::access::show(&context(global), &args).await.map(|facts| facts.report())
    }
}

pub mod audit {
    use super::*;

    pub async fn export(global: &Global, args: &AuditExport) -> Result<(), Failure> {
        commands::audit::export::run(&context(global), args).await
    }

    pub async fn query(global: &Global, args: &AuditQuery) -> Result<(), Failure> {
        commands::audit::query::run(&context(global), args).await
    }

    pub async fn reconcile(global: &Global, args: &AuditReconcile) -> Result<Report, Failure> {
        commands::audit::reconcile::run(&context(global), args).await
    }

    pub async fn watch(global: &Global, args: &AuditWatch) -> Result<(), Failure> {
        commands::audit::watch::run(&context(global), args).await
    }

    pub async fn tail(global: &Global, index: u16, count: u32) -> Result<Report, Failure> {
        let args = own::AuditTail { index, count, ..Default::default() };
        commands::audit::tail::tail(&context(global), &args).await
    }
}

pub mod audit_verify {
    use super::*;

    pub async fn verify(global: &Global, args: &AuditVerify) -> Result<Report, Failure> {
        commands::audit::verify::verify(&context(global), args).await
    }
}

pub mod bundle {
    use super::*;

    pub fn init(global: &Global, args: &ClusterInit) -> Result<Report, Failure> {
        commands::cluster::init::bundle::init(&context(global), &convert(args))
            .map(|facts| facts.report())
    }
}

pub mod client {
    use super::*;

    pub async fn add_pasted(
        global: &Global,
        name: &str,
        key: Option<&str>,
        order: &OrderOut,
    ) -> Result<Report, Failure> {
        let args = own::ClientAdd {
            name: name.into(),
            key: key.map(Into::into),
            order: convert(order),
            ..Default::default()
        };
        commands::party::client::add(&context(global), &args).await.map(|facts| facts.report())
    }

    pub async fn revoke_asking(
        global: &Global,
        client: &str,
        yes: bool,
        order: &OrderOut,
    ) -> Result<Report, Failure> {
        let args = own::ClientRevoke {
            client: client.into(),
            yes,
            order: convert(order),
            ..Default::default()
        };
        commands::party::client::revoke(&context(global), &args).await.map(|facts| facts.report())
    }

    pub async fn list(global: &Global) -> Result<Report, Failure> {
        commands::party::client::list(&context(global), &Default::default())
            .await
            .map(|facts| facts.report())
    }

    pub fn id(global: &Global) -> Result<Report, Failure> {
        commands::party::client::id(&context(global)).map(|facts| facts.report())
    }

    pub async fn add(
        global: &Global,
        name: &str,
        key: &str,
        order: &OrderOut,
    ) -> Result<Report, Failure> {
        add_pasted(global, name, Some(key), order).await
    }

    pub async fn revoke(
        global: &Global,
        client: &str,
        order: &OrderOut,
    ) -> Result<Report, Failure> {
        revoke_asking(global, client, true, order).await
    }
}

pub mod cluster {
    use super::*;

    pub fn show(global: &Global) -> Result<Report, Failure> {
        commands::cluster::show::run(&context(global)).map(|facts| facts.report())
    }

    pub async fn examine(
        global: &Global,
        threshold: Option<u16>,
        committee: &[u16],
        check: Option<Severity>,
    ) -> Result<Report, Failure> {
        let args = own::ClusterCheck {
            threshold,
            committee: committee.into(),
            check,
            ..Default::default()
        };
        commands::cluster::check::run(&context(global), &args).await.map(|facts| facts.report())
    }

    pub async fn status_checking(
        global: &Global,
        check: Option<Severity>,
    ) -> Result<Report, Failure> {
        let args = own::ClusterStatus { check, ..Default::default() };
        commands::cluster::status::run(&context(global), &args).await.map(|facts| facts.report())
    }

    pub async fn status(global: &Global) -> Result<Report, Failure> {
        status_checking(global, None).await
    }

    pub fn check(
        global: &Global,
        threshold: Option<u16>,
        indices: &[u16],
    ) -> Result<Report, Failure> {
        let cx = context(global);
        let home = cx.home()?;
        let roster = home.cluster().roster();
        let threshold = threshold
            .or(home.config().threshold)
            .ok_or_else(|| Failure::usage("use --threshold T"))?;
        let committee = crate::compat::compose::committee(roster, indices, threshold)?;
        let (lines, json) = crate::render::ownership(roster, &committee);
        let text = lines.join("\n");
        commands::cluster::check::refuse_concentrated(&cx, roster, &committee, || text.clone())?;
        Ok(Report::new(text, json))
    }
}

pub mod cluster_init {
    use super::*;

    pub fn run(args: &ClusterInit) -> Result<Report, Failure> {
        commands::cluster::init::homes::run(&convert(args)).map(|facts| facts.report())
    }
}

pub mod crypt {
    use super::*;

    pub use crate::commands::data::crypt::context;

    pub async fn encrypt(global: &Global, args: &Encrypt) -> Result<(), Failure> {
        commands::data::crypt::encrypt(&super::context(global), &convert(args)).await
    }

    pub async fn decrypt(global: &Global, args: &Crypt) -> Result<(), Failure> {
        commands::data::crypt::decrypt(&super::context(global), &convert(args)).await
    }

    pub async fn reencrypt(global: &Global, args: &Reencrypt) -> Result<(), Failure> {
        commands::data::crypt::reencrypt(&super::context(global), &convert(args)).await
    }
}

pub mod datakey {
    use super::*;

    pub async fn run(global: &Global, args: &DataKey) -> Result<(), Failure> {
        commands::data::datakey::run(&context(global), &convert(args)).await
    }
}

pub mod derive {
    use super::*;

    pub async fn run(global: &Global, args: &Derive) -> Result<(), Failure> {
        commands::data::derive::run(&context(global), &convert(args)).await
    }
}

pub mod export {
    use super::*;

    pub async fn export(global: &Global, args: &KeyExport) -> Result<Report, Failure> {
        commands::key::export::export(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn run_combine(global: &Global, args: &KeyCombine) -> Result<Report, Failure> {
        commands::key::export::run_combine(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub fn keygen(out: &Path) -> Result<Report, Failure> {
        commands::key::export::keygen(&own::KeyExportKeygen {
            out: out.into(),
            ..Default::default()
        })
        .map(|facts| facts.report())
    }
}

pub mod founding {
    use super::*;

    pub fn run(args: &ClusterInit) -> Result<Report, Failure> {
        commands::cluster::init::run(&convert(args)).map(|facts| facts.report())
    }
}

pub mod group {
    use super::*;

    pub fn issue(global: &Global, args: &Issue) -> Result<Report, Failure> {
        commands::party::group::issue(&context(global), &convert(args)).map(|facts| facts.report())
    }

    pub async fn run(global: &Global, args: &Group) -> Result<Report, Failure> {
        commands::party::group::run(&context(global), &args.clone().try_into()?)
            .await
            .map(|facts| facts.report())
    }
}

pub mod grpc {
    use super::*;

    pub fn pass(global: &Global, name: Option<&str>) -> Result<Report, Failure> {
        let args = own::ClientPass { name: name.map(Into::into), ..Default::default() };
        commands::party::grpc::pass(&context(global), &args).map(|facts| facts.report())
    }

    pub async fn tls_root(global: &Global, name: Option<&str>) -> Result<Report, Failure> {
        let args = own::ClientTlsRoot { name: name.map(Into::into), ..Default::default() };
        commands::party::grpc::tls_root(&context(global), &args).await.map(|facts| facts.report())
    }
}

pub mod import {
    use super::*;

    pub async fn run(global: &Global, args: &KeyImport) -> Result<Report, Failure> {
        commands::key::import::run(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }
}

pub mod key {
    use super::*;

    pub async fn create(global: &Global, args: &KeyCreate) -> Result<Report, Failure> {
        commands::key::create::create(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn list(global: &Global, args: &KeyList) -> Result<Report, Failure> {
        commands::key::list::run(&context(global), &convert(args)).await.map(|facts| facts.report())
    }

    pub async fn show(global: &Global, args: &KeyShow) -> Result<Option<Report>, Failure> {
        commands::key::show::run(&context(global), &convert(args)).await
    }

    pub async fn who_owns(global: &Global, name: &str) -> Result<Report, Failure> {
        let client = context(global).client()?;
        commands::who_owns::owners::Owners::read(&client, name).await.map(|facts| facts.report())
    }
}

pub mod key_state {
    use super::*;

    pub async fn cancel_deletion(global: &Global, args: &KeyNamed) -> Result<Report, Failure> {
        commands::key::state::cancel_deletion(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn describe(global: &Global, args: &KeyDescribe) -> Result<Report, Failure> {
        commands::key::state::describe(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn disable(global: &Global, args: &KeyAble) -> Result<Report, Failure> {
        commands::key::state::disable(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn enable(global: &Global, args: &KeyAble) -> Result<Report, Failure> {
        commands::key::state::enable(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn require(global: &Global, args: &KeyRequire) -> Result<Report, Failure> {
        commands::key::state::require(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn schedule_deletion(global: &Global, args: &KeyDelete) -> Result<Report, Failure> {
        commands::key::state::schedule_deletion(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }
}

pub mod keygen {
    use super::*;

    pub fn run(args: &Keygen, role: Role) -> Result<Report, Failure> {
        commands::party::keygen::run(&convert(args), role).map(|facts| facts.report())
    }
}

pub mod members {
    use super::*;

    pub async fn coordinator(
        global: &Global,
        args: &ClusterCoordinator,
    ) -> Result<Report, Failure> {
        commands::cluster::members::coordinator(&context(global), &args.clone().try_into()?)
            .await
            .map(|facts| facts.report())
    }

    pub async fn operator(global: &Global, args: &ClusterOperator) -> Result<Report, Failure> {
        commands::cluster::members::operator(&context(global), &args.clone().try_into()?)
            .await
            .map(|facts| facts.report())
    }
}

pub mod order {
    use super::*;

    pub use super::{orders as directory, orders_submit as submit_directory, resolve};
    pub use crate::{io::prompt::confirmed, ordering::Fate};

    pub async fn list(global: &Global) -> Result<Report, Failure> {
        commands::order::history::list(&context(global), &Default::default())
            .await
            .map(|facts| facts.report())
    }

    pub async fn show(global: &Global, file: &Path) -> Result<Report, Failure> {
        let args = own::OrderShow { file: file.into(), ..Default::default() };
        commands::order::file::show(&context(global), &args).await
    }

    pub async fn sign(global: &Global, file: &Path, yes: bool) -> Result<Report, Failure> {
        let args = own::OrderSign { file: file.into(), yes, ..Default::default() };
        commands::order::file::sign(&context(global), &args).await
    }

    pub async fn submit_file(global: &Global, file: &Path) -> Result<Report, Failure> {
        let args = own::OrderSubmit { file: file.into(), ..Default::default() };
        commands::order::submit::run(&context(global), &args).await
    }

    pub async fn make(
        operator: &quorate_client::Operator,
        action: Action,
        predecessor: Hash,
        out: &OrderOut,
    ) -> Result<Fate, Failure> {
        let out: own::OrderOut = convert(out);
        let order = operator.draft(action, predecessor, crate::ordering::life(&out));
        crate::ordering::give(operator, &order, &out).await
    }
}

pub mod orders {
    use super::*;

    pub async fn show(global: &Global, dir: &Path) -> Result<Report, Failure> {
        let args = own::OrderShow { file: dir.into(), ..Default::default() };
        commands::order::directory::show(&context(global), &args).await
    }

    pub async fn sign(global: &Global, dir: &Path, yes: bool) -> Result<Report, Failure> {
        let args = own::OrderSign { file: dir.into(), yes, ..Default::default() };
        commands::order::directory::sign(&context(global), &args).await
    }
}

pub mod orders_submit {
    use super::*;

    pub async fn run(global: &Global, dir: &Path, at_once: u16) -> Result<Report, Failure> {
        let args = own::OrderSubmit { file: dir.into(), at_once, ..Default::default() };
        commands::order::submit::run(&context(global), &args).await
    }
}

pub mod paper {
    use super::*;

    pub fn backup(global: &Global, out: Option<&Path>) -> Result<Report, Failure> {
        let args = own::Backup { out: out.map(Into::into), ..Default::default() };
        commands::party::paper::backup(&context(global), &args).map(|facts| facts.report())
    }

    pub fn restore(args: &Restore, role: Role) -> Result<Report, Failure> {
        commands::party::paper::restore(&convert(args), role).map(|facts| facts.report())
    }
}

pub mod plan {
    use super::*;

    pub async fn apply(global: &Global, args: &ClusterApply) -> Result<Report, Failure> {
        commands::cluster::plan::apply(&context(global), &convert(args)).await
    }

    pub async fn plan(global: &Global) -> Result<Report, Failure> {
        commands::cluster::plan::plan(&context(global)).await.map(|facts| facts.report())
    }
}

pub mod resolve {
    use super::*;

    pub async fn run(
        global: &Global,
        stays: &str,
        falls: &str,
        order: &OrderOut,
    ) -> Result<Report, Failure> {
        let args = own::OrderResolve {
            stays: stays.into(),
            falls: falls.into(),
            order: convert(order),
            ..Default::default()
        };
        commands::order::resolve::run(&context(global), &args).await.map(|facts| facts.report())
    }
}

pub mod roster {
    use super::*;

    pub async fn add(global: &Global, node: &NodeFile, out: &RosterOut) -> Result<Report, Failure> {
        let args = own::ClusterAdd { node: convert(node), out: convert(out), ..Default::default() };
        commands::cluster::roster::nodes::add(&context(global), &args)
            .await
            .map(|facts| facts.report())
    }

    pub async fn endpoint(
        global: &Global,
        index: u16,
        endpoint: &str,
        out: &RosterOut,
    ) -> Result<Report, Failure> {
        let args = own::ClusterEndpoint {
            index,
            endpoint: endpoint.into(),
            out: convert(out),
            ..Default::default()
        };
        commands::cluster::roster::nodes::endpoint(&context(global), &args)
            .await
            .map(|facts| facts.report())
    }

    pub async fn remove(
        global: &Global,
        index: u16,
        losing: &Losing,
        out: &RosterOut,
    ) -> Result<Report, Failure> {
        let args = own::ClusterRemove {
            index,
            losing: convert(losing),
            out: convert(out),
            ..Default::default()
        };
        commands::cluster::roster::nodes::remove(&context(global), &args)
            .await
            .map(|facts| facts.report())
    }

    pub async fn replace(
        global: &Global,
        index: u16,
        node: &NodeFile,
        losing: &Losing,
        out: &RosterOut,
    ) -> Result<Report, Failure> {
        let args = own::ClusterReplace {
            index,
            node: convert(node),
            losing: convert(losing),
            out: convert(out),
            ..Default::default()
        };
        commands::cluster::roster::nodes::replace(&context(global), &args)
            .await
            .map(|facts| facts.report())
    }

    pub async fn sign(global: &Global, file: &Path, yes: bool) -> Result<Report, Failure> {
        let args = own::ClusterSign { file: file.into(), yes, ..Default::default() };
        commands::cluster::roster::sign(&context(global), &args).await
    }

    pub async fn submit(global: &Global, file: &Path) -> Result<Report, Failure> {
        let args = own::ClusterSubmit { file: file.into(), ..Default::default() };
        commands::cluster::roster::submit(&context(global), &args).await.map(|facts| facts.report())
    }
}

pub mod roster_resolve {
    use super::*;

    pub async fn run(
        global: &Global,
        stays: Option<&str>,
        how: &Changing,
    ) -> Result<Report, Failure> {
        let args = own::ClusterResolve {
            stays: stays.map(Into::into),
            how: convert(how),
            ..Default::default()
        };
        commands::cluster::roster::resolve::run(&context(global), &args)
            .await
            .map(|facts| facts.report())
    }
}

pub mod rotate {
    use super::*;

    pub async fn run(global: &Global, args: &KeyRotate) -> Result<Report, Failure> {
        commands::key::rotate::run(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }
}

pub mod schedule_rotation {
    use super::*;

    pub async fn run(global: &Global, args: &KeyScheduleRotation) -> Result<Report, Failure> {
        commands::key::schedule_rotation::run(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }
}

pub mod share {
    use super::*;

    pub use super::{share_overview as overview, share_status as status};

    pub async fn drain(global: &Global, args: &ShareDrain) -> Result<Report, Failure> {
        commands::share::moves::drain(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn refresh(global: &Global, args: &ShareRefresh) -> Result<Report, Failure> {
        commands::share::moves::refresh(&context(global), &convert(args)).await
    }

    pub async fn repair(global: &Global, args: &ShareRepair) -> Result<Report, Failure> {
        commands::share::moves::repair(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn reshare(global: &Global, args: &ShareReshare) -> Result<Report, Failure> {
        commands::share::moves::reshare(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }

    pub async fn schedule(global: &Global, args: &ShareSchedule) -> Result<Report, Failure> {
        commands::share::moves::schedule(&context(global), &convert(args)).await
    }
}

pub mod share_overview {
    use super::*;

    pub async fn run(global: &Global, args: &ShareStatus) -> Result<Report, Failure> {
        commands::share::overview::run(&context(global), &convert(args))
            .await
            .map(|facts| facts.report())
    }
}

pub mod share_status {
    use super::*;

    pub async fn run(global: &Global, key: &str) -> Result<Report, Failure> {
        run_checking(global, key, None).await
    }

    pub async fn run_checking(
        global: &Global,
        key: &str,
        check: Option<Severity>,
    ) -> Result<Report, Failure> {
        let args = own::ShareStatus { check, ..Default::default() };
        commands::share::status::run(&context(global), key, &args).await.map(|facts| facts.report())
    }
}

pub mod sign {
    use super::*;

    pub use super::verify::run as verify;

    pub async fn sign(global: &Global, args: &Sign) -> Result<(), Failure> {
        commands::sign::run(&context(global), &convert(args)).await
    }
}

pub mod verify {
    use super::*;

    pub async fn run(global: &Global, args: &Verify) -> Result<Option<Report>, Failure> {
        commands::sign::verify::run(&context(global), &convert(args)).await
    }
}

pub mod witnesses {
    use super::*;

    pub async fn show(global: &Global) -> Result<Report, Failure> {
        commands::audit::witnesses::show(&context(global)).await
    }
}
