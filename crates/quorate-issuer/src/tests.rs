//! Tests with a provider on loopback, whose keys and availability each test controls.

mod rules;

use crate::{
    Issuer, Rules,
    keys::{KEEP_MILLIS, PAUSE_MILLIS, REFRESH_MILLIS},
    service::{GRACE_LOOKS, Watch},
    token::Refusal,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, EncodingKey, Header, jwk::Jwk};
use quorate_crypto::IdentityKey;
use quorate_types::{Fingerprint, Membership, Millis};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
};

/// The tests' time of day, in seconds.
const NOW: u64 = 1_800_000_000;

#[derive(Default)]
struct Served {
    discovery: Value,
    /// `None` during an outage.
    keys: Option<Value>,
    /// The heads of the requests for keys.
    fetches: Vec<String>,
}

async fn serve() -> (String, Arc<Mutex<Served>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let discovery = json!({"issuer": url, "jwks_uri": format!("{url}/keys")});
    let served = Served { discovery, keys: Some(key_set(&[1])), fetches: Vec::new() };
    let served = Arc::new(Mutex::new(served));
    let shared = Arc::clone(&served);
    tokio::spawn(async move {
        loop {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let body = {
                let mut served = shared.lock().unwrap();
                if head.starts_with("GET /keys ") {
                    served.fetches.push(head);
                    served.keys.clone()
                } else {
                    Some(served.discovery.clone())
                }
            };
            let (status, body) = body.map_or((503, String::new()), |body| (200, body.to_string()));
            let length = body.len();
            let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {length}\r\n\r\n{body}");
            let _ = stream.write_all(response.as_bytes()).await;
        }
    });
    (url, served)
}

struct Fixture {
    url: String,
    served: Arc<Mutex<Served>>,
    issuer: Issuer,
    _dir: tempfile::TempDir,
}

impl Fixture {
    async fn new() -> Self {
        let (url, served) = serve().await;
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("bearer"), "sesame\n").unwrap();
        let text = format!(
            r#"
            [[provider]]
            issuer = "{url}"
            bearer_token_file = "bearer"
            [[provider.rule]]
            audience = "quorate"
            claims = {{ sub = "system:serviceaccount:shop:*", "/pod/trusted" = true }}
            group = "web"
            lifetime = "10m"
            [[provider.rule]]
            audience = "people"
            claims = {{ groups = ["finance", "audit"] }}
            group = "payroll"
            "#
        );
        let rules = Rules::parse(&text, dir.path()).unwrap();
        let issuer = Issuer::new(IdentityKey::from_seed(&[7; 32]), fingerprint(), rules, || at(0));
        Self { url, served, issuer, _dir: dir }
    }

    /// Returns the claims that the first rule admits, with changes. `null` removes a claim.
    fn claims(&self, changes: &Value) -> Value {
        let mut claims = json!({
            "iss": self.url, "aud": ["quorate"], "sub": "system:serviceaccount:shop:cart",
            "pod": {"trusted": true}, "exp": NOW + 1_000_000,
        });
        let fields = claims.as_object_mut().unwrap();
        fields.extend(changes.as_object().unwrap().clone());
        fields.retain(|_, value| !value.is_null());
        claims
    }

    async fn exchange(&self, token: &str, now: Millis) -> Result<Vec<Membership>, Refusal> {
        let client = IdentityKey::from_seed(&[8; 32]).public();
        let statements = self.issuer.exchange(token, client, now).await?;
        for statement in &statements {
            statement.verify(&fingerprint()).unwrap();
            assert_eq!(statement.membership.client, client);
        }
        Ok(statements.into_iter().map(|statement| statement.membership).collect())
    }

    async fn with(&self, changes: Value) -> Result<Vec<Membership>, Refusal> {
        self.exchange(&sign(1, 1, &self.claims(&changes)), at(0)).await
    }

    /// Returns the refusal of a good token that is signed with key `number`, if there is one.
    async fn refusal(&self, number: u8, millis: u64) -> Option<Refusal> {
        self.exchange(&sign(number, number, &self.claims(&json!({}))), at(millis)).await.err()
    }
}

