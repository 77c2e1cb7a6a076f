//! The released handlers.

#![allow(clippy::needless_update, reason = "a new option must need no change here")]

use super::{
    args::*,
    convert,
    findings::Severity,
    line::context,
    output::{Report, report},
    own,
};
use crate::{commands, failure::Failure};
use quorate_client::Role;
use quorate_types::{Action, Hash};
use std::path::Path;

pub mod access {
    use super::*;

    pub async fn grant(global: &Global, args: &KeyGrant) -> Result<Report, Failure> {
        Ok(report(commands::key::access::grant(&context(global), &convert(args)).await?))
    }

    pub async fn ungrant(global: &Global, args: &KeyUngrant) -> Result<Report, Failure> {
        Ok(report(commands::key::access::ungrant(&context(global), &convert(args)).await?))
    }

    pub async fn show(global: &Global, name: &str) -> Result<Report, Failure> {
        let args = own::ShowAccess { name: name.into(), ..Default::default() };
        Ok(report(commands::key::access::show(&context(global), &args).await?))
    }
}

pub mod audit {
    use super::*;

    pub async fn export(global: &Global, args: &AuditExport) -> Result<(), Failure> {
        Ok(commands::audit::export::run(&context(global), args).await?)
    }

    pub async fn query(global: &Global, args: &AuditQuery) -> Result<(), Failure> {
        Ok(commands::audit::query::run(&context(global), args).await?)
    }

    pub async fn reconcile(global: &Global, args: &AuditReconcile) -> Result<Report, Failure> {
        Ok(commands::audit::reconcile::run(&context(global), args).await?.into())
    }

    pub async fn watch(global: &Global, args: &AuditWatch) -> Result<(), Failure> {
        Ok(commands::audit::watch::run(&context(global), args).await?)
    }

    pub async fn tail(global: &Global, index: u16, count: u32) -> Result<Report, Failure> {
        let args = own::AuditTail { index, count, ..Default::default() };
        Ok(commands::audit::tail::tail(&context(global), &args).await?.into())
    }
}

pub mod audit_verify {
    use super::*;

    pub async fn verify(global: &Global, args: &AuditVerify) -> Result<Report, Failure> {
        Ok(commands::audit::verify::verify(&context(global), args).await?.into())
    }
}

pub mod bundle {
    use super::*;

    pub fn init(global: &Global, args: &ClusterInit) -> Result<Report, Failure> {
        Ok(report(commands::cluster::init::bundle::init(&context(global), &convert(args))?))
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
        Ok(report(commands::party::client::add(&context(global), &args).await?))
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
        Ok(report(commands::party::client::revoke(&context(global), &args).await?))
    }

    pub async fn list(global: &Global) -> Result<Report, Failure> {
        Ok(report(commands::party::client::list(&context(global), &Default::default()).await?))
    }

    pub fn id(global: &Global) -> Result<Report, Failure> {
        Ok(report(commands::party::client::id(&context(global))?))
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
        Ok(report(commands::cluster::show::run(&context(global))?))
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
        Ok(report(commands::cluster::check::run(&context(global), &args).await?))
    }

    pub async fn status_checking(
        global: &Global,
        check: Option<Severity>,
    ) -> Result<Report, Failure> {
        let args = own::ClusterStatus { check, ..Default::default() };
        Ok(report(commands::cluster::status::run(&context(global), &args).await?))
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
        Ok(report(commands::cluster::init::homes::run(&convert(args))?))
    }
}

pub mod crypt {
    use super::*;

    pub fn context(pairs: &[String]) -> Result<quorate_types::EncryptionContext, Failure> {
        Ok(commands::data::crypt::context(pairs)?)
    }

    pub async fn encrypt(global: &Global, args: &Encrypt) -> Result<(), Failure> {
        Ok(commands::data::crypt::encrypt(&super::context(global), &convert(args)).await?)
    }

    pub async fn decrypt(global: &Global, args: &Crypt) -> Result<(), Failure> {
        Ok(commands::data::crypt::decrypt(&super::context(global), &convert(args)).await?)
    }

    pub async fn reencrypt(global: &Global, args: &Reencrypt) -> Result<(), Failure> {
        Ok(commands::data::crypt::reencrypt(&super::context(global), &convert(args)).await?)
    }
}

