# Restarts three nodes with other keys.

restart_all() {
    local node
    for node in gw-{1..3}; do restart $node; done
}

all_nodes_have_two_keys() { [ "$(peat-gateway keys status | grep --count 'gw-.*local:.*local:')" = 3 ]; }