fn at(millis: u64) -> Millis {
    Millis(NOW * 1000 + millis)
}

fn fingerprint() -> Fingerprint {
    "ab".repeat(32).parse().unwrap()
}

fn key_set(numbers: &[u8]) -> Value {
    let jwk = |number: &u8| {
        let x = URL_SAFE_NO_PAD.encode(IdentityKey::from_seed(&[*number; 32]).public().as_bytes());
        json!({"kty": "OKP", "crv": "Ed25519", "kid": number.to_string(), "x": x})
    };
    json!({"keys": numbers.iter().map(jwk).collect::<Vec<_>>()})
}

/// Signs with key `number`, and states the key id `id`.
fn sign(number: u8, id: u8, claims: &Value) -> String {
    let header = Header { kid: Some(id.to_string()), ..Header::new(Algorithm::EdDSA) };
    jsonwebtoken::encode(&header, claims, &private_key(number)).unwrap()
}

fn private_key(number: u8) -> EncodingKey {
    let prefix = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    EncodingKey::from_ed_der(&[&prefix[..], &[number; 32]].concat())
}

#[tokio::test]
async fn statement_ends_with_rule_or_token() {
    let f = Fixture::new().await;
    let long = f.with(json!({})).await.unwrap().remove(0);
    assert_eq!((long.group.as_str(), long.name.as_str()), ("web", "shop.cart"));
    assert_eq!(long.until, at(600_000));
    assert_eq!(f.with(json!({"exp": NOW + 90})).await.unwrap()[0].until, at(90_000));
}

#[tokio::test]
async fn each_rule_needs_its_audience_and_claims() {
    let f = Fixture::new().await;
    let both = json!({"aud": ["quorate", "people"], "groups": ["staff", "audit"]});
    assert_eq!(f.with(both).await.unwrap().len(), 2);
    assert_eq!(f.with(json!({"groups": ["audit"]})).await.unwrap().len(), 1);
    for changes in [
        json!({"sub": "system:serviceaccount:shop2:cart"}),
        json!({"sub": null}),
        json!({"pod": {"trusted": false}}),
        json!({"aud": "people"}),
        json!({"aud": "people", "groups": ["auditors"]}),
    ] {
        assert_eq!(f.with(changes.clone()).await, Err(Refusal::NoRule), "{changes}");
    }
}

#[tokio::test]
async fn expired_early_and_misdirected_tokens_are_refused() {
    let f = Fixture::new().await;
    assert!(f.with(json!({"nbf": NOW + 60})).await.is_ok());
    for (changes, refusal) in [
        (json!({"exp": NOW - 5}), Refusal::Expired(5)),
        (json!({"nbf": NOW + 61}), Refusal::Early(61)),
        (json!({"iat": NOW + 600}), Refusal::Early(600)),
        (json!({"aud": "vault"}), Refusal::Audience),
        (json!({"aud": []}), Refusal::Audience),
        (json!({"iss": format!("{}/", f.url)}), Refusal::Slash),
        (json!({"iss": format!("{}/other", f.url)}), Refusal::Provider),
        (json!({"aud": null}), Refusal::Malformed),
        (json!({"exp": null}), Refusal::Malformed),
        (json!({"nbf": "soon"}), Refusal::Malformed),
        (json!({"padding": "x".repeat(16 * 1024)}), Refusal::Malformed),
    ] {
        assert_eq!(f.with(changes.clone()).await, Err(refusal), "{changes}");
    }
}