pub mod datakey {
    use super::*;

    pub async fn run(global: &Global, args: &DataKey) -> Result<(), Failure> {
        Ok(commands::data::datakey::run(&context(global), &convert(args)).await?)
    }
}

pub mod derive {
    use super::*;

    pub async fn run(global: &Global, args: &Derive) -> Result<(), Failure> {
        Ok(commands::data::derive::run(&context(global), &convert(args)).await?)
    }
}

pub mod export {
    use super::*;

    pub async fn export(global: &Global, args: &KeyExport) -> Result<Report, Failure> {
        Ok(report(commands::key::export::export(&context(global), &convert(args)).await?))
    }

    pub async fn run_combine(global: &Global, args: &KeyCombine) -> Result<Report, Failure> {
        Ok(report(commands::key::export::run_combine(&context(global), &convert(args)).await?))
    }

    pub fn keygen(out: &Path) -> Result<Report, Failure> {
        Ok(report(commands::key::export::keygen(&own::KeyExportKeygen {
            out: out.into(),
            ..Default::default()
        })?))
    }
}

pub mod founding {
    use super::*;

    pub fn run(args: &ClusterInit) -> Result<Report, Failure> {
        Ok(report(commands::cluster::init::run(&convert(args))?))
    }
}

pub mod group {
    use super::*;

    pub fn issue(global: &Global, args: &Issue) -> Result<Report, Failure> {
        Ok(report(commands::party::group::issue(&context(global), &convert(args))?))
    }

    pub async fn run(global: &Global, args: &Group) -> Result<Report, Failure> {
        Ok(report(commands::party::group::run(&context(global), &args.clone().try_into()?).await?))
    }
}

pub mod grpc {
    use super::*;

    pub fn pass(global: &Global, name: Option<&str>) -> Result<Report, Failure> {
        let args = own::ClientPass { name: name.map(Into::into), ..Default::default() };
        Ok(report(commands::party::grpc::pass(&context(global), &args)?))
    }

    pub async fn tls_root(global: &Global, name: Option<&str>) -> Result<Report, Failure> {
        let args = own::ClientTlsRoot { name: name.map(Into::into), ..Default::default() };
        Ok(report(commands::party::grpc::tls_root(&context(global), &args).await?))
    }
}

pub mod import {
    use super::*;

    pub async fn run(global: &Global, args: &KeyImport) -> Result<Report, Failure> {
        Ok(report(commands::key::import::run(&context(global), &convert(args)).await?))
    }
}

pub mod key {
    use super::*;

    pub async fn create(global: &Global, args: &KeyCreate) -> Result<Report, Failure> {
        Ok(report(commands::key::create::create(&context(global), &convert(args)).await?))
    }

    pub async fn list(global: &Global, args: &KeyList) -> Result<Report, Failure> {
        Ok(report(commands::key::list::run(&context(global), &convert(args)).await?))
    }

    pub async fn show(global: &Global, args: &KeyShow) -> Result<Option<Report>, Failure> {
        Ok(commands::key::show::run(&context(global), &convert(args)).await?.map(Into::into))
    }

    pub async fn who_owns(global: &Global, name: &str) -> Result<Report, Failure> {
        let client = context(global).client()?;
        Ok(report(commands::who_owns::owners::Owners::read(&client, name).await?))
    }
}

pub mod key_state {
    use super::*;

    pub async fn cancel_deletion(global: &Global, args: &KeyNamed) -> Result<Report, Failure> {
        Ok(report(commands::key::state::cancel_deletion(&context(global), &convert(args)).await?))
    }

    pub async fn describe(global: &Global, args: &KeyDescribe) -> Result<Report, Failure> {
        Ok(report(commands::key::state::describe(&context(global), &convert(args)).await?))
    }

    pub async fn disable(global: &Global, args: &KeyAble) -> Result<Report, Failure> {
        Ok(report(commands::key::state::disable(&context(global), &convert(args)).await?))
    }

    pub async fn enable(global: &Global, args: &KeyAble) -> Result<Report, Failure> {
        Ok(report(commands::key::state::enable(&context(global), &convert(args)).await?))
    }

