#!/bin/sh
# The image's front door. Each private key is made in the volume where it stays; what travels
# between containers is public and goes through volumes with one writer each:
#
#   node --name N --endpoint E ...      makes the node's keys on first start, publishes the public
#   coordinator --name N --endpoint E   part in /public, waits for the roster, runs
#   operator T NODE...                  waits for the public parts, publishes the roster, ends
#   keys NAME                           waits for the nodes, creates a key for each purpose on first start,
#                                       puts the client's home and a token for the gateway into /data, ends
#   console OPTION...                   `quorate console`, whose secret address goes to /tmp/address
#   node-pod, coordinator-pod OPTION... the same servers in the Helm charts: `init` with these options on
#                                       first start, settings from /config, the bundle from /cluster.
#                                       Without options they wait until an invitation has made the home
#   node-join, coordinator-join INVITATION [OPTION...]
#                                       `join`, with this container's home, key and port
#   standby                             runs no server, so that a recovery can have the pod's volume
#   health                              is the program of this container well?
#   client-home                         writes the client's home for applications on the host, as a tar archive
#   anything else                       is run as it stands
#
# Every step can be killed and started again.
set -eu
umask 077

JOIN_LOCK=/tmp/quorate-join.lock
# The first marks a new cluster until it has its ready keys. With the second, they are never created
# again, so that a deleted one stays deleted.
KEYS_NEEDED=/operator/.keys-needed
KEYS_DONE=/operator/.keys-done

wait_for() {
    path=$1 limit=${2:-} seconds=0
    until [ -s "$path" ]; do
        [ "$seconds" -gt 0 ] || echo "quorate: waiting for $path"
        if [ -n "$limit" ] && [ "$seconds" -ge "$limit" ]; then
            echo "quorate: $path did not come within $limit s; is its container running?" >&2
            exit 1
        fi
        seconds=$((seconds + 1))
        sleep 1
    done
}

# Runs the command that makes keys under folder $1 and leaves file $2, once. A marker tells a run
# that was cut short, whose keys nobody has seen yet, from a finished one, which is never repeated.
once() {
    home=$1 result=$2
    shift 2
    if [ -e "$home/.unfinished" ]; then
        echo "quorate: the first start was cut short, beginning again"
        find "$home" -mindepth 1 -maxdepth 1 ! -name .unfinished ! -name lost+found -exec rm -rf {} +
    elif [ -e "$result" ]; then
        return
    elif [ -n "$(find "$home" -name identity.key -o -name tls.key -o -name store 2>/dev/null)" ]; then
        # The command would refuse such a home, and its marker would make the next start empty it.
        echo "quorate: $home has keys or a store, but no $result; put it back, or use an empty volume" >&2
        exit 78
    fi
    : >"$home/.unfinished"
    "$@"
    sync --file-system "$home"
    rm "$home/.unfinished"
    # A marker that came back after a power cut would cost keys that others know by then.
    sync "$home"
}

