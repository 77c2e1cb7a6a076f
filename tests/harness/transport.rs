//! Forwarding for transports that wrap another one.

/// Implements the named methods of `Transport` by forwarding them to a field, as in
/// `forward!(nodes: rosters, key);` inside the `impl` block.
///
/// Methods that are not named keep the trait's defaults. Tests rely on that: a wrapper that
/// forwarded `evaluate_with` would never see its own `evaluate` called.
#[macro_export]
macro_rules! forward {
    ($inner:tt: $($method:ident),+) => {
        $($crate::forward!(@$method $inner);)+
    };
    (@rosters $inner:tt) => {
        $crate::forward!(@method $inner rosters() -> Vec<Vec<u8>>);
    };
    (@key $inner:tt) => {
        $crate::forward!(@method $inner key(
            name: ::quorate_types::KeyName,
            version: Option<::quorate_types::KeyVersion>,
            fresh: bool
        ) -> Vec<::quorate_client::transport::Records>);
    };
    (@evaluate $inner:tt) => {
        $crate::forward!(@method $inner evaluate(
            question: ::quorate_client::transport::Question
        ) -> ::quorate_client::transport::Replies);
    };
    (@method $inner:tt $method:ident($($argument:ident: $type:ty),*) -> $answer:ty) => {
        fn $method(
            &self,
            $($argument: $type,)*
            deadline: ::quorate_rpc::Deadline,
        ) -> ::quorate_client::transport::BoxFuture<'_, Result<$answer, ::quorate_rpc::Fault>> {
            self.$inner.$method($($argument,)* deadline)
        }
    };
}
