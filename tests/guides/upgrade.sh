# Switches nodes between `former/peat-gateway`, which the test provides, and the current build.

start_former_cluster() {
    local node
    prepare_servers
    for node in gw-{1..3}; do binaries[$node]=former/peat-gateway; done
    start_cluster
}

# switch_to BINARY NODE…: installs a binary, and runs the page's commands for a restart, one node at a time.
switch_to() {
    local node
    for node in "${@:2}"; do
        binaries[$node]=$1
        on "$node" <<<"$(cat restart.sh; sed "s/gw-1/$node/" wait.sh)"
    done
}
