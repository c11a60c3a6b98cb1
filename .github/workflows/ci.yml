# What a change must pass before it is merged.
name: ci

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

# A newer commit of the same branch makes the older run pointless.
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # Clusters are made of namespaces, so the tests are root's.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: Swatinem/rust-cache@v2
      - run: sudo env "PATH=$PATH" "HOME=$HOME" make test
      # The cache is saved by the runner's own user.
      - if: always()
        run: sudo chown -R "$USER" target ~/.cargo
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: times-of-tests
          path: target/nextest/default/junit.xml

  # What touches the kernel, on a real arm64 processor.
  arm64:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: Swatinem/rust-cache@v2
      - run: sudo env "PATH=$PATH" "HOME=$HOME" make arm64-test
      # The cache is saved by the runner's own user.
      - if: always()
        run: sudo chown -R "$USER" target ~/.cargo
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: runs-on-arm64
          path: target/arm64-test/pages-*

  example:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: Swatinem/rust-cache@v2
        with:
          workspaces: . -> target/example
      - run: sudo env "PATH=$PATH" "HOME=$HOME" make example
      # The cache is saved by the runner's own user.
      - if: always()
        run: sudo chown -R "$USER" target ~/.cargo

  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: Swatinem/rust-cache@v2
      - run: make lint

  # Two small tests of real clusters, as a user runs them.
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: Swatinem/rust-cache@v2
      - run: make build
      - run: sudo target/release/grudge suite harness/suites/small.toml --summary "$GITHUB_STEP_SUMMARY"

  # All that needs no Linux, on Apple silicon.
  macos:
    runs-on: macos-26
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - run: rustup update stable
      - uses: Swatinem/rust-cache@v2
      - uses: taiki-e/install-action@v2
        with:
          tool: nextest
      - run: make test-portable

  macos-wheel:
    uses: ./.github/workflows/macos-wheel.yml

  # Licences, sources and known vulnerabilities of the dependencies.
  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          # Its container lacks the `stable` that rust-toolchain.toml asks for.
          rust-version: stable
