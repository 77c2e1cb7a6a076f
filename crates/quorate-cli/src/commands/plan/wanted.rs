//! What a file asks for, with every name resolved. Each mistake is found here, before anything is drafted.

use super::{
    file::{self, Source, Word},
    state::State,
};
use crate::{error::Failure, time};
use quorate_board::approvals::{self, Approver};
use quorate_client::{
    admin::{NewKey, Nodes, Threshold, internal},
    backup::{Coverage, Custodian, CustodianCard, NewGeneration},
    board::NewMandate,
};
use quorate_crypto::PublicKey;
use quorate_types::{
    Grantee, GroupMember, GroupName, Issuer, KeyGrant, KeyName, Millis, NodeIndex, Operation,
    PartyName, Purpose, Required, RequiredClaim, Scheme, SetAccess, SetGroup, Suite, armor,
    ids::parse_public_key,
};
use std::{collections::BTreeMap, ops::Range, time::Duration};

/// A value with its place in the file.
pub(super) type Placed<T> = (T, Range<usize>);

pub(super) struct Wanted {
    pub(super) clients: BTreeMap<PartyName, PublicKey>,
    pub(super) revoked: Vec<PublicKey>,
    pub(super) groups: BTreeMap<GroupName, SetGroup>,
    pub(super) keys: BTreeMap<KeyName, Key>,
    /// `None` ends a mandate.
    pub(super) mandates: BTreeMap<KeyName, Placed<Option<NewMandate>>>,
    pub(super) rules: Rules,
    /// The inner `None` stops backups.
    pub(super) backup: Option<Placed<Option<NewGeneration>>>,
}

pub(super) struct Key {
    pub(super) at: Range<usize>,
    pub(super) new: NewKey,
    pub(super) access: SetAccess,
    pub(super) rotate_every: Option<u32>,
    /// Its own cooling-off, in milliseconds.
    pub(super) wait: u64,
    pub(super) approvals: Vec<approvals::Rule>,
    /// What the file states about an existing key, and a plan does not change.
    pub(super) by_hand: Vec<String>,
}

/// The rules that the file states. A time of 0 ends one.
#[derive(Default)]
pub(super) struct Rules {
    pub(super) refresh: Option<Placed<u32>>,
    pub(super) wait: Option<Placed<u32>>,
    pub(super) is_hybrid: Option<bool>,
    pub(super) own: Option<Placed<(Vec<NodeIndex>, u16)>>,
    pub(super) readers: Option<Vec<GroupMember>>,
}

struct Names<'a> {
    source: &'a Source,
    state: &'a State,
    clients: BTreeMap<PartyName, PublicKey>,
}

pub(super) fn resolve(source: &Source, state: &State) -> Result<Wanted, Failure> {
    let file = &source.content;
    // What is left out stays, so a file that a failed command has emptied would pass every check.
    if source.text.lines().all(|line| line.trim().is_empty() || line.trim().starts_with('#')) {
        let text = "the file states nothing; `quorate plan --export` writes one from the cluster";
        return Err(source.mistake(0..0, text));
    }
    if let Some(stated) = &file.cluster
        && !stated.get_ref().eq_ignore_ascii_case(&state.cluster.fingerprint().to_string())
    {
        return Err(source.mistake(stated.span(), "the file is of another cluster than this home"));
    }
    let revoked = file.revoked.values().map(|key| {
        let client = source.value(key, parse_public_key)?;
        let is_known = state.clients.contains_key(&client) || state.revoked.contains_key(&client);
        is_known
            .then_some(client)
            .ok_or_else(|| source.mistake(key.span(), "no client has this key"))
    });
    let revoked = revoked.collect::<Result<Vec<_>, _>>()?;
    let names = Names { source, state, clients: clients(source, state, &revoked)? };
    let rules = names.rules()?;
    let is_hybrid = rules.is_hybrid.unwrap_or(state.rules.is_hybrid);
    Ok(Wanted {
        groups: file
            .groups
            .iter()
            .map(|(name, group)| names.group(name, group))
            .collect::<Result<_, _>>()?,
        keys: file
            .keys
            .iter()
            .map(|(name, key)| names.key(name, key, is_hybrid))
            .collect::<Result<_, _>>()?,
        mandates: file
            .mandates
            .iter()
            .map(|(p, m)| names.mandate(p, m, is_hybrid))
            .collect::<Result<_, _>>()?,
        backup: file
            .backup
            .as_ref()
            .map(|b| Ok::<_, Failure>((backup(source, b)?, b.span())))
            .transpose()?,
        clients: names.clients,
        revoked,
        rules,
    })
}

