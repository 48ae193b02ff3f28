# Loses, removes and moves the nodes of one cluster.

start_one_node() {
    prepare_servers
    use_nodes gw-1
    start gw-1
    wait_ready gw-1
}

# has_role NODE ROLE
has_role() { shows "$1 .* $2 " peat-gateway cluster status; }

lose_disk() {
    kill -KILL "${pids[$1]}"
    wait "${pids[$1]}" || true
    rm -r "$1/lib/data"
}

exits_after_removal() {
    shows 'was removed from its cluster' cat "$1.log"
    wait "${pids[$1]}"
}

cannot_start_again() {
    local status=0
    : >"$1.log"
    start "$1"
    wait "${pids[$1]}" || status=$?
    [ $status = 78 ]
    grep 'cluster join' "$1.log"
}

move_all_nodes() {
    stop gw-1
    stop gw-2
    domain=example.net
    configure gw-2 <<<$'[cluster]\njoin = ["gw-1.example.net:7400"]'
    start gw-1 gw-2
    PEAT_URL=https://gw-1.example.net:8080
    shows 'gw-2 .*gw-2.example.net:7400' peat-gateway cluster status
    shows 'gw-1 .*gw-1.example.net:7400' peat-gateway cluster status
}