#[tokio::test]
async fn token_may_name_its_algorithm_ed25519() {
    let f = Fixture::new().await;
    let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
    let claims = part(&f.claims(&json!({})));
    let text = |alg: &str| format!("{}.{claims}", part(&json!({"alg": alg, "kid": "1"})));
    let signed = text("Ed25519");
    let signature =
        jsonwebtoken::crypto::sign(signed.as_bytes(), &private_key(1), Algorithm::EdDSA);
    let signature = signature.unwrap();
    assert!(f.exchange(&format!("{signed}.{signature}"), at(0)).await.is_ok());
    for header in [json!({"alg": "EdDSA", "crit": ["x"]}), json!({"alg": "EdDSA", "b64": false})] {
        let token = format!("{}.{claims}.{signature}", part(&header));
        assert_eq!(f.exchange(&token, at(0)).await, Err(Refusal::Malformed));
    }
    let renamed = format!("{}.{signature}", text("EdDSA"));
    assert_eq!(f.exchange(&renamed, at(0)).await, Err(Refusal::Signature));
}

#[tokio::test]
async fn forged_tokens_are_refused() {
    let f = Fixture::new().await;
    let claims = f.claims(&json!({}));
    let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
    let unsigned = format!("{}.{}.", part(&json!({"alg": "none"})), part(&claims));
    // The provider's public key as the secret of an HMAC.
    let public = IdentityKey::from_seed(&[1; 32]).public();
    let secret = EncodingKey::from_secret(public.as_bytes()).unwrap();
    let confused = jsonwebtoken::encode(&Header::new(Algorithm::HS256), &claims, &secret).unwrap();
    let own: Jwk = serde_json::from_value(key_set(&[2])["keys"][0].clone()).unwrap();
    let header = Header { jwk: Some(own), ..Header::new(Algorithm::EdDSA) };
    let with_own_key = jsonwebtoken::encode(&header, &claims, &private_key(2)).unwrap();
    let other = f.claims(&json!({"sub": "mallory"}));
    let edited = sign(1, 1, &other).replace(&part(&other), &part(&claims));
    for (token, refusal) in [
        (unsigned, Refusal::Algorithm),
        (confused, Refusal::Algorithm),
        (with_own_key, Refusal::Signature),
        (edited, Refusal::Signature),
        (sign(2, 1, &claims), Refusal::Signature),
        (sign(2, 2, &claims), Refusal::UnknownKey),
        ("hunter2".into(), Refusal::Malformed),
    ] {
        assert_eq!(f.exchange(&token, at(0)).await, Err(refusal), "{token}");
    }
}

#[tokio::test]
async fn unknown_key_ids_cause_few_fetches() {
    let f = Fixture::new().await;
    for number in 2..20 {
        assert_eq!(f.refusal(number, u64::from(number)).await, Some(Refusal::UnknownKey));
    }
    assert_eq!(f.served.lock().unwrap().fetches.len(), 1);
    f.served.lock().unwrap().keys = Some(key_set(&[1, 2]));
    assert_eq!(f.refusal(2, 2 * PAUSE_MILLIS).await, None);
}

#[tokio::test]
async fn new_key_under_an_old_id_is_fetched() {
    let f = Fixture::new().await;
    assert_eq!(f.refusal(1, 0).await, None);
    let mut keys = key_set(&[2]);
    keys["keys"][0]["kid"] = "1".into();
    f.served.lock().unwrap().keys = Some(keys);
    let token = sign(2, 1, &f.claims(&json!({})));
    assert_eq!(f.exchange(&token, at(PAUSE_MILLIS - 1)).await, Err(Refusal::Signature));
    assert!(f.exchange(&token, at(PAUSE_MILLIS)).await.is_ok());
    assert_eq!(f.refusal(1, PAUSE_MILLIS).await, Some(Refusal::Signature));
    assert_eq!(f.served.lock().unwrap().fetches.len(), 2);
}

#[tokio::test]
async fn unusable_keys_do_not_spoil_a_set() {
    let f = Fixture::new().await;
    let good = key_set(&[1])["keys"][0].clone();
    let keys = json!({"keys": [7, {"kty": "AKP", "kid": "1"}, {"kty": "RSA"}, good]});
    f.served.lock().unwrap().keys = Some(keys);
    assert_eq!(f.refusal(1, 0).await, None);
}

