# Repeats the page's blocks for each node, and checks what the nodes have loaded.

# for_each_node FILE: runs a saved block, which is written for gw-1, for all three nodes.
for_each_node() {
    local node
    for node in gw-{1..3}; do on $node <<<"$(sed "s/gw-1/$node/g" "$1")"; done
}

metrics() { curl --silent --cacert "$PEAT_CA" "https://$1.example.com:8080/metrics"; }

# has_loaded NODE KIND FILE: waits until a node's `peer` or `api` certificate expires when the file's does.
has_loaded() {
    local expires
    expires=$(date --date "$(openssl x509 -enddate -noout -in "$3" | cut -d= -f2)" +%s)
    shows "^peat_$2_certificate_expiry_timestamp_seconds $expires$" metrics "$1"
}

# Certificates are told apart by their expiry, so each round is valid for a day longer.
days=90
issue_certificates() {
    days=$((days + 1))
    sed "s/-days 90/-days $days/" issue.sh >issue-next.sh
    for_each_node issue-next.sh
}

renew_certificates() {
    local node
    issue_certificates
    for_each_node install.sh
    for node in gw-{1..3}; do has_loaded $node peer $node.pem; done
}

reloads() { metrics "$1" | awk -v what="\"done\",what=\"$2\"" 'index($0, what) { count = $2 } END { print count + 0 }'; }
has_reloaded() { [ "$(reloads "$1" "$2")" -gt "$3" ]; }

# replace_on_each_node WHAT FILE: runs a saved block on each node, and waits until the node has reloaded WHAT.
replace_on_each_node() {
    local node before
    for node in gw-{1..3}; do
        before=$(reloads $node "$1")
        on $node <"$2"
        eventually has_reloaded $node "$1" "$before"
    done
}

# gets_status STATUS TOKEN_FILE: waits until every node responds to the token with this status.
gets_status() {
    local node
    for node in gw-{1..3}; do
        shows "^$1$" curl --silent --cacert "$PEAT_CA" --output /dev/null --write-out '%{http_code}' \
            --header "authorization: Bearer $(cat "$2")" "https://$node.example.com:8080/orgs"
    done
}

install_api_certificate() {
    issue_certificates
    on gw-1 <<<"$(sed 's|/peer\.|/api.|g' install.sh)"
}
