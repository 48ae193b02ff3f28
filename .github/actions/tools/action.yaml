name: Tools
description: Prepares a privileged Debian container with what the .ci scripts need but don't provide themselves

runs:
  using: composite
  steps:
    # GitHub guarantees only 14 GB, which the builds and the test servers exceed. The job mounts unused SDKs in /unused.
    - if: runner.environment == 'github-hosted'
      shell: sh
      run: |
        find /unused -mindepth 2 -delete
        df -h /tmp
    # The kernel doesn't load br_netfilter on demand, and the test cluster's network policies need it.
    - shell: sh
      run: |
        apt-get update -qq
        apt-get install -y -qq kmod
        modprobe br_netfilter
    - uses: actions/setup-node@v6
      with: {node-version: 26}
    - uses: actions/setup-go@v6
      with: {go-version: stable, cache: false}
    - uses: mamba-org/setup-micromamba@v2
      with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
    - shell: sh
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        rustup component add clippy rustfmt