fn clients(
    source: &Source,
    state: &State,
    revoked: &[PublicKey],
) -> Result<BTreeMap<PartyName, PublicKey>, Failure> {
    let staying = state.clients.iter().filter(|(key, _)| !revoked.contains(key));
    let taken: BTreeMap<_, _> = staying.map(|(key, name)| (name, key)).collect();
    let (mut clients, mut seen) = (BTreeMap::new(), BTreeMap::new());
    for (word, key) in &source.content.clients {
        let (name, key) = (
            source.value(word, |name| PartyName::new(name))?,
            source.value(key, parse_public_key)?,
        );
        let twin = seen
            .insert(key, name.clone())
            .or(state.clients.get(&key).cloned())
            .filter(|other| *other != name);
        let mistake = match (twin, taken.get(&name).filter(|other| ***other != key)) {
            _ if revoked.contains(&key) || state.revoked.contains_key(&key) => {
                format!(
                    "the key of {name} is revoked for good: move this line to [revoked], and make a new key"
                )
            }
            (Some(other), _) => format!("this is the key of client {other}"),
            (_, Some(other)) => format!(
                "another key is called {name}; to replace it, add under [revoked]: {name} = \"{other}\""
            ),
            (None, None) => {
                clients.insert(name, key);
                continue;
            }
        };
        return Err(source.mistake(word.span(), mistake));
    }
    Ok(clients)
}

fn backup(
    source: &Source,
    stated: &toml::Spanned<file::Backup>,
) -> Result<Option<NewGeneration>, Failure> {
    let backup = stated.get_ref();
    if backup.off {
        return Ok(None);
    }
    let cards = backup.custodians.iter().map(|(name, text)| {
        let card: CustodianCard = source.value(text, |text| armor::read(Custodian::TITLE, text))?;
        let owner = card.body().name.clone();
        let other = || source.mistake(name.span(), format!("this is the card of {owner}"));
        (owner.as_str() == name.get_ref()).then_some(card).ok_or_else(other)
    });
    let threshold = backup.threshold.ok_or_else(|| {
        source.mistake(stated.span(), "a backup needs a `threshold` and custodians")
    });
    let mut new = NewGeneration::new(cards.collect::<Result<_, _>>()?, threshold?);
    let patterns = backup.keys.iter().flatten().map(|pattern| source.value(pattern, str::parse));
    new.coverage = Some(match backup.keys {
        Some(_) => Coverage::new(patterns.collect::<Result<_, _>>()?)
            .map_err(|e| source.mistake(stated.span(), e))?,
        None => Coverage::all(),
    });
    if let Some(lasts) = &backup.lasts {
        new.lasts = Duration::from_secs(source.value(lasts, time::seconds)?.into());
    }
    (new.danger_concentrated, new.acknowledge_fragile) =
        (backup.danger_concentrated, backup.acknowledge_fragile);
    Ok(Some(new))
}

