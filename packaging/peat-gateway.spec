# Packages the files that .ci/package has collected. .ci/lib/rpm defines `tree`, `gateway_name` and `gateway_version`.

# The files are already stripped and compressed.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _build_name_fmt %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm
# A host in FIPS mode rejects MD5 digests.
%global _binary_filedigest_algorithm 8
# Packages of the same binary and commit are identical.
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

%if "%{gateway_name}" == "peat-gateway"
%global other peat-gateway-fips
%else
%global other peat-gateway
%global variant_description This variant uses AWS-LC's FIPS module.
%endif

Name: %{gateway_name}
Version: %{gateway_version}
Release: 1
Summary: Control plane for Peat meshes
License: Apache-2.0
# rpmbuild adds the libraries. The unit reloads with util-linux's kill, and alert-rules uses sed.
Requires: ca-certificates, sed, util-linux
Requires(post): coreutils, glibc-common, shadow-utils
# Not `Obsoletes`, with which `dnf upgrade` would convert every server that can see both variants.
Conflicts: %{other}

%description
peat-gateway enrolls field devices in their peer-to-peer networks, and streams
every change to their documents into Kafka, NATS, MQTT, Redis, Postgres, webhooks or
files. It includes the admin UI and the command-line client.
%{?variant_description}

%install
cp -a '%{tree}/.' '%{buildroot}'
cp '%{buildroot}/usr/share/peat-gateway/config.toml' '%{buildroot}/etc/peat-gateway'
touch '%{buildroot}/usr/share/peat-gateway/installed-%{name}'

# The service is neither started nor restarted: a node's cluster must be configured before its first start, and the
# nodes of a cluster are upgraded one at a time.
%post
/usr/share/peat-gateway/setup-service || exit
# The count is also 1 if this package replaces the other variant, but a node that has run has data.
if [ "$1" = 1 ] && [ -z "$(ls -A /var/lib/peat-gateway 2>/dev/null)" ]; then
    echo "Review /etc/peat-gateway/config.toml, then run: systemctl enable --now peat-gateway"
else
    echo "A running node keeps its old version until you run: systemctl restart peat-gateway"
fi

%preun
# In a conversion, the other variant is already installed, and takes the service over.
[ ! -e /usr/share/peat-gateway/installed-%{other} ] || exit 0
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then systemctl disable --now peat-gateway.service || true; fi

%postun
# The binary exists after an upgrade or a conversion.
if [ ! -e /usr/bin/peat-gateway ]; then
    rm -f /etc/needrestart/conf.d/peat-gateway.conf
    rmdir /etc/needrestart/conf.d /etc/needrestart 2>/dev/null || true
fi
if [ "$1" = 0 ] && [ -n "$(ls -A /var/lib/peat-gateway 2>/dev/null)" ]; then echo "Keeping the data in /var/lib/peat-gateway"; fi
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi

# The package owns neither the data nor the secrets, so erasing it keeps them, and the user that owns them. The data holds the
# only copy of each mesh's root key.
%files
%defattr(-,root,root,-)
%dir /etc/peat-gateway
# Unlike dpkg, rpm never prompts. If a package no longer owned this file, the upgrade would rename it to config.toml.rpmsave.
%config(noreplace) /etc/peat-gateway/config.toml
/usr/bin/peat-gateway*
/usr/lib/systemd/system/peat-gateway.service
/usr/share/bash-completion/completions/peat-gateway
/usr/share/fish/vendor_completions.d/peat-gateway.fish
/usr/share/zsh/site-functions/_peat-gateway
/usr/share/man/man1/peat-gateway*
/usr/share/peat-gateway
%dir /usr/share/doc/peat-gateway
%license /usr/share/doc/peat-gateway/copyright
/usr/share/doc/peat-gateway/README.md
/usr/share/doc/peat-gateway/docs