#[tokio::test]
async fn keys_outlast_an_outage_for_a_day() {
    let f = Fixture::new().await;
    assert_eq!(f.refusal(1, 0).await, None);
    f.served.lock().unwrap().keys = None;
    f.issuer.rules().unwrap().providers[0].keys.refresh(at(REFRESH_MILLIS)).await;
    assert_eq!(f.served.lock().unwrap().fetches.len(), 1 + 3, "a fetch has three attempts");
    assert_eq!(f.refusal(1, KEEP_MILLIS - 1).await, None);
    assert_eq!(f.refusal(1, KEEP_MILLIS).await, Some(Refusal::NoKeys));
    f.served.lock().unwrap().keys = Some(key_set(&[1]));
    assert_eq!(f.refusal(1, KEEP_MILLIS + PAUSE_MILLIS).await, None);
}

#[tokio::test]
async fn withdrawn_key_stops_counting() {
    let f = Fixture::new().await;
    assert_eq!(f.refusal(1, 0).await, None);
    f.served.lock().unwrap().keys = Some(key_set(&[2]));
    f.issuer.rules().unwrap().providers[0].keys.refresh(at(REFRESH_MILLIS)).await;
    assert_eq!(f.refusal(1, REFRESH_MILLIS).await, Some(Refusal::UnknownKey));
}

#[tokio::test]
async fn bearer_token_reaches_only_the_named_server() {
    let f = Fixture::new().await;
    assert_eq!(f.refusal(1, 0).await, None);
    assert!(f.served.lock().unwrap().fetches[0].contains("Bearer sesame\r\n"));
    let (url, elsewhere) = serve().await;
    f.served.lock().unwrap().discovery["jwks_uri"] = format!("{url}/keys").into();
    f.issuer.rules().unwrap().providers[0].keys.refresh(at(REFRESH_MILLIS)).await;
    assert!(!elsewhere.lock().unwrap().fetches[0].contains("sesame"));
}

#[tokio::test]
async fn foreign_or_oversized_documents_give_no_keys() {
    let f = Fixture::new().await;
    f.served.lock().unwrap().discovery["issuer"] = "another".into();
    assert_eq!(f.refusal(1, 0).await, Some(Refusal::NoKeys));
    f.served.lock().unwrap().discovery["issuer"] = f.url.clone().into();
    f.served.lock().unwrap().keys.as_mut().unwrap()["padding"] = "x".repeat(1 << 20).into();
    assert_eq!(f.refusal(1, PAUSE_MILLIS).await, Some(Refusal::NoKeys));
}

#[tokio::test]
async fn rules_follow_their_file() {
    let (f, dir) = (Fixture::new().await, tempfile::tempdir().unwrap());
    let (path, mut watch) = (dir.path().join("rules.toml"), Watch::default());
    let admitting = |subject: &str| {
        format!(
            "[[provider]]\nissuer = '{}'\n[[provider.rule]]\naudience = 'quorate'\ngroup = 'web'\n\
             claims = {{ sub = 'system:serviceaccount:{subject}' }}",
            f.url
        )
    };
    let mut look = |text: &str, times: u64| {
        std::fs::write(&path, text).unwrap();
        (0..times).for_each(|_| _ = f.issuer.reload(&path, &mut watch));
    };
    look(&admitting("other:*"), 1);
    assert_eq!(f.refusal(1, 0).await, None, "the file may be half written");
    look(&admitting("other:*"), 1);
    assert_eq!(f.refusal(1, 0).await, Some(Refusal::NoRule));

    // The keys that were fetched outlast an edit.
    f.served.lock().unwrap().keys = None;
    look(&admitting("shop:*"), 2);
    assert_eq!(f.refusal(1, 0).await, None);

    look("[[provider", GRACE_LOOKS);
    assert_eq!(f.refusal(1, 0).await, None);
    look("[[provider", 2);
    assert_eq!(f.refusal(1, 0).await, Some(Refusal::InvalidRules));
    look(&admitting("shop:*"), 2);
    assert_eq!(f.refusal(1, 0).await, None);
}
