# The functions that the hidden steps of all guides share. They need a network namespace, and those for servers also need
# a mount namespace.
set -eu -o pipefail
trap 'set +x; kill $(jobs -p) 2>/dev/null || true; wait || true' EXIT
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY

WAIT_SECS_MAX=60
declare -A pids binaries

# eventually COMMAND…: repeats a command until it succeeds. Never repeat a write that can succeed only once: after a lost
# response, every later attempt would fail. Give such a write --retries or --wait.
eventually() {
    local deadline=$((SECONDS + WAIT_SECS_MAX))
    until "$@"; do
        if [ $SECONDS -ge $deadline ]; then echo "timed out waiting for: $*" >&2 && exit 1; fi
        sleep 0.3
    done
}

# prints PATTERN COMMAND…: succeeds if the command's output matches, whatever its status.
prints() {
    local output
    output=$(set +x; "${@:2}" 2>&1) || true
    grep --max-count 1 -e "$1" <<<"$output"
}

# shows PATTERN COMMAND…: waits until the command's output matches.
shows() { eventually prints "$@"; }

# Handlers for `test block:`, which get the block on stdin.

save() { cat >"$1"; }

# exits STATUS: runs one command, which must exit with this status.
exits() {
    local status=0
    (eval "$(cat)") || status=$?
    [ $status = "$1" ]
}

# background NAME: runs one command as in a terminal of its own, with its output in NAME.log.
background() {
    local command
    command=$(cat)
    (set +x; eval "exec $command") >>"$1.log" 2>&1 &
    pids[$1]=$!
}

# stop NAME: stops a background command, which must exit successfully.
stop() {
    kill "${pids[$1]}"
    wait "${pids[$1]}"
}

# A gateway as in Getting started.

start_gateway() {
    export PEAT_URL=http://127.0.0.1:8080
    background gateway <<<'peat-gateway serve'
    eventually peat-gateway ready
}

create_acme() { peat-gateway org create acme --display-name "Acme Rescue" --retries 10; }
create_field() { peat-gateway formation create field --org acme --retries 10 "$@"; }

# json_field NAME COMMAND…: prints a text field of a command's result.
json_field() { "${@:2}" -o json | sed -n "s/.*\"$1\": \"\(.*\)\".*/\1/p"; }

# The servers gw-1 to gw-4. Each has a loopback address, and a directory that stands for /etc/peat-gateway and for
# /var/lib/peat-gateway. Their names in example.net are the addresses that they move to.

prepare_servers() {
    local number node file
    echo '127.0.0.1 localhost' >hosts
    for number in 1 2 3 4; do
        echo "127.0.0.1$number gw-$number.example.com" >>hosts
        echo "127.0.0.2$number gw-$number.example.net" >>hosts
    done
    printf '127.0.0.1%s nodes.example.com\n' 1 2 3 >>hosts
    echo 'peat-gateway:x:0:' >group
    mount --bind hosts /etc/hosts
    mount --bind group /etc/group

    local new_key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
    openssl req -x509 "${new_key[@]}" -subj /CN=servers -keyout api-ca.key -out api-ca.pem
    openssl req "${new_key[@]}" -subj /CN=server -keyout server.key |
        openssl x509 -req -CA api-ca.pem -CAkey api-ca.key -CAcreateserial -days 365 -out server.pem -extfile <(
            echo 'subjectAltName=DNS:*.example.com,DNS:*.example.net'
            echo 'extendedKeyUsage=serverAuth,clientAuth'
        )
    for file in kek cluster-token admin-token; do (umask 077 && openssl rand -hex 32 >$file); done
    for node in gw-{1..4}; do
        mkdir -p $node/{etc,lib}
        : >$node/etc/config.toml
        cp kek cluster-token admin-token $node/etc
        cp api-ca.pem $node/etc/peer-ca.pem
        for file in {api,peer}.{pem,key}; do cp "server.${file#*.}" "$node/etc/$file"; done
    done
    export PEAT_CA=api-ca.pem PEAT_ADMIN_TOKEN_FILE=admin-token
    use_nodes gw-{1..3}
}

