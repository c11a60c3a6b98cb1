# Builds the wheel for a Mac with Apple silicon, and tries it. The workflows of changes and of releases call this.
name: macos-wheel

on: workflow_call

permissions:
  contents: read

jobs:
  wheel:
    runs-on: macos-26
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup update stable
      - uses: Swatinem/rust-cache@v2
      - run: make macos-wheel
      - name: The wheel holds a program that works
        run: |
          python3 -m venv wheel
          wheel/bin/pip install --no-index target/package/*.whl
          wheel/bin/grudge sim zab --workload lock --seed 1
          wheel/bin/grudge check store/sim-zab-lock/latest/history.csv
          wheel/bin/python3 -c 'import grudge.harness'
      - uses: actions/upload-artifact@v7
        with:
          name: macos-wheel
          path: target/package
