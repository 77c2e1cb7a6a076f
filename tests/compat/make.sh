#!/usr/bin/env bash
# Packs what a release stores: its own programs lay a cluster out, use every feature that leaves something behind, and
# stop cleanly. tests/cluster/installation/compat.rs opens the result with the programs of today.
#
#   tests/compat/make.sh DIR RELEASE     DIR has that release's programs;
#                                        the result is tests/compat/RELEASE/cluster.tar.xz
set -euo pipefail
umask 077
bin=$(realpath "$1") out=$(realpath "$(dirname "$0")")/$2
work=$(mktemp -d) && cd "$work" && mkdir -p c/made && ln -s c/made made
pids=()
trap '[ $? = 0 ] || tail "$work/log" >&2; kill "${pids[@]}" 2>/dev/null || true; wait; rm -rf "$work"' EXIT

# Each party has a loopback address of its own, so that the port is free wherever the pack is opened.
place() { echo "127.41.0.$((10 + $1)):7400"; }
q() { "$bin/quorate" --home "c/$1" "${@:2}"; }
operator() { q operator-1 "$@" >>log 2>&1; }
# Runs an order that is not in effect afterwards, and exits with this code. Releases before 0.2.0 exit with 0.
unfinished() { operator "${@:2}" || [ $? = "$1" ]; }
client() { q client "$@"; }
run() { # what, home
  "$bin/quorate-$1" run --home "c/$2" 2>>log & pids+=($!); eval "pid_${2//-/_}=$!"
}
serving() { # how many nodes
  for _ in $(seq 200); do
    q operator-1 --output json cluster status 2>/dev/null | grep -Eq "\"serving\": ?$1\b" && return
    sleep 0.1
  done
  echo "not $1 nodes serve" >&2; return 1
}
stop() { local pid="pid_${1//-/_}"; kill "${!pid}"; wait "${!pid}"; }

lands=(CH IS NO NZ CA)
for i in 1 2 3 4 5; do
  land=${lands[i - 1]}
  more=(--kek-file "c/node-$i/kek")
  [ "$i" != 3 ] || { printf 'correct horse battery staple' >passphrase; more=(--passphrase-file passphrase); }
  "$bin/quorate-node" init --home "c/node-$i" --name "node-$i" --index "$i" --endpoint "$(place "$i")" \
    --listen "$(place "$i")" --provider "Provider $i" --home-jurisdiction "$land" --location "$land" \
    --public-out "node-$i.card" "${more[@]}" >>log
done
# Earlier releases store the absolute path, with which the pack could not move.
sed -i 's|{ file = ".*" }|{ file = "kek" }|' c/node-?/node.toml
mv passphrase c/node-3/
sed -i 's|passphrase-file = ".*"|passphrase-file = "passphrase"|' c/node-3/node.toml
"$bin/quorate-coordinator" init --home c/coordinator --name coordinator --endpoint "$(place 0)" \
  --listen "$(place 0)" --public-out coordinator.card >>log
"$bin/quorate" cluster init --node-file node-?.card --coordinator-file coordinator.card --threshold 2 --dir c \
  --roster-out roster.json --orders-out orders >>log
cp roster.json c/coordinator/
for i in 1 2 3 4; do cp -r roster.json orders "c/node-$i/"; run node "node-$i"; done
run coordinator coordinator
serving 4

# A roster chain of two versions: the fifth node never came.
operator cluster remove 5
rm -r c/node-5

# A client whose identity has a passphrase, and one that is revoked later.
keygen() { "$bin/quorate" client keygen --name "$1" --dir "c/$1" --roster c/operator-1/roster.json "${@:2}" | sed -n 1p; }
printf 'a passphrase of a client' >made/passphrase
export QUORATE_PASSPHRASE_FILE=$work/made/passphrase
operator client add laptop "$(keygen laptop --passphrase)"
unset QUORATE_PASSPHRASE_FILE
operator client add gone "$(keygen gone)"

printf 'What users stored stays readable.\n' >made/plain.txt
seq 1 16000 >big.txt
openssl genpkey -algorithm ed25519 -out made/old.pem
openssl pkey -in made/old.pem -pubout -out made/old.pub.pem
printf '05%062d' 0 >made/old.scalar
clients=(--client client --client laptop --client gone)
create() { operator key create "$@" "${clients[@]}" --grant-days 3660; }