use_nodes() {
    PEAT_URL=$(printf 'https://%s.example.com:8080,' "$@")
    export PEAT_URL=${PEAT_URL%,}
}

# with_paths_of NODE: copies stdin, and replaces the packaged service's paths with the server's directories.
with_paths_of() { sed "s|/etc/peat-gateway|$PWD/$1/etc|g; s|/var/lib/peat-gateway|$PWD/$1/lib|g"; }

# on NODE…: runs a block on each of these servers.
on() {
    local block server
    block=$(cat)
    for server; do eval "$(with_paths_of "$server" <<<"$block")"; done
}

# configure NODE…: makes a block the config.toml of these servers.
configure() {
    local block node
    block=$(cat)
    for node; do with_paths_of "$node" <<<"$block" >"$node/etc/config.toml"; done
}

# start NODE…: starts the service. A setting in config.toml replaces the default here.
start() {
    local node key variable value host address variables
    for node; do
        host=$node.${domain:-example.com}
        address=$(awk -v host="$host" '$2 == host { print $1 }' hosts)
        variables=(PEAT_NODE_NAME="$node" PEAT_GATEWAY_DATA_DIR="$node/lib/data" PEAT_DRAIN_LEAD_MS="${PEAT_DRAIN_LEAD_MS:-0}"
            PEAT_GATEWAY_BIND="$address:8080" PEAT_HTTP_ADVERTISE="https://$host:8080"
            PEAT_PEER_BIND="$address:7400" PEAT_PEER_ADDRESS="$host:7400"
            PEAT_ADMIN_TOKEN_FILE="$node/etc/admin-token" PEAT_CLUSTER_TOKEN_FILE="$node/etc/cluster-token")
        while read -r key variable value; do
            grep --quiet "^$key = " "$node/etc/config.toml" || variables+=("$variable=$node/etc/$value")
        done <<END
kek_file PEAT_KEK_FILE kek
peer_ca PEAT_PEER_CA peer-ca.pem
peer_cert PEAT_PEER_CERT peer.pem
peer_key PEAT_PEER_KEY peer.key
tls_cert PEAT_TLS_CERT api.pem
tls_key PEAT_TLS_KEY api.key
END
        env "${variables[@]}" "${binaries[$node]:-peat-gateway}" serve --config "$node/etc/config.toml" 2>>"$node.log" &
        pids[$node]=$!
    done
}

wait_ready() { eventually peat-gateway ready --url "https://$1.${domain:-example.com}:8080"; }

restart() {
    stop "$1"
    start "$1"
    wait_ready "$1"
}

# Starts gw-1 to gw-3 as a new cluster.
start_cluster() {
    local node
    export PEAT_INITIAL_PEERS=gw-1.example.com:7400,gw-2.example.com:7400,gw-3.example.com:7400
    start gw-{1..3}
    for node in gw-{1..3}; do wait_ready $node; done
    shows ' leader ' peat-gateway cluster status
}

# Sets `leader` and `followers` to the names of gw-1 to gw-3 with these roles.
find_roles() {
    leader=$(shows 'gw-. .* leader ' peat-gateway cluster status | awk '{ print $2 }')
    followers=$(printf '%s\n' gw-{1..3} | grep --invert-match "$leader")
}

# Sets `new` and `lost` to the IDs that a reader copies from `cluster status` after a node has lost its disk.
find_replacement() {
    local line
    line=$(shows 'its disk was lost' peat-gateway cluster status)
    read -r new _ lost <<<"${line##* cluster promote }"
}

# Stand-ins for the commands of a server, inside `on`.

sudo() { "$@"; }

systemctl() {
    case "$*" in
    "start peat-gateway") start "$server" ;;
    "stop peat-gateway") if kill "${pids[$server]}" 2>/dev/null; then wait "${pids[$server]}" || true; fi ;;
    "restart peat-gateway") stop "$server"; start "$server" ;;
    "reload peat-gateway") kill -HUP "${pids[$server]}" ;;
    *) echo "the stand-in doesn't support: systemctl $*" >&2 && return 1 ;;
    esac
}
