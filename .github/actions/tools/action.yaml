name: Tools
description: Installs the tools that the .ci scripts need in a Debian container but don't install themselves

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with: {node-version: 20}
    - uses: actions/setup-go@v5
      with: {go-version: stable, cache: false}
    - uses: mamba-org/setup-micromamba@v2
      with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
    - shell: sh
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        rustup component add clippy rustfmt
