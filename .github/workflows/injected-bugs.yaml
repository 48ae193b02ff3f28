name: Injected bugs

on:
  schedule:
    - cron: "0 3 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  mutants:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: rust:1.100.1-bookworm
      # The chaos suite creates network namespaces and mounts file systems.
      options: --privileged --init
      # The same volumes as in test.yaml.
      volumes:
        - /dev:/dev
        - /tmp
        - /lib/modules:/lib/modules:ro
        - /usr/local/lib/android:/unused/android
        - /usr/local/.ghcup:/unused/haskell
        - /usr/share/dotnet:/unused/dotnet
        - /usr/share/swift:/unused/swift
    steps:
      - uses: actions/checkout@v6
        with: {persist-credentials: false}
      - uses: ./.github/actions/tools
      - run: tests/servers/install
      - run: ./task cargo run --workspace --features mutants --locked --bin pg-jepsen -- mutants
