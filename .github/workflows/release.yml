# A tag `v1.2.3` becomes a release with the files that `make package` builds, for x86-64 and arm64, and a Mac's wheel.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  package:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - name: The tag is the version in Cargo.toml
        run: grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: make package
      - name: Each file holds a program that works
        run: |
          mkdir archive
          tar -xzf target/package/*.tar.gz -C archive --strip-components=1
          python3 -m venv wheel
          wheel/bin/pip install --no-index target/package/*.whl
          sudo dpkg --install target/package/*.deb
          for prefix in archive wheel /usr; do "$prefix/bin/grudge" sim zab --workload lock --seeds 0..20; done
          for prefix in wheel /usr; do "$prefix/bin/python3" -c 'import grudge.harness'; done
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.runner }}
          path: target/package

  macos-wheel:
    uses: ./.github/workflows/macos-wheel.yml

  publish:
    needs: [package, macos-wheel]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: files
          merge-multiple: true
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes files/*
