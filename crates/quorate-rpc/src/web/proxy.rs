//! The HTTP proxy that the environment names for a server.

use super::{WebError, broken, client_tls, connect::Server};
use http::HeaderValue;
use hyper_util::client::proxy::matcher::Matcher;
use std::{net::IpAddr, sync::Arc};

/// A proxy, with the value of its `Proxy-Authorization`.
#[derive(Clone)]
pub(super) struct Proxy {
    pub(super) server: Server,
    pub(super) credentials: Option<HeaderValue>,
}

impl Proxy {
    /// Returns the proxy for `target`, if `environment` names one and does not exempt the host.
    ///
    /// `Matcher::from_env` is not used: unlike curl, it prefers the variables in upper case, lets
    /// an empty one hide the other, and ignores a malformed one.
    pub(super) fn select(
        target: &Server,
        environment: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<Self>, WebError> {
        let variable = |name: &str| environment(name).filter(|value| !value.is_empty());
        let either = |name: &str| variable(name).or_else(|| variable(&name.to_uppercase()));
        let named = match &target.tls {
            Some(_) => either("https_proxy"),
            // A CGI program gets a request's header `Proxy` as `HTTP_PROXY`.
            None if variable("REQUEST_METHOD").is_some() => variable("http_proxy"),
            None => either("http_proxy"),
        };
        let Some(url) = named.or_else(|| either("all_proxy")) else { return Ok(None) };
        let api_server = variable("KUBERNETES_SERVICE_HOST");
        let exemptions = either("no_proxy").unwrap_or_default();
        if is_local(target.host(), api_server.as_deref()) || is_exempt(target, &exemptions) {
            return Ok(None);
        }
        let unusable = || broken(UNUSABLE);
        let matcher = Matcher::builder().all(url).build_lossy();
        let proxy = matcher.intercept(&target.uri).ok_or_else(unusable)?;
        let uri = proxy.uri().clone();
        // The usual ports are curl's.
        let (tls, usual_port) = match uri.scheme_str() {
            Some("http") => (None, 1080),
            Some("https") => (Some(Arc::new(client_tls(None)?)), 443),
            _ => return Err(unusable()),
        };
        let port = super::port(&uri, usual_port).ok_or_else(unusable)?;
        let server = Server { uri, port, tls };
        Ok(Some(Self { server, credentials: proxy.basic_auth().cloned() }))
    }
}

/// Returns whether a host is this machine or in this Kubernetes cluster, where no proxy leads.
fn is_local(host: &str, api_server: Option<&str>) -> bool {
    let name = format!(".{}", host.trim_end_matches('.').to_ascii_lowercase());
    host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_loopback())
        || api_server == Some(host)
        || name == ".kubernetes.default"
        || [".localhost", ".svc", ".cluster.local"].iter().any(|end| name.ends_with(*end))
}

fn is_exempt(target: &Server, exemptions: &str) -> bool {
    let matcher = Matcher::builder().all("http://proxy").no(exemptions).build_lossy();
    matcher.intercept(&target.uri).is_none()
}

/// It does not quote the variable, which may contain a password.
const UNUSABLE: &str = "the proxy in HTTPS_PROXY, HTTP_PROXY or ALL_PROXY must be \
                        http[s]://[USER:PASSWORD@]HOST[:PORT]; NO_PROXY exempts a host";

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the proxy's host and port, `direct` or `refused`. `variables` is `A=1 B=2`.
    fn route(host: &str, variables: &str) -> String {
        let uri = format!("http://{host}/").parse().unwrap();
        let environment = |name: &str| {
            let mut pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
            pairs.find(|pair| pair.0 == name).map(|pair| pair.1.to_owned())
        };
        match Proxy::select(&Server { uri, port: 80, tls: None }, environment) {
            Ok(Some(proxy)) => format!("{}:{}", proxy.server.host(), proxy.server.port),
            Ok(None) => "direct".to_owned(),
            Err(_) => "refused".to_owned(),
        }
    }

    #[test]
    fn variables_select_the_proxy() {
        for (variables, expected) in [
            ("", "direct"),
            ("HTTPS_PROXY=p:1", "direct"),
            ("HTTP_PROXY=p:1 ALL_PROXY=q:2", "p:1"),
            ("HTTP_PROXY=p:1 http_proxy=http://me:secret@q:2/", "q:2"),
            ("HTTP_PROXY=p:1 http_proxy=", "p:1"),
            ("HTTP_PROXY=p:1 REQUEST_METHOD=GET", "direct"),
            ("all_proxy=http://p", "p:1080"),
            ("all_proxy=p:1 NO_PROXY=other,.example.test", "direct"),
            ("all_proxy=p:1 NO_PROXY=ample.test", "p:1"),
            ("all_proxy=socks5://p:1", "refused"),
            ("all_proxy=socks5://p:1 no_proxy=example.test", "direct"),
            ("all_proxy=http://p:70000", "refused"),
            ("all_proxy=http://me:se@cret@p:1", "refused"),
        ] {
            assert_eq!(route("sso.example.test", variables), expected, "{variables}");
        }
        assert_eq!(route("192.0.2.1", "all_proxy=p:1"), "p:1");
        assert_eq!(route("192.0.2.1", "all_proxy=p:1 no_proxy=*"), "direct");
        assert_eq!(route("192.0.2.1", "all_proxy=p:1 no_proxy=192.0.2.0/24"), "direct");
    }

    #[test]
    fn own_machine_and_cluster_need_no_exemption() {
        let variables = "ALL_PROXY=p:1 KUBERNETES_SERVICE_HOST=192.0.2.1";
        let machine = ["127.0.0.2", "[::1]", "LocalHost"];
        let cluster = ["192.0.2.1", "kubernetes.default.svc", "sso.shop.svc.cluster.local."];
        for host in machine.into_iter().chain(cluster) {
            assert_eq!(route(host, variables), "direct", "{host}");
        }
        assert_eq!(route("notlocalhost", variables), "p:1");
    }
}
