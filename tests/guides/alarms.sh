# Fills and corrupts the disks of three nodes.

start_cluster_on_small_disks() {
    local node
    prepare_servers
    for node in gw-{1..3}; do mount -t tmpfs -o size=768m none $node/lib; done
    export PEAT_SCRUB_INTERVAL_S=1
    start_cluster
}

# Stores 16 MiB in one organization, so that deleting it frees a measurable amount.
store_scans() {
    local number gateway
    peat-gateway org create exercise --retries 10
    peat-gateway formation create field --org exercise --policy open --retries 10
    peat-gateway formation credentials field --org exercise --retries 10 >field.credentials
    gateway=$(peat-gateway formation gateway field --org exercise --retries 10)
    for number in $(seq 64); do
        (set +x; echo "{\"key\": \"scans:$number\", \"fields\": {\"image\": \"$(head -c 192K /dev/urandom | base64 -w 0)\"}}")
    done >scans.jsonl
    background scanner <<<"peat-gateway mesh-node --name scanner --credentials field.credentials --peer $gateway@127.0.0.1:11204 --stdin <scans.jsonl"
    shows scans:64 peat-gateway document list field --org exercise
}

# Compactions keep freeing space, so the disks are topped up until the alarm appears.
top_up_two_disks() {
    local disk free
    for disk in gw-{1,2}/lib; do
        free=$(df --output=avail --block-size=1M $disk | tail -n 1)
        [ "$free" -le 36 ] || fallocate -l $((free - 32))M "$(mktemp $disk/filler.XXXX)"
    done
    prints quorum_no_space peat-gateway cluster status
}

# Each attempt has a new name. An earlier one may have taken effect without a response, because a full leader transfers
# leadership, and its name would then be rejected forever.
attempt_write() { peat-gateway org create "probe-$(openssl rand -hex 4)"; }

fill_two_disks() {
    eventually top_up_two_disks
    shows no_space attempt_write
}

is_compacted() { [ "$(du -sm gw-1/lib/data/db | cut -f 1)" -lt 8 ]; }

has_no_space_alarm() {
    local status
    status=$(peat-gateway cluster status) && ! grep no_space <<<"$status"
}

check_that_writes_resume() {
    eventually is_compacted
    eventually attempt_write
    rm gw-*/lib/filler.*
    eventually has_no_space_alarm
}

corrupt_gw_3() {
    local table
    stop gw-3
    for table in gw-3/lib/data/db/*.sst; do dd if=/dev/urandom of="$table" bs=1024 count=1 conv=notrunc; done
    start gw-3
    shows 'remove .* from the cluster' cat gw-3.log
}
