# Observes a node while it drains.

check_draining() {
    local request=(curl --silent --http1.1 --cacert "$PEAT_CA" --header "authorization: Bearer $(cat admin-token)")
    kill "${pids[gw-1]}"
    shows draining "${request[@]}" https://gw-1.example.com:8080/readyz
    "${request[@]}" --fail --include https://gw-1.example.com:8080/orgs | grep --ignore-case 'connection: close'
    wait "${pids[gw-1]}"
}