# A node with a former log, and an export's cursor that stands before a use in that log.
has_renewals() { "$bin/quorate" cluster renew --help >/dev/null 2>&1; }
if has_renewals; then
  create renewed --purpose decrypt --threshold 3
  client encrypt --key renewed --context app=crm <made/plain.txt >made/renewed.qrt
  operator audit export --key renewed --no-orders --cursor made/export.cursor
  stop node-1
  client decrypt --context app=crm <made/renewed.qrt | cmp - made/plain.txt
  run node node-1
  serving 4
  "$bin/quorate-node" renew --home c/node-3 >next.card 2>next.code
  operator cluster renew node-3 --node-file next.card --code "$(sed -n 's/^code: //p' next.code)" --accept-no-spare --yes
  "$bin/quorate-node" erase-former --home c/node-3 >>log
fi

create files --purpose decrypt
create vault --purpose wrap
create ids --purpose derive
create release --purpose sign
create spare --purpose decrypt --exportable
create closed --purpose decrypt
create leaving --purpose decrypt
create clockwork --purpose decrypt
operator key create brief --purpose decrypt "${clients[@]}" --grant-days 30
operator key import legacy "${clients[@]}" --purpose sign --from made/old.pem --grant-days 3660
operator key import relic --purpose decrypt "${clients[@]}" --from made/old.scalar --grant-days 3660

encrypt() { client encrypt --key "$1" --context app=crm <made/plain.txt >"made/$2.qrt"; }
lines() { for i in 1 2 3; do printf '{"id": %s, "plaintext": "%s"}\n' "$i" "$(printf 'row %s' "$i" | base64)"; done; }
encrypt files files-v1
client encrypt --key files --context app=crm <big.txt >made/big.qrt
lines | client encrypt --key files --jsonl --context app=crm >made/rows.jsonl
client datakey --key files --context app=crm --count 3 >made/datakeys-files.jsonl
for key in vault spare closed leaving clockwork brief relic; do encrypt "$key" "$key"; done
lines | client encrypt --key vault --jsonl --context app=crm >made/rows-vault.jsonl
client datakey --key vault --context app=crm --count 3 >made/datakeys-vault.jsonl
printf 'alice@example.org' | client derive --key ids --key-version 1 --context app=crm --encoding hex >made/derived-v1.hex
sign() { for form in raw ssh minisign; do client sign --key "$1" --format $form made/plain.txt >"made/$1-$2.$form"; done; }
sign release v1
sign legacy v1
client key show release --pem >made/release-v1.pem

# The life of keys: shares that have moved, versions, names, ends.
operator share refresh files
operator key rotate files
encrypt files files-v2
operator share reshare vault --committee 1,2,3 --threshold 2
operator key rotate ids
printf 'alice@example.org' | client derive --key ids --key-version 2 --context app=crm --encoding hex >made/derived-v2.hex
operator key rotate release
sign release v2
operator key describe files --description 'What people keep' --tag env=prod --alias documents
encrypt documents alias
operator share schedule clockwork --every 90d --days 3660
operator key schedule-rotation clockwork --every 90d --times 8 --days 3660
operator key schedule-deletion leaving --days 30 --yes
recipient=$(client --output json key export-keygen --out made/recipient.key | grep -Eo '[0-9a-f]{64}')
operator key export spare --recipient "$recipient" --danger-no-cooling-off
client key combine spare --recipient-key made/recipient.key --out made/spare.key >>log 2>&1
create burnt --purpose decrypt --quick-deletion
operator key schedule-deletion burnt --after 1s --yes
unfinished 9 key create later --purpose decrypt "${clients[@]}" --grant-days 3660 --order-out made/later.order --order-days 30

# Grants, groups and issuers, which 0.1.0 does not have.
if [ "$2" != 0.1.0 ]; then
  operator key create team --purpose decrypt --client laptop
  operator key create claimed --purpose decrypt --client laptop
  operator group add staff client
  operator key grant team --group staff --context app=crm --per-minute 600
  operator key grant claimed --client client --claim team=billing
  operator group issuer web "$(keygen issuer)" --longest 3d
  operator key grant team --group web
  q issuer client issue --group web --client "$(keygen machine)" --into c/machine --for 3d >>log
  for key in team claimed; do encrypt $key $key; done
  q machine decrypt --context app=crm <made/team.qrt | cmp - made/plain.txt
fi