    pub async fn require(global: &Global, args: &KeyRequire) -> Result<Report, Failure> {
        Ok(report(commands::key::state::require(&context(global), &convert(args)).await?))
    }

    pub async fn schedule_deletion(global: &Global, args: &KeyDelete) -> Result<Report, Failure> {
        Ok(report(commands::key::state::schedule_deletion(&context(global), &convert(args)).await?))
    }
}

pub mod keygen {
    use super::*;

    pub fn run(args: &Keygen, role: Role) -> Result<Report, Failure> {
        Ok(report(commands::party::keygen::run(&convert(args), role)?))
    }
}

pub mod members {
    use super::*;

    pub async fn coordinator(
        global: &Global,
        args: &ClusterCoordinator,
    ) -> Result<Report, Failure> {
        Ok(report(
            commands::cluster::members::coordinator(&context(global), &args.clone().try_into()?)
                .await?,
        ))
    }

    pub async fn operator(global: &Global, args: &ClusterOperator) -> Result<Report, Failure> {
        Ok(report(
            commands::cluster::members::operator(&context(global), &args.clone().try_into()?)
                .await?,
        ))
    }
}

pub mod order {
    use super::*;

    pub use super::{orders as directory, orders_submit as submit_directory, resolve};
    pub use crate::ordering::Fate;

    pub fn confirmed(question: &str) -> Result<bool, Failure> {
        Ok(crate::io::prompt::confirmed(question)?)
    }

    pub async fn list(global: &Global) -> Result<Report, Failure> {
        Ok(report(commands::order::history::list(&context(global), &Default::default()).await?))
    }

    pub async fn show(global: &Global, file: &Path) -> Result<Report, Failure> {
        let args = own::OrderShow { file: file.into(), ..Default::default() };
        Ok(commands::order::file::show(&context(global), &args).await?.into())
    }

    pub async fn sign(global: &Global, file: &Path, yes: bool) -> Result<Report, Failure> {
        let args = own::OrderSign { file: file.into(), yes, ..Default::default() };
        Ok(commands::order::file::sign(&context(global), &args).await?.into())
    }

    pub async fn submit_file(global: &Global, file: &Path) -> Result<Report, Failure> {
        let args = own::OrderSubmit { file: file.into(), ..Default::default() };
        Ok(commands::order::submit::run(&context(global), &args).await?.into())
    }

    pub async fn make(
        operator: &quorate_client::Operator,
        action: Action,
        predecessor: Hash,
        out: &OrderOut,
    ) -> Result<Fate, Failure> {
        let out: own::OrderOut = convert(out);
        let order = operator.draft(action, predecessor, crate::ordering::life(&out));
        Ok(crate::ordering::give(operator, &order, &out).await?)
    }
}

pub mod orders {
    use super::*;

    pub async fn show(global: &Global, dir: &Path) -> Result<Report, Failure> {
        let args = own::OrderShow { file: dir.into(), ..Default::default() };
        Ok(commands::order::directory::show(&context(global), &args).await?.into())
    }

    pub async fn sign(global: &Global, dir: &Path, yes: bool) -> Result<Report, Failure> {
        let args = own::OrderSign { file: dir.into(), yes, ..Default::default() };
        Ok(commands::order::directory::sign(&context(global), &args).await?.into())
    }
}

pub mod orders_submit {
    use super::*;

    pub async fn run(global: &Global, dir: &Path, at_once: u16) -> Result<Report, Failure> {
        let args = own::OrderSubmit { file: dir.into(), at_once, ..Default::default() };
        Ok(commands::order::submit::run(&context(global), &args).await?.into())
    }
}

pub mod paper {
    use super::*;

    pub fn backup(global: &Global, out: Option<&Path>) -> Result<Report, Failure> {
        let args = own::Backup { out: out.map(Into::into), ..Default::default() };
        Ok(report(commands::party::paper::backup(&context(global), &args)?))
    }

    pub fn restore(args: &Restore, role: Role) -> Result<Report, Failure> {
        Ok(report(commands::party::paper::restore(&convert(args), role)?))
    }
}

pub mod plan {
    use super::*;

