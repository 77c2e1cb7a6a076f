//! The parts on which `quorate-operator` builds.

pub use crate::{
    board::{
        approvals::rules as approval_rules_in, exchange::failure as board_failure,
        mandates::mandates_in,
    },
    chains::{
        ChainReader,
        clients::{ClientEntry, NEVER, clients_from_orders, newest_revisions},
        history::HistoryBounds,
        paging::EmptyPages,
        parties::{Beside, Selection, Via},
    },
    client::key_name,
    disk::{
        owner_rule,
        pins::{
            Pins, RenewalPin,
            remains::{PIN_TITLE, add_pin},
        },
        withdrawals,
    },
    error::{
        is_silence,
        released::{NO_PENDING_ORDER, WAITS},
    },
    network::{
        api::{
            Arrived, BackupStatus, Ended, OrdersApi, Owner,
            hint::{Hint, VersionHint},
            node_index, summaries,
        },
        failover::{Failures, first_success},
    },
    proposals::{
        DraftError,
        committee::{committee, highest_or_majority, indices, receipts},
        version::{
            draft, first_number, make_hybrid, may_be_lost, next_version, refuse_lost_name,
            refuse_rsa, restated, seated, still_valid, successor,
        },
    },
    timing::{
        BOARD_DETOUR, BOARD_TIMEOUT, CALL_TIMEOUT, CEREMONY_TIMEOUT, ORDER_LIFE, PROBE_TIMEOUT, now,
    },
};