# A journal, cosigned logs, a key with a demand, and an auditor's pins, which came after 9aaa669.
if [ "$2" != 0.1.0 ] && [ "$2" != 9aaa669 ]; then
  create witnessed --purpose decrypt
  operator key require witnessed --cosignatures 1
  encrypt witnessed witnessed
  client --journal made/journal decrypt --context app=crm <made/witnessed.qrt | cmp - made/plain.txt
  operator audit verify
fi

# Releases with seals chain orders about clients only if they are told to draft as earlier ones did.
chained=()
if "$bin/quorate" cluster seal --help >/dev/null 2>&1; then
  chained=(--unproven)
  operator key schedule-rotation team --every 90d --refresh-every 30d --times 8 --days 3660
  operator key ungrant team --client laptop
fi

# Keys with a layer, a seat that has changed hands, and a version that was destroyed.
if "$bin/quorate" cluster hybrid --help >/dev/null 2>&1; then
  create rsa --suite rsa-2048 --yes
  client sign --key rsa made/plain.txt >made/rsa.sig
  create lasting --purpose decrypt --quick-deletion
  encrypt lasting lasting-v1
  operator key rotate lasting --hybrid
  operator key schedule-deletion lasting --version 1 --after 1s --yes
  create lasting-wrap --purpose wrap --hybrid --committee 1,2,4 --threshold 2
  for key in lasting lasting-wrap; do encrypt $key $key; done
  operator share reshare lasting-wrap --committee 1,2,3 --threshold 2
  receipts() { [ "$(q operator-1 key show lasting | grep -c 'has destroyed its shares')" = 4 ]; }
  for _ in $(seq 120); do receipts && break || sleep 1; done
  receipts
fi

# The hash of a vetoed rule, which nodes keep since the release that has exit code 9.
if "$bin/quorate" --help | tr -s '\n ' ' ' | grep '9 not in effect yet' >/dev/null; then
  operator cooling-off set 1s --key closed
  operator order veto --all
  unfinished 9 cooling-off set 0s --key closed
  operator order veto --end
  unfinished 8 cooling-off set 0s --key closed
  sleep 3
fi

# A freeze that has left the board, which nodes keep from 0.1.2 on.
if has_renewals || [ "$2" = 0.1.2 ]; then
  frozen=$(q operator-1 --output json freeze key files --reason drill | sed -n 's/.*"order": *"\([0-9a-f]*\)".*/\1/p')
  operator freeze lift "$frozen"
fi

# A key of RSA-OAEP, a gateway's store with its copy, and what a plan leaves: a reader, a mandate and the refresh rule.
if "$bin/quorate-gateway" workspace --help >/dev/null 2>&1; then
  create inbox --suite rsa-oaep-2048 --yes
  client key show inbox --pem >inbox.pem
  openssl pkeyutl -encrypt -pubin -inkey inbox.pem -pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:sha256 \
    -in made/plain.txt -out made/inbox.rsa

  openssl rand -hex 16 >made/token
  "$bin/quorate-gateway" transit --home c/client --listen "$(place 9)" --token-file made/token \
    --store made/store --create-store --kv-key vault --key-manager transit.token=default >>log 2>&1 & pids+=($!); pid_gateway=$!
  post() {
    curl -sS --fail --retry 30 --retry-connrefused --retry-delay 1 -H "X-Vault-Token: $(cat made/token)" \
      -d "$2" "http://$(place 9)/v1/$1" >>log 2>&1
  }
  post sys/mounts/secret '{"type": "kv", "options": {"version": "2"}}'
  post secret/data/db '{"data": {"password": "first"}}'
  post secret/data/db '{"data": {"password": "second"}}'
  for token in issued revoked; do
    post auth/token/create '{"ttl": "48h"}'
    grep -o '"client_token":"[^"]*' log | tail -n 1 | cut -d '"' -f 4 >made/$token.token
  done
  post auth/token/revoke "{\"token\": \"$(cat made/revoked.token)\"}"
  stop gateway
  "$bin/quorate-gateway" store copy made/store --to made/copy.store --store-key vault --home c/client >>log 2>&1

  operator client add auditor "$(keygen auditor)"
  operator plan --export all.toml
  {
    grep '^cluster = ' all.toml
    printf '%s\n' '[rules]' 'refresh_every = "30d"' 'readers = ["auditor"]' '[clients]'
    grep -E '^(auditor|client) = "[0-9a-f]{64}"' all.toml
    printf '%s\n' '[mandates."shop/"]' 'client = "client"' 'quota = 9' 'threshold = 2'
  } >made/cluster.toml
  operator apply made/cluster.toml --yes
  client key create shop/one --purpose decrypt >>log 2>&1
  encrypt shop/one shop
