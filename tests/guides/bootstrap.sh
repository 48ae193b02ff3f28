# Each way to bootstrap starts from empty servers.

erase_servers() {
    local node
    for node in gw-{1..3}; do
        stop $node
        rm -r $node/lib/data
    done
}
