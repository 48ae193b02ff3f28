# Sends a device's changes to the page's receiver.

start_device() {
    peat-gateway formation credentials field --org acme >credentials
    background unit-1 <<<"peat-gateway mesh-node --name unit-1 --credentials credentials --changes 200 \
        --peer $(peat-gateway formation gateway field --org acme)@127.0.0.1:11204"
}

fix_receiver() {
    sed -i 's/return 422.*/pass/' receiver.py
    kill "${pids[receiver]}"
    wait "${pids[receiver]}" || true
    background receiver <<<'python3 receiver.py'
    eventually peat-gateway sink test dispatch --org acme
}

# An event that the old receiver rejected can become a dead letter after the page's redrive.
has_no_dead_letters() {
    peat-gateway sink dead-letters redrive dispatch --org acme --all
    prints '^\[\]' peat-gateway sink dead-letters list dispatch --org acme -o json
}
