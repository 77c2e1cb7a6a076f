//! The private argument types, under the names of their mirrors.

pub(super) use crate::{
    commands::{
        audit::{Audit, tail::AuditTail},
        canary::{
            CanaryAppoint, CanaryApprove, CanaryCommand, CanarySign, CanarySubmit, CanaryWithdraw,
        },
        cluster::{
            Cluster,
            check::ClusterCheck,
            init::ClusterInit,
            members::{
                ClusterCoordinator, ClusterOperator, CoordinatorAdd, CoordinatorEndpoint,
                CoordinatorFile, CoordinatorRemove, CoordinatorReplace, OperatorAdd,
                OperatorRemove, OperatorReplace, OperatorThreshold, Quorum,
            },
            plan::ClusterApply,
            roster::{
                Changing, ClusterSign, ClusterSubmit, Losing, RosterOut,
                nodes::{ClusterAdd, ClusterEndpoint, ClusterRemove, ClusterReplace, NodeFile},
                resolve::ClusterResolve,
            },
            status::ClusterStatus,
        },
        data::{
            crypt::{Ciphertext, Crypt, Decrypt, Encrypt, Reencrypt},
            datakey::DataKey,
            derive::Derive,
        },
        key::{
            Key,
            access::{GrantArgs, KeyUngrant, ShowAccess},
            create::{Create, KeyCreate},
            export::{KeyCombine, KeyExport, KeyExportKeygen},
            import::KeyImport,
            list::KeyList,
            rotate::{KeyRotate, NewVersion},
            schedule_rotation::KeyScheduleRotation,
            show::KeyShow,
            state::{KeyAble, KeyDelete, KeyDescribe, KeyNamed, KeyRequire},
        },
        order::{
            Order,
            file::{OrderShow, OrderSign},
            resolve::OrderResolve,
            submit::OrderSubmit,
        },
        party::{
            Client, Operator,
            client::{ClientAdd, ClientRevoke},
            group::{Group, GroupAdd, GroupIssuer, GroupRemove, Issue},
            grpc::{ClientPass, ClientTlsRoot},
            keygen::Keygen,
            paper::{Backup, Restore},
        },
        share::{
            Share,
            moves::{
                Many, ShareDrain, ShareHow, ShareRefresh, ShareRepair, ShareReshare, ShareSchedule,
            },
            status::{ShareInspect, ShareStatus},
        },
        sign::{Sign, SignFormat, verify::Verify},
    },
    lab::{bench::Bench, demo::Demo, dev::Dev},
    ordering::OrderOut,
    program::{
        cli::{Cli, Command},
        line::CommandLine,
        manual::{Completions, ManPages},
    },
};
