# The checks that need only Rust. `.ci/run` has all the others.
name: check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  # A newer clippy can have new warnings, so this version changes only with a commit.
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  lints:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - run: make check

  # The advisories come from the internet, so `.ci/run` leaves them out.
  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      # tests/tools pins the same version.
      - run: cargo install --locked cargo-deny@0.19.0
      - run: cargo deny --locked check advisories licenses sources

  # This job has no cache, so that it sees what a newcomer sees.
  readme:
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04, macos-15]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: The README's first command
        run: |
          bash -c "$(grep -m 1 '^cargo run ' README.md)"
          test -s report.html
          test -s trace.json
      - name: The README's second command
        run: cargo test --locked
