//! The codes of errors, for the SDK, the command and the gateways. `docs/reference/errors.md` and the
//! Python package are tested against them. The names are stable; the items are not a stable
//! interface.

pub use quorate_diagnostic::{Advice, Code, Diagnostic};

use quorate_diagnostic::{
    Advice::{Manual, Run},
    Severity,
};

/// Defines codes by their item, name, retryability, advice and meaning.
macro_rules! codes {
    ($($item:ident $name:literal, $retry:expr, $advice:expr, $text:literal;)*) => {
        $(
            #[doc = $text]
            pub static $item: Code = Code {
                name: $name,
                subject: "errors",
                severity: Severity::Critical,
                is_retryable: $retry,
                text: $text,
                advice: $advice,
            };
        )*

        /// All codes, in the order of the reference.
        pub static ALL: &[&Code] = &[$(&$item),*];
    };
}

const RETRY: bool = true;
const FINAL: bool = false;
const NONE: Advice = Advice::None;
const STATUS: Advice = Run("`quorate cluster status`");
const GRANT: Advice = Manual("`quorate key grant {key} --client NAME`");
const MANDATES: Advice = Run("`quorate mandate list`");

codes! {
    // Outages
    UNAVAILABLE "unavailable", RETRY, Run("`quorate --direct cluster status`"),
        "A server is unreachable, or failed during the call";
    TIMEOUT "timeout", RETRY, STATUS, "The call exceeded its time limit";
    OVERLOADED "overloaded", RETRY, NONE, "A server or the client's own queue is full";
    NO_QUORUM "no_quorum", RETRY, STATUS, "Too few nodes answered, or acknowledged a change";
    KEY_UNREACHABLE "key_unreachable", RETRY, STATUS,
        "No node that answered has the key, but the others may";
    RATE_LIMITED "rate_limited", RETRY, NONE, "A rate limit is used up";
    CONTENDED "contended", RETRY, NONE, "Other orders kept changing the key";

    // Keys
    UNKNOWN_KEY "unknown_key", FINAL, Run("`quorate key list`"),
        "The cluster has no such key or version";
    VERSION_LOST "version_lost", FINAL, NONE, "A recovery or a seal did not keep this key version";
    KEY_EXISTS "key_exists", FINAL, NONE, "The name of a new key is taken";
    WRONG_PURPOSE "wrong_purpose", FINAL, NONE, "The key's purpose does not allow the operation";
    OLDER_VERSION "older_version", FINAL, NONE, "Only a newer version of the key may do this";
    DISABLED "disabled", FINAL, Manual("`quorate key enable {key}`"),
        "The key or this version is disabled";
    PENDING_DELETION "pending_deletion", FINAL, Manual("`quorate key cancel-deletion {key}`"),
        "The key or this version is scheduled for deletion";
    DESTROYED "destroyed", FINAL, NONE, "The key or this version is destroyed";
    FROZEN "frozen", FINAL, Run("`quorate freeze list`"), "A freeze stops the use";
    CANARY_REQUIRED "canary_required", FINAL, Run("`quorate canary list`"),
        "The key demands canaries, and too few nodes have a valid one";

    // Access
    UNKNOWN_CLIENT "unknown_client", FINAL, Run("`quorate client list`"),
        "The client is unknown or revoked";
    NOT_GRANTED "not_granted", FINAL, GRANT, "The client has no grant for the key";
    GRANT_EXPIRED "grant_expired", FINAL, GRANT, "The client's grant has expired";
    CONDITION_UNMET "condition_unmet", FINAL, Run("`quorate key access {key}`"),
        "The grant requires another operation, context or claim";
    APPROVAL_REQUIRED "approval_required", FINAL, Run("`quorate key show {key}`"),
        "The use needs a new approval";
    APPROVAL_PENDING "approval_pending", FINAL, Manual("`quorate order approve ID`"),
        "Too few approvers have signed yet";
    APPROVAL_REJECTED "approval_rejected", FINAL, NONE,
        "The request for approval was rejected or cancelled";
    NO_MANDATE "no_mandate", FINAL, MANDATES, "The client holds no mandate for the name";
    OUTSIDE_MANDATE "outside_mandate", FINAL, MANDATES, "The mandate does not allow the change";
    QUOTA_EXCEEDED "quota_exceeded", FINAL, MANDATES, "The mandate's quota is used up";
    UNAUTHENTICATED "unauthenticated", FINAL, NONE, "The credentials are missing or wrong";
    DENIED "denied", FINAL, NONE, "The caller is refused for another reason";

    // Input and verification
    INVALID_INPUT "invalid_input", FINAL, NONE, "An argument is malformed or exceeds a limit";
    INVALID_CIPHERTEXT "invalid_ciphertext", FINAL, NONE,
        "The ciphertext is damaged, or belongs to another cluster, key or context";
    INVALID_SIGNATURE "invalid_signature", FINAL, NONE,
        "The signature is not valid for this key and message";
    TAMPERING "tampering", FINAL, NONE, "A server's answer or the roster chain does not verify";
    UNVERIFIED "unverified", FINAL, NONE, "A file, a log or a proof does not verify";
    NOT_FOUND "not_found", FINAL, NONE, "Something other than a key was not found";

    // Orders and checks
    WAITING "waiting", FINAL, Run("`quorate order waiting`"), "The order waits for its cooling-off";
    PENDING "pending", FINAL, NONE, "The order needs more signatures, or another step by people";
    REJECTED "rejected", FINAL, NONE,
        "The cluster's state does not allow the order or call, or its ceremony failed";
    ATTENTION "attention", FINAL, NONE, "A check found something that needs attention";

    // The caller's machine and software
    CLOCK "clock", FINAL, Manual("`timedatectl set-ntp true`"),
        "This machine's clock differs from the nodes' clocks";
    INCOMPATIBLE "incompatible", FINAL, NONE, "The server does not offer the call";
    SETUP "setup", FINAL, NONE, "The home directory or the configuration is unusable";
    IO "io", FINAL, NONE, "A file or stream cannot be read or written";
    INTERNAL "internal", FINAL, NONE, "The program has a bug, or a gateway's machine has failed";
    FAILED "failed", FINAL, NONE, "The failure has no more specific code";
}
