# Every night: the long tests, and real clusters with faults, simulated ones, planted bugs and fuzzing, with seeds that no night has had.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      budget:
        description: How long each shard may take, at most 1h
        default: 1h
      seed:
        description: From which all seeds are drawn (the run's number otherwise)
        default: ""

permissions:
  contents: read

# With `-o pipefail`, which the shell has only if it is named.
defaults:
  run:
    shell: bash

jobs:
  # The project's own tests, with the large counts of seeds.
  test-long:
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    steps:
      - uses: actions/checkout@v7
      - uses: Swatinem/rust-cache@v2
      - run: sudo env "PATH=$PATH" "HOME=$HOME" make test-long
      # The cache is saved by the runner's own user.
      - if: always()
        run: sudo chown -R "$USER" target ~/.cargo

  # The rights that a container needs, with a rootful Podman.
  containers:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: sudo env "PATH=$PATH" "HOME=$HOME" make container-test

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/cache@v6
        with:
          path: |
            ~/.cargo/registry
            target
          key: release-${{ runner.os }}-${{ hashFiles('Cargo.lock') }}
      - run: make build
      - uses: actions/upload-artifact@v7
        with:
          name: grudge
          path: target/release/grudge

  # Shards of one suite: each runs what falls to it, and what fits into its time.
  chaos:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    strategy:
      # One violation must not hide another.
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: grudge
      - name: Prepare the machine
        run: |
          chmod +x grudge
          sudo apt-get update -q
          sudo apt-get install -y -q --no-install-recommends etcd-server zookeeper default-jre-headless \
            redis-server redis-sentinel postgresql
          # Ubuntu starts what it installs; the suite has clusters of its own.
          sudo systemctl disable --now postgresql etcd redis-server redis-sentinel 2>/dev/null || true
          sudo ./grudge doctor
      # The exit code is the verdict: 1 a violation, 2 nothing proven, 255 the harness failed. All are red.
      - name: Run the suite
        env:
          BUDGET: ${{ inputs.budget || '1h' }}
          SEED: ${{ inputs.seed || github.run_number }}
        run: |
          sudo ./grudge suite harness/suites/nightly.toml --shard ${{ matrix.shard }}/6 --seed "$SEED" \
            --budget "$BUDGET"
      - name: Hand the runs' folders to this user
        if: always()
        run: sudo chown -R "$(id -u)" store || true
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: chaos-${{ matrix.shard }}-${{ github.run_attempt }}
          # `latest` is a symbolic link, which the upload would follow.
          path: |
            store
            !store/**/latest
            !store/**/nodes/*/data
          retention-days: 30

  merge:
    needs: chaos
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: grudge
      - uses: actions/download-artifact@v8
        with:
          pattern: chaos-*
          path: store
      - uses: actions/cache/restore@v6
        with:
          path: nights
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nights-
      - run: chmod +x grudge && ./grudge suite merge store --store nights --against nights --summary "$GITHUB_STEP_SUMMARY"
      - uses: actions/cache/save@v6
        if: always()
        with:
          path: nights
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: night-${{ github.run_attempt }}
          path: nights/*/latest/
          retention-days: 30

  # Published defects of released systems, which must still be found, and their controls.
  museum:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: grudge
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # The image has conda and pip. Its keyring of Debian is too old for the newest suites.
      - name: Prepare the machine
        run: |
          chmod +x grudge
          keyring=/usr/share/keyrings/debian-archive-keyring.gpg
          docker run --rm debian:stable-slim cat "$keyring" | sudo tee "$keyring" >/dev/null
      - name: Run the rows
        run: sudo env "PATH=$PATH" ./grudge suite museum --jobs 2 --summary "$GITHUB_STEP_SUMMARY"
      - name: Hand the runs' folders to this user
        if: always()
        run: sudo chown -R "$(id -u)" store || true
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: museum
          path: |
            store
            !store/**/latest
            !store/**/nodes/*/data
          retention-days: 30

  # The same in simulated time, with faults that this machine cannot inject.
  simulated:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { system: zab, workloads: register lock set multi session watch list-append election queue group }
          - { system: raft, workloads: register lock set multi lease watch list-append election queue group }
          - { system: multi-paxos, workloads: register lock set multi lease }
          - { system: paxos, workloads: register }
          - { system: paxos-learners, workloads: register }
          - { system: fast-paxos, workloads: register }
          - { system: 2pc, workloads: bank }
          - { system: primary-backup, workloads: register }
          - { system: waro, workloads: register }
          - { system: quorum, workloads: register }
          - { system: swim, workloads: members churn }
          - { system: eureka-like, workloads: register-eventual }
          - { system: consul-like, workloads: register }
          - { system: nacos-like, workloads: register-eventual }
          - { system: nacos-like-config, workloads: register }
          - { system: nacos-like-cluster, workloads: register }
          - { system: nacos-like-dns, workloads: register-eventual }
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: grudge
      - name: Run thousands of seeds
        env:
          FIRST: ${{ github.run_number }}0000
          SYSTEM: ${{ matrix.system }}
          WORKLOADS: ${{ matrix.workloads }}
        run: |
          chmod +x grudge
          for workload in $WORKLOADS; do
            test=("$SYSTEM" --workload "$workload")
            ./grudge sim "${test[@]}" --seeds "$FIRST..$((FIRST + 2000))" --shrink | tee sweep.txt || failed+=" $workload"
            { echo '```text'; cat sweep.txt; echo '```'; } >>"$GITHUB_STEP_SUMMARY"
          done
          test -z "$failed"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: simulated-${{ matrix.system }}
          path: |
            store
            !store/**/latest
          if-no-files-found: ignore
          retention-days: 30

  # A tester that finds nothing is worth nothing: each planted bug must turn the verdict to invalid.
  planted:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: grudge
      - name: Find them
        run: |
          chmod +x grudge
          echo '```text' >>"$GITHUB_STEP_SUMMARY"
          sudo ./grudge hunt --real | tee -a "$GITHUB_STEP_SUMMARY" || failed=yes
          echo '```' >>"$GITHUB_STEP_SUMMARY"
          test -z "$failed"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: hunt
          path: |
            store/**/hunt.json
            !store/**/latest
          retention-days: 30

  # Two minutes for each decoder. What breaks one is an artifact: `cargo fuzz run TARGET FILE` runs it again.
  fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install nightly --profile minimal
      - run: cargo install --locked cargo-fuzz
      - name: Fuzz each target
        working-directory: harness
        run: |
          for target in $(cargo +nightly fuzz list); do
            cargo +nightly fuzz run "$target" -- -max_total_time=120 -rss_limit_mb=4096 -timeout=20 || failed+=" $target"
          done
          echo "failed:${failed:- none}" | tee -a "$GITHUB_STEP_SUMMARY"
          test -z "$failed"
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: fuzz
          path: harness/fuzz/artifacts
          retention-days: 30