# Runs server $1, whose private key is the file $2. The rest are the options of its `init`.
run_pod() {
    program=$1 key=$2
    shift 2
    if [ $# = 0 ] || [ -e /data/recovered/dealt ]; then
        wait_for_join "${program#quorate-}"
    else
        once /data "/data/$key" "$program" init --home /data "$@"
    fi
    # The links of the last start go first, since a file may have left the chart's values.
    find /data -maxdepth 1 -lname '/config/*' -delete
    ln -sf /config/* /data/
    # What an invitation has brought goes before the ConfigMap, whose bundle may be older.
    if [ -e /data/roster.json ]; then
        ln -sf roster.json /data/cluster.bundle
    elif ! has_joined; then
        ln -sf /cluster/cluster.bundle /data/
    fi
    exec "$program" run --home /data
}

# Has an invitation brought the home its roster? A recovery keeps `dealt` until its new home is in place.
has_joined() {
    [ ! -e /data/recovered/dealt ] || return 1
    [ ! -s /data/invited.roster ] || return 0
    [ -s /data/roster.json ] || { [ -s /data/cluster.bundle ] && [ ! -L /data/cluster.bundle ]; }
}

# The container stays up meanwhile, since nobody can run a command in one that has ended.
wait_for_join() {
    has_joined || echo "quorate: waiting for \`quorate-entrypoint $1-join INVITATION\` in this container"
    until has_joined; do sleep 1; done
    # A relay keeps the server's port until all others have joined too.
    until flock --nonblock "$JOIN_LOCK" true; do sleep 1; done
}

# Puts a copy of $1 at $2, readable by all, whole or not at all; what is there stays.
publish() {
    [ ! -e "$2" ] || return 0
    rm -rf "$2.new"
    cp -r "$1" "$2.new"
    chmod -R a+rX "$2.new"
    mv "$2.new" "$2"
}

# $1 is the threshold, the rest are the nodes' names.
init_cluster() {
    threshold=$1
    shift
    for node; do
        set -- "$@" --node-file "/public/$node/public.json"
        shift
    done
    for coordinator in /public/coordinator*; do
        set -- "$@" --coordinator-file "$coordinator/public.json"
    done
    quorate cluster init --dir /operator --threshold "$threshold" "$@" \
        --operator-name op-1 --client-name client \
        --roster-out /operator/roster.json --orders-out /operator/orders
    : >"$KEYS_NEEDED"
}

# A node is healthy before it serves, since its peers must first vouch for it. Waits $1 seconds at most.
wait_for_nodes() {
    end=$(($(date +%s) + $1))
    while :; do
        status=$(quorate --output json cluster status 2>/dev/null) || status=
        nodes=$(printf %s "$status" | grep -o '"reachable"' | wc -l)
        if printf %s "$status" | grep -Eq "\"serving\": ?$nodes\b"; then return 0; fi
        [ "$(date +%s)" -lt "$end" ] || break
        sleep 1
    done
    quorate cluster status >&2 || :
    echo "quorate: not all nodes serve after $1 s" >&2
    return 1
}

# Creates the keys $1, $1-wrap, $1-sign and $1-derive, and leaves alone those that exist.
create_keys() {
    for purpose in decrypt wrap sign derive; do
        name=$1-$purpose
        name=${name%-decrypt}
        quorate key show "$name" >/dev/null 2>&1 ||
            quorate key create "$name" --purpose "$purpose" --client client || return
    done
}

ready_keys() {
    if [ -e "$KEYS_NEEDED" ]; then
        wait_for_nodes 180
        create_keys "$1"
    else
        # A cluster that is in use must start even if it has lost a node, or its rules forbid the keys.
        wait_for_nodes 60 || return 0
        [ -e "$KEYS_DONE" ] || create_keys "$1" || echo "quorate: going on without the ready keys" >&2
    fi
    : >"$KEYS_DONE"
    rm -f "$KEYS_NEEDED"
}

# Gives the gateway a copy of the client's home, so that its container needs no operator's key.
equip_gateway() {
    # The volume may have outlived its cluster, whose pins and token must go too.
    if ! cmp -s /operator/client/identity.key /data/client/identity.key; then
        rm -rf /data/client /data/client.new /data/token
        mkdir /data/client.new
        (cd /operator/client && cp identity.key roster.json quorate.toml /data/client.new)
        sync --file-system /data
        mv /data/client.new /data/client
    fi
    if [ ! -s /data/token ]; then
        token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
        echo "$token" >/data/token
    fi
}

# The client's home with the coordinators' addresses on the host, and without pins. The archive names root
# as the owner, so that `tar x` gives the files to whoever unpacks them, also to root.
pack_client_home() {
    home=/tmp/quorate-client
    mkdir "$home"
    (cd /operator/client && cp identity.key roster.json quorate.toml "$home")
    for endpoint in $QUORATE_PUBLISHED; do
        printf '\n[[coordinators]]\nendpoint = "%s"\n' "$endpoint"
    done >>"$home/quorate.toml"
    tar --create --directory /tmp --owner=0 --group=0 --numeric-owner quorate-client
}

# A shell as process 1 ignores signals that it has no trap for.
trap 'exit 143' TERM INT

# glibc otherwise keeps up to eight heaps for each core, which doubles the memory of a node with many keys.
case $1 in node | node-pod) export MALLOC_ARENA_MAX="${MALLOC_ARENA_MAX:-2}" ;; esac

case $1 in
node)
    shift
    if has_joined; then exec quorate-node run --home /data; fi
    # Without the variable, the options must name the key of a new home.
    [ -z "${QUORATE_KEK_FILE:-}" ] || set -- --kek-file "$QUORATE_KEK_FILE" "$@"
    once /data /data/public.json quorate-node init --home /data --public-out /data/public.json "$@"
    publish /data/public.json /public/public.json
    wait_for /roster/roster.json
    exec quorate-node run --home /data --roster /roster/roster.json --orders /roster/orders
    ;;
coordinator)
    shift
    if has_joined; then exec quorate-coordinator run --home /data; fi
    once /data /data/public.json \
        quorate-coordinator init --home /data --public-out /data/public.json "$@"
    publish /data/public.json /public/public.json
    wait_for /roster/roster.json
    exec quorate-coordinator run --home /data --roster /roster/roster.json
    ;;
node-pod)
    shift
    run_pod quorate-node identity.key "$@"
    ;;
coordinator-pod)
    shift
    run_pod quorate-coordinator tls.key "$@"
    ;;
node-join)
    shift
    # Without the variable `join` takes its own options or default, never a file in the home.
    [ -z "${QUORATE_KEK_FILE:-}" ] || set -- --kek-file "$QUORATE_KEK_FILE" "$@"
    exec flock "$JOIN_LOCK" quorate-node join --home /data "$@"
    ;;
coordinator-join)
    shift
    [ -z "${QUORATE_JOIN_LISTEN:-}" ] || set -- --listen "$QUORATE_JOIN_LISTEN" "$@"
    exec flock "$JOIN_LOCK" quorate-coordinator join --home /data "$@"
    ;;
standby)
    echo "quorate: on standby, no server runs"
    while :; do sleep 1; done
    ;;
operator)
    shift
    threshold=$1
    shift
    # As many coordinators as there are volumes for.
    for member in "$@"; do wait_for "/public/$member/public.json" 120; done
    for coordinator in /public/coordinator*; do wait_for "$coordinator/public.json" 120; done
    once /operator /operator/roster.json init_cluster "$threshold" "$@"
    # The roster comes last: who sees it may rely on the orders beside it.
    publish /operator/orders /roster/orders
    publish /operator/roster.json /roster/roster.json
    echo "quorate: the roster is in place"
    ;;
keys)
    ready_keys "$2"
    equip_gateway
    ;;
console)
    # The address contains the token, which a container's log would keep.
    echo "quorate: for the console's address, run: docker compose exec console cat /tmp/address"
    exec quorate "$@" >/tmp/address
    ;;
health)
    if [ -e /data/node.toml ]; then exec quorate-node healthcheck --home /data; fi
    exec quorate-coordinator healthcheck --home /data
    ;;
client-home)
    if [ -t 1 ]; then
        echo "quorate: this is an archive: add -T to the options of \`run\`, and | tar x at the end" >&2
        exit 64
    fi
    pack_client_home
    ;;
*)
    exec "$@"
    ;;
esac