fi

# Two orders that follow the same one, and operators' word which of them stays.
for name in stays falls; do
  unfinished 9 "${chained[@]}" client add $name "$(keygen $name)" --order-out $name.order; rm -r c/$name
done
operator order submit stays.order
operator --node "$(place 1)" order submit falls.order && { echo "a fork was taken" >&2; exit 1; }
operator order resolve stays.order falls.order
destroyed() { q operator-1 --output json key list | grep '"destroyed"' >>log; }
for _ in $(seq 100); do destroyed && break || sleep 0.1; done
destroyed

# A grant that a quick rollback can restore, vetoes of each kind, what waits after them, and a backup's signed copy.
# This follows the end of the fork, which would wait for any key's cooling-off.
if "$bin/quorate" plan --schema 2>/dev/null | grep quick_rollback >/dev/null; then
  {
    echo '[clients]'
    grep -E '^(laptop|client) = "[0-9a-f]{64}"' all.toml
    printf '%s\n' '[keys.undone]' 'purpose = "decrypt"' 'threshold = 2' 'clients = ["client", "laptop"]' 'cooling_off = "48h"' 'quick_rollback = "1s"'
  } >undone.toml
  operator apply undone.toml --yes
  encrypt undone undone
  operator key ungrant undone --client client

  # Prints the ID of an order that has to wait.
  waits() { { q operator-1 "$@" 2>&1 || [ $? = 8 ]; } | tee -a log | sed -n 's/.*order \([0-9a-f]\{8\}\) (.*waits until.*/\1/p' | tail -n 1 | grep .; }
  operator key create guarded --purpose decrypt --client laptop --grant-days 3660
  encrypt guarded guarded
  operator cooling-off set 48h --key guarded
  unfinished 9 key grant guarded --client client --order-out made/vetoed.order
  waits order submit made/vetoed.order >made/vetoed.id
  operator order veto "$(cat made/vetoed.id)" --reason unasked
  unfinished 9 key grant guarded --group staff --order-out made/swept.order
  waits order submit made/swept.order >made/swept.id
  operator order veto --all --reason sweep
  operator order veto --end
  waits key grant guarded --client auditor >made/waiting.id
  unfinished 8 cooling-off set 1h --key guarded

  for land in JP DE BR; do "$bin/quorate" custodian keygen --name "${land,,}" --jurisdiction $land --out $land.card >>log 2>&1; done
  operator backup start --custodian JP.card DE.card BR.card --threshold 2 --key ids
  operator backup fetch made/backup
fi

# An allowance for one ceremony, a page of records, declarations, and a freeze that its signer's home remembers.
if "$bin/quorate" key create --help | grep -e --allow-absent-once >/dev/null; then
  operator key create lenient --purpose decrypt --client client --threshold 2 --allow-absent-once 1
  encrypt lenient lenient
  printf '{"key": "%s", "context": {"row": "%s"}, "plaintext": "%s"}\n' files 1 cm93IDE= vault 2 cm93IDI= |
    client encrypt --jsonl >made/page.jsonl
  printf '%s\n' '[operators]' 'operator-1 = { jurisdictions = ["PT"], hosts = ["Tagus Hosting"] }' >c/operator-1/declarations.toml
  operator freeze key claimed --reason remembered
fi

# The owner's rule, which the command pins in the home. Only the key `renewed` is under it.
if has_renewals; then operator cluster owner --own 1,2; operator cluster owner; fi

# One node is away from here on, and is behind when its store is opened again.
stop node-4
operator key disable closed
# From 0.2.0 on, this refusal leaves the key's state in the sender's home.
client encrypt --key closed </dev/null >/dev/null 2>>log || [ $? = 3 ]
if [ "$2" = 0.1.0 ]; then operator client revoke gone; else operator client revoke gone --yes; fi
operator share refresh files --allow-absent 1
encrypt files files-v2-moved
if has_renewals; then operator freeze dealings node-4 --reason snapshot; fi

for home in coordinator node-1 node-2 node-3; do stop $home; done
date +%s >made/at
mkdir -p "$out"
tar --sort=name --owner=0 --group=0 --numeric-owner -cf - c | xz -9e >"$out/cluster.tar.xz"
ls -l "$out/cluster.tar.xz"