    pub async fn apply(global: &Global, args: &ClusterApply) -> Result<Report, Failure> {
        Ok(commands::cluster::plan::apply(&context(global), &convert(args)).await?.into())
    }

    pub async fn plan(global: &Global) -> Result<Report, Failure> {
        Ok(report(commands::cluster::plan::plan(&context(global)).await?))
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
        Ok(report(commands::order::resolve::run(&context(global), &args).await?))
    }
}

pub mod roster {
    use super::*;

    pub async fn add(global: &Global, node: &NodeFile, out: &RosterOut) -> Result<Report, Failure> {
        let args = own::ClusterAdd { node: convert(node), out: convert(out), ..Default::default() };
        Ok(report(commands::cluster::roster::nodes::add(&context(global), &args).await?))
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
        Ok(report(commands::cluster::roster::nodes::endpoint(&context(global), &args).await?))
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
        Ok(report(commands::cluster::roster::nodes::remove(&context(global), &args).await?))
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
        Ok(report(commands::cluster::roster::nodes::replace(&context(global), &args).await?))
    }

    pub async fn sign(global: &Global, file: &Path, yes: bool) -> Result<Report, Failure> {
        let args = own::ClusterSign { file: file.into(), yes, ..Default::default() };
        Ok(commands::cluster::roster::sign(&context(global), &args).await?.into())
    }

    pub async fn submit(global: &Global, file: &Path) -> Result<Report, Failure> {
        let args = own::ClusterSubmit { file: file.into(), ..Default::default() };
        Ok(report(commands::cluster::roster::submit(&context(global), &args).await?))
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
        Ok(report(commands::cluster::roster::resolve::run(&context(global), &args).await?))
    }
}

pub mod rotate {
    use super::*;

    pub async fn run(global: &Global, args: &KeyRotate) -> Result<Report, Failure> {
        Ok(report(commands::key::rotate::run(&context(global), &convert(args)).await?))
    }
}

pub mod schedule_rotation {
    use super::*;

    pub async fn run(global: &Global, args: &KeyScheduleRotation) -> Result<Report, Failure> {
        Ok(report(commands::key::schedule_rotation::run(&context(global), &convert(args)).await?))
    }
}

pub mod share {
    use super::*;

    pub use super::{share_overview as overview, share_status as status};

    pub async fn drain(global: &Global, args: &ShareDrain) -> Result<Report, Failure> {
        Ok(report(commands::share::moves::drain(&context(global), &convert(args)).await?))
    }

    pub async fn refresh(global: &Global, args: &ShareRefresh) -> Result<Report, Failure> {
        Ok(commands::share::moves::refresh(&context(global), &convert(args)).await?.into())
    }

    pub async fn repair(global: &Global, args: &ShareRepair) -> Result<Report, Failure> {
        Ok(report(commands::share::moves::repair(&context(global), &convert(args)).await?))
    }

    pub async fn reshare(global: &Global, args: &ShareReshare) -> Result<Report, Failure> {
        Ok(report(commands::share::moves::reshare(&context(global), &convert(args)).await?))
    }

    pub async fn schedule(global: &Global, args: &ShareSchedule) -> Result<Report, Failure> {
        Ok(commands::share::moves::schedule(&context(global), &convert(args)).await?.into())
    }
}

pub mod share_overview {
    use super::*;

    pub async fn run(global: &Global, args: &ShareStatus) -> Result<Report, Failure> {
        Ok(report(commands::share::overview::run(&context(global), &convert(args)).await?))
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
        Ok(report(commands::share::status::run(&context(global), key, &args).await?))
    }
}

pub mod sign {
    use super::*;

    pub use super::verify::run as verify;

    pub async fn sign(global: &Global, args: &Sign) -> Result<(), Failure> {
        Ok(commands::sign::run(&context(global), &convert(args)).await?)
    }
}

pub mod verify {
    use super::*;

    pub async fn run(global: &Global, args: &Verify) -> Result<Option<Report>, Failure> {
        Ok(commands::sign::verify::run(&context(global), &convert(args)).await?.map(Into::into))
    }
}

pub mod witnesses {
    use super::*;

    pub async fn show(global: &Global) -> Result<Report, Failure> {
        Ok(commands::audit::witnesses::show(&context(global)).await?.into())
    }
}
