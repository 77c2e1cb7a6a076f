//! Creates a key, grants it, renews its shares and lists the cluster's problems:
//! `cargo run -p quorate-operator --example administer -- OPERATOR-HOME KEY CLIENT`
//!
//! One operator must be enough to sign, as in `quorate dev`. With more, `Admin::sign`,
//! `Admin::cosign` and `Admin::submit` take the place of `Admin::execute`.

use quorate_operator::{
    Operator, Via,
    draft::{Admin, NewGrant, NewKey, NewVersion, Notice, Threshold},
};
use quorate_sdk::Purpose;
use std::error::Error;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [home, name, client] = &args[..] else {
        return Err("usage: administer OPERATOR-HOME KEY CLIENT".into());
    };
    let operator = Operator::open(home, None, &Via::default())?;
    let admin = Admin::new(&operator).on_notice(&|notice: &Notice| eprintln!("note: {notice}"));

    let mut key = NewKey::new(name.parse()?, Purpose::Decrypt);
    key.threshold = Threshold::HighestOrMajority;
    admin.execute(&admin.create_key(&key).await?).await?;

    let mut grant = NewGrant::to_client(client);
    grant.limits.per_day = Some(10_000);
    admin.execute(&admin.grant(&key.name, &grant).await?).await?;

    // A rotation creates new key material. A refresh keeps it, and replaces each version's shares.
    let rotation = admin.rotate_key(&key.name, &NewVersion::default()).await?;
    admin.execute(&rotation.order).await?;
    for order in admin.refresh(&key.name).await? {
        admin.execute(&order).await?;
    }
    println!("{client} may use both versions of {name}");

    let health = admin.health().await;
    for finding in &health.findings {
        println!("{}: {}", finding.severity.word(), finding.line());
    }
    health.unchecked.iter().for_each(|gap| println!("{gap}"));
    Ok(())
}