impl Names<'_> {
    fn rules(&self) -> Result<Rules, Failure> {
        let file::File { rules, defaults, .. } = &self.source.content;
        let placed = |word: &Word| Ok::<_, Failure>((self.seconds(word)?, word.span()));
        let own = rules.own_nodes.as_ref().map(|names| {
            let mut nodes = self.nodes(names.get_ref())?;
            nodes.sort();
            let least =
                rules.own_threshold.or(defaults.threshold).or(nodes.is_empty().then_some(0));
            let least = least.ok_or_else(|| {
                self.source.mistake(names.span(), "the rule needs an `own_threshold`")
            })?;
            Ok::<_, Failure>(((nodes, least), names.span()))
        });
        Ok(Rules {
            refresh: rules.refresh_every.as_ref().map(placed).transpose()?,
            wait: rules.cooling_off.as_ref().map(placed).transpose()?,
            is_hybrid: rules.hybrid,
            own: own.transpose()?,
            readers: rules.readers.as_ref().map(|names| self.members(names)).transpose()?,
        })
    }

    fn group(&self, word: &Word, stated: &file::Group) -> Result<(GroupName, SetGroup), Failure> {
        let name = self.source.value(word, |name| GroupName::new(name))?;
        let issuers = stated.issuers.iter().map(|(name, issuer)| {
            Ok::<_, Failure>(Issuer {
                key: self.source.value(&issuer.key, parse_public_key)?,
                name: self.source.value(name, |name| PartyName::new(name))?,
                longest: self.seconds(&issuer.longest)?,
            })
        });
        let (members, issuers) =
            (self.members(&stated.members)?, issuers.collect::<Result<_, _>>()?);
        let mut group = SetGroup { members, issuers, ..SetGroup::initial(name.clone()) };
        internal::sort_group(&mut group);
        Ok((name, group))
    }

    fn key(
        &self,
        word: &Word,
        stated: &file::Key,
        is_hybrid: bool,
    ) -> Result<(KeyName, Key), Failure> {
        let (source, defaults) = (self.source, &self.source.content.defaults);
        let name = source.value(word, |name| KeyName::new(name))?;
        let known = self.state.keys.get(&name);
        if known.is_some_and(|key| key.is_an_applications) {
            return Err(source.mistake(
                word.span(),
                format!("an application has made {name}, so the file leaves it alone"),
            ));
        }
        let scheme: Option<Scheme> =
            stated.suite.as_ref().map(|suite| source.value(suite, str::parse)).transpose()?;
        let purposes = Purpose::ALL.iter().map(|purpose| (purpose.as_str(), *purpose));
        let purpose = stated
            .purpose
            .as_ref()
            .map(|word| source.choose(word, "purpose", purposes))
            .transpose()?;
        let purpose = purpose.or(scheme.map(Scheme::purpose)).unwrap_or(Purpose::Decrypt);
        let scheme = scheme.map(|scheme| scheme.for_purpose(purpose));
        let mut new = NewKey::new(name.clone(), purpose);
        new.suite = scheme.map_or(purpose.suite(), Scheme::suite);
        let asks_hybrid = stated.hybrid.or(scheme.filter(|s| s.is_hybrid()).map(|_| true));
        new.hybrid = asks_hybrid.unwrap_or(is_hybrid && purpose.can_be_hybrid());
        new.nodes = self.committee(stated.nodes.as_ref().or(defaults.nodes.as_ref()))?;
        new.threshold = stated
            .threshold
            .or(defaults.threshold)
            .map_or(Threshold::default(), Threshold::Exactly);
        new.tolerance.allow_absent = stated.allow_absent.unwrap_or(defaults.allow_absent);
        new.tolerance.danger_concentrated = defaults.danger_concentrated;
        new.tolerance.acknowledge_fragile = defaults.acknowledge_fragile;
        new.rights.exportable = stated.exportable.unwrap_or(false);
        new.rights.quick_deletion = stated.quick_deletion.unwrap_or(false);
        let mut by_hand = Vec::new();
        // An RSA key that decrypts has the suite and the purpose of its carrier.
        let differs = |stated: Scheme, has: Scheme| {
            stated.suite() != has.suite() || stated.is_rsa_oaep() != has.is_rsa_oaep()
        };
        match known.map(|key| &key.create) {
            Some(has)
                if has.purpose != purpose || scheme.is_some_and(|s| differs(s, has.scheme())) =>
            {
                let (purpose, scheme) = (has.purpose, has.scheme());
                return Err(source.mistake(
                    word.span(),
                    format!("{name} has purpose = \"{purpose}\" ({scheme}), for good"),
                ));
            }
            Some(has) => {
                let committee = &has.committee;
                let nodes: Vec<u16> = committee.indices().map(NodeIndex::get).collect();
                if stated.threshold.is_some_and(|t| t != committee.threshold().get())
                    || (stated.nodes.is_some() && new.nodes != Nodes::Indices(nodes))
                {
                    let (t, nodes) =
                        (committee.threshold(), self.state.node_names(committee).join(", "));
                    by_hand
                        .push(format!("{name} is on {t} of {nodes}: quorate share reshare {name}"));
                }
                if asks_hybrid.is_some_and(|asked| asked != has.scheme().is_hybrid()) {
                    by_hand
                        .push(format!("{name} is {}: see quorate key rotate --help", has.scheme()));
                }
                let rights = [
                    (stated.exportable, has.rights.exportable),
                    (stated.quick_deletion, has.rights.quick_deletion),
                ];
                if rights.iter().any(|(stated, has)| stated.is_some_and(|stated| stated != *has)) {
                    by_hand.push(format!(
                        "{name} was made with other rights, which stay: correct the file"
                    ));
                }
            }
            None if scheme.is_some_and(Scheme::is_rsa) => {
                let text = format!(
                    "one machine deals an RSA key: first run quorate key create {name} --suite …"
                );
                return Err(source.mistake(word.span(), text));
            }
            None => {}
        }
        let approvals = stated.approvals.iter().map(|rule| self.approval(&name, rule));
        let key = Key {
            at: word.span(),
            access: self.access(&name, purpose, stated)?,
            rotate_every: stated
                .rotate_every
                .as_ref()
                .map(|w| self.seconds(w))
                .transpose()?
                .filter(|every| *every > 0),
            wait: stated
                .cooling_off
                .as_ref()
                .map_or(Ok(0), |word| self.seconds(word))
                .map(|s| u64::from(s) * 1000)?,
            approvals: approvals.collect::<Result<_, _>>()?,
            new,
            by_hand,
        };
        Ok((name, key))
    }

    fn access(
        &self,
        name: &KeyName,
        purpose: Purpose,
        stated: &file::Key,
    ) -> Result<SetAccess, Failure> {
        let clients = stated.clients.iter().map(|w| Ok((KeyGrant::new(self.client(w)?), w.span())));
        let groups = stated
            .groups
            .iter()
            .map(|w| Ok((KeyGrant::new(Grantee::Group(self.group_name(w)?)), w.span())));
        let others = stated
            .grants
            .iter()
            .map(|grant| Ok::<_, Failure>((self.grant(grant, purpose)?, grant.span())));
        let mut access = SetAccess { name: name.clone(), revision: 0, grants: Vec::new() };
        for grant in clients.chain(groups).chain(others) {
            let (grant, at) = grant?;
            if access.grants.iter().any(|other| other.to.matches(&grant.to)) {
                return Err(self
                    .source
                    .mistake(at, format!("{name} is granted to {} twice", grant.to)));
            }
            access.put(grant);
        }
        Ok(access)
    }

    fn grant(
        &self,
        placed: &toml::Spanned<file::Grant>,
        purpose: Purpose,
    ) -> Result<KeyGrant, Failure> {
        let (source, stated) = (self.source, placed.get_ref());
        let to = self.grantee(stated.client.as_ref(), stated.group.as_ref())?;
        let mut grant = KeyGrant::new(to.ok_or_else(|| source.mistake(placed.span(), WHOM))?);
        for word in &stated.operations {
            let allowed = Operation::ALL.iter().filter(|operation| purpose.allows(**operation));
            grant.operations.push(source.choose(
                word,
                "such operation of this key:",
                allowed.map(|o| (o.to_string(), *o)),
            )?);
        }
        for word in &stated.context {
            let (name, value) = word
                .get_ref()
                .split_once('=')
                .map_or((&word.get_ref()[..], None), |(n, v)| (n, Some(v)));
            grant.required.push(Required { name: name.into(), value: value.map(Into::into) });
        }
        for (name, values) in &stated.claims {
            let values: Vec<&str> = values.iter().map(String::as_str).collect();
            grant.claims.push(source.value(name, |name| RequiredClaim::new(name, &values))?);
        }
        grant.operations.sort();
        grant.operations.dedup();
        grant.required.sort();
        grant.required.dedup();
        grant.claims.sort();
        grant.until = self.end(stated.until.as_ref())?;
        (grant.limits.per_minute, grant.limits.per_day) =
            (stated.per_minute.map(Into::into), stated.per_day.map(Into::into));
        Ok(grant)
    }

    fn approval(
        &self,
        key: &KeyName,
        placed: &toml::Spanned<file::Approval>,
    ) -> Result<approvals::Rule, Failure> {
        let stated = placed.get_ref();
        let operators = self.state.cluster.roster().operators.iter();
        let operators =
            operators.map(|o| Approver { key: o.key, name: o.plain_name(), is_operator: true });
        let clients = self.clients.iter().map(|(name, key)| Approver {
            key: *key,
            name: name.clone(),
            is_operator: false,
        });
        let all: Vec<_> = operators.chain(clients).collect();
        let approver = |word| {
            self.source.choose(
                word,
                "operator or client",
                all.iter().map(|a| (a.name.as_str(), a.clone())),
            )
        };
        Ok(approvals::Rule {
            key: key.clone(),
            grantee: self.grantee(stated.client.as_ref(), stated.group.as_ref())?,
            needed: stated.needed.map_or(1, Into::into),
            approvers: stated.approvers.iter().map(approver).collect::<Result<_, _>>()?,
            replaces: Vec::new(),
        })
    }

    fn mandate(
        &self,
        word: &Word,
        stated: &file::Mandate,
        is_hybrid: bool,
    ) -> Result<(KeyName, Placed<Option<NewMandate>>), Failure> {
        let (source, defaults) = (self.source, &self.source.content.defaults);
        let (prefix, lacks) = (source.value(word, |name| KeyName::new(name))?, |what| {
            source.mistake(word.span(), what)
        });
        let quota = stated.quota.ok_or_else(|| lacks("a mandate needs a `quota`; 0 ends it"))?;
        if quota == 0 {
            return Ok((prefix, (None, word.span())));
        }
        let holder = self
            .grantee(stated.client.as_ref(), stated.group.as_ref())?
            .ok_or_else(|| lacks(WHOM))?;
        let mut new = NewMandate::new(prefix.clone(), holder, quota);
        let suite = |word| {
            source.choose(word, "suite", Suite::ALL.iter().map(|suite| (suite.to_string(), *suite)))
        };
        new.suites = stated.suites.iter().map(suite).collect::<Result<_, _>>()?;
        new.committees = match &stated.committees[..] {
            [] => vec![self.committee(defaults.nodes.as_ref())?],
            all => all.iter().map(|nodes| self.committee(Some(nodes))).collect::<Result<_, _>>()?,
        };
        new.threshold = Threshold::Exactly(
            stated.threshold.or(defaults.threshold).ok_or_else(|| lacks(THRESHOLD))?,
        );
        new.tolerance.allow_absent = stated.allow_absent.unwrap_or(defaults.allow_absent);
        new.tolerance.danger_concentrated =
            stated.danger_concentrated.unwrap_or(defaults.danger_concentrated);
        new.tolerance.acknowledge_fragile =
            stated.acknowledge_fragile.unwrap_or(defaults.acknowledge_fragile);
        new.grant_within =
            stated.grant_within.as_ref().map(|group| self.group_name(group)).transpose()?;
        (new.until, new.quick_deletion) = (self.end(stated.until.as_ref())?, stated.quick_deletion);
        new.hybrid = Some(stated.hybrid.unwrap_or(is_hybrid));
        Ok((prefix, (Some(new), word.span())))
    }

    fn grantee(
        &self,
        client: Option<&Word>,
        group: Option<&Word>,
    ) -> Result<Option<Grantee>, Failure> {
        match (client, group) {
            (Some(_), Some(group)) => Err(self.source.mistake(group.span(), WHOM)),
            (Some(client), None) => self.client(client).map(Some),
            (None, group) => {
                group.map(|group| self.group_name(group).map(Grantee::Group)).transpose()
            }
        }
    }

    fn client(&self, word: &Word) -> Result<Grantee, Failure> {
        self.member(word).map(|GroupMember { client, name }| Grantee::Client { client, name })
    }

    fn member(&self, word: &Word) -> Result<GroupMember, Failure> {
        let direct =
            PartyName::new(word.get_ref()).ok().and_then(|name| self.clients.get_key_value(&name));
        let all = direct.into_iter().chain(&self.clients).map(|entry| (entry.0.as_str(), entry));
        let (name, client) = self.source.choose(word, "entry in [clients] for", all)?;
        Ok(GroupMember { client: *client, name: name.clone() })
    }

    fn members(&self, words: &[Word]) -> Result<Vec<GroupMember>, Failure> {
        let mut members =
            words.iter().map(|word| self.member(word)).collect::<Result<Vec<_>, _>>()?;
        members.sort_by_key(|member| member.client);
        members.dedup();
        Ok(members)
    }

    fn group_name(&self, word: &Word) -> Result<GroupName, Failure> {
        let groups = self.source.content.groups.keys().map(|name| (name.get_ref(), ()));
        self.source.choose(word, "entry in [groups] for", groups)?;
        self.source.value(word, |name| GroupName::new(name))
    }

    fn nodes(&self, words: &[Word]) -> Result<Vec<NodeIndex>, Failure> {
        let all = || {
            self.state.cluster.roster().nodes.iter().map(|node| (node.name.as_str(), node.index))
        };
        words.iter().map(|word| self.source.choose(word, "node", all())).collect()
    }

    fn committee(&self, words: Option<&Vec<Word>>) -> Result<Nodes, Failure> {
        let Some(words) = words else { return Ok(Nodes::All) };
        let mut indices: Vec<u16> = self.nodes(words)?.into_iter().map(NodeIndex::get).collect();
        indices.sort_unstable();
        Ok(Nodes::Indices(indices))
    }

    fn seconds(&self, word: &Word) -> Result<u32, Failure> {
        if word.get_ref() == "off" { Ok(0) } else { self.source.value(word, time::seconds) }
    }

    fn end(&self, word: Option<&Word>) -> Result<Option<Millis>, Failure> {
        let parse = |text: &str| {
            // A day counts whole, as with `--until`.
            let last_day = time::date(text).map(|day| day.plus(Millis::DAY - 1));
            last_day
                .or_else(|| time::timestamp(text))
                .ok_or("expected a time such as 2027-01-31 or 2027-01-31T14:00:00Z")
        };
        word.map(|word| self.source.value(word, parse)).transpose()
    }
}

const WHOM: &str = "name either a `client` or a `group`";
pub(super) const THRESHOLD: &str = "state a `threshold`, here or under [defaults]";
