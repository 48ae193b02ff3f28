#!/bin/sh
# Installs the files beside this script for the peat-gateway service: sudo sh install [--force]
# It neither starts nor restarts the service. --force also replaces files that were changed on this node.
set -eu
PATH=$PATH:/usr/local/bin:/usr/sbin:/sbin
etc=/etc/peat-gateway
state=/var/lib/peat-gateway
data=$state/data
drop_in=/etc/systemd/system/peat-gateway.service.d/prepared.conf
# The checksums of the files as this script last installed them.
installed=$etc/.prepared.sha256

fail() { echo "install: $*" >&2 && exit 1; }
as_service() { runuser -u peat-gateway -- "$@"; }
has_entries() { [ -d "$1" ] && [ -n "$(find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found -print -quit)" ]; }
same() { [ "$(cat "$1")" = "$(cat "$2")" ]; }
# setting FILE SECTION KEY: prints a value that is on one line, without its quotes.
setting() { sed -n "/^ *\[$2\]/,/^ *\[/s/^ *$3 *= *[\"']\?\([^\"'#]*[^\"'#[:space:]]\).*/\1/p" "$1"; }
# Prints the device that has a path, or would have it once it is created.
device() { if [ -e "$1" ]; then stat -L -c %d "$1"; else device "$(dirname "$1")"; fi; }

case "$*" in "" | --force) force=${1:-} ;; *) fail "usage: sudo sh install [--force]" ;; esac
[ "$(id -u)" = 0 ] || fail "run this with sudo"
if ! getent passwd peat-gateway >/dev/null || [ ! -d "$etc" ]; then fail "install the peat-gateway package first"; fi
cd "$(dirname "$0")"
for file in config.toml kek admin-token cluster-token peer-ca.pem peer.pem peer.key api-ca.pem api.pem api.key; do
    [ -s "$file" ] || fail "$PWD/$file is missing; copy the node's whole directory"
done
# A node saves its secrets for whichever recovery key it has, so a new one must be there before them.
# Likewise, a key must be among the previous ones before it is overwritten.
set --
for file in recovery-key kek-previous; do [ ! -f "$file" ] || set -- "$@" "$file"; done
for file in *; do
    case $file in install | service.conf | recovery-key | kek-previous) ;; *) [ ! -f "$file" ] || set -- "$@" "$file" ;; esac
done

# The keys that this node uses may be the only ones that decrypt its data. A rotation changes the files that have them.
key_files() { setting "$1" keys 'kek[_a-z]*_file' 2>/dev/null | grep '^/' || true; }
# Prints the keys in the files that standard input names.
keys_in() { while read -r path; do [ ! -e "$path" ] || { cat "$path" && echo; }; done | tr -d ' \t\r' | grep . || true; }
new_keys=$({ echo kek && key_files config.toml | sed "s|^$etc/||"; } | keys_in)
is_kept() { echo "$1" | keys_in | while read -r line; do case $new_keys in *"$line"*) ;; *) exit 1 ;; esac; done; }
keys=$(key_files "$etc/config.toml")
if [ ! -e "$etc/kek" ]; then keys=$(printf '%s\n%s' "$keys" "$data/kek"); elif [ -z "$keys" ]; then keys=$etc/kek; fi
has_key=
while read -r key; do
    [ -e "$key" ] || continue
    has_key=yes
    is_kept "$key" || fail "$key is another cluster's key, or a rotated one that this directory lacks, so nothing was" \
        "installed. To keep that cluster, prepare with its --from or --kek-file. To discard it, stop the service, and" \
        "move the key, $data and the backups aside."
done <<END
$keys
END

if [ -e "$etc/recovery-key" ] && [ ! -e recovery-key ]; then
    fail "nothing was installed, because this directory is older than the cluster's recovery file, which would no" \
        "longer open new backups. Use the current directory."
fi

# On a node that is in use, an older file would undo a new setting, or bring a revoked token back.
if [ -z "$force" ] && { [ -n "$has_key" ] || has_entries "$data"; }; then
    changed=
    for file; do
        if [ ! -e "$etc/$file" ] || same "$etc/$file" "$file"; then continue; fi
        grep -qsxF "$(sha256sum "$etc/$file")" "$installed" || changed="$changed $etc/$file"
    done
    [ -z "$changed" ] || fail "nothing was installed, because these files were changed on this node:$changed." \
        "Make the same changes in the prepared directory, or discard them with --force."
fi

if [ "$(setting config.toml backup separate_disk)" = true ]; then
    backups=$(setting config.toml backup dir)
    case $(device "$backups") in "$(device "$data")" | "$(device /)")
        fail "nothing was installed, because $backups is on the disk of the data or of the system. Mount its disk," \
            "or prepare with --backup-on-same-disk."
        ;;
    esac
fi
backups=
[ ! -e service.conf ] || backups=$(sed -n 's/^ReadWritePaths=-//p' service.conf)
if [ -n "$backups" ] && ! as_service test -w "$backups"; then
    # A directory that is in use, here or on another node, keeps its owner.
    if ! has_entries "$backups" && { [ ! -e "$backups" ] || [ "$(stat -L -c %u "$backups")" = 0 ]; }; then
        install -d -m 700 -o peat-gateway -g peat-gateway "$backups" || true
    fi
    as_service test -w "$backups" ||
        fail "nothing was installed, because the user peat-gateway can't write to $backups; give it access"
fi

# systemd creates this at the first start, but a restore comes before that.
[ -d "$state" ] || install -d -m 700 -o peat-gateway -g peat-gateway "$state"
if [ -e "$etc/config.toml" ] && ! same "$etc/config.toml" config.toml; then
    install -m 600 "$etc/config.toml" "$etc/config.toml.previous"
fi
# Older backups still need a key that was retired by hand.
if ! is_kept "$etc/kek"; then
    cp -p "$etc/kek" "$etc/kek.retired-$(sha256sum <"$etc/kek" | cut -c1-8)"
    sync "$etc" "$etc"/kek.retired-*
fi
# A running node reloads certificates and tokens, so each file appears complete.
for file; do
    case $file in api.pem | api-ca.pem | peer.pem | peer-ca.pem) mode=644 ;; *) mode=640 ;; esac
    install -m "$mode" -o root -g peat-gateway "./$file" "$etc/.$file.new"
    mv "$etc/.$file.new" "$etc/$file"
done
(umask 077 && for file; do sha256sum "$etc/$file"; done >"$installed")
if [ -e service.conf ]; then install -D -m 644 service.conf "$drop_in"; else rm -f "$drop_in"; fi
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
# After a power cut, the node must not have data without its key.
sync "$etc" "$etc"/*

cd /
as_service peat-gateway config check --config "$etc/config.toml"
echo "Installed. Start the service, or restart it if it is running."
