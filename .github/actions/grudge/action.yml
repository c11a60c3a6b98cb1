name: Grudge
description: Runs a suite and a search on your system, compares them with the night before, and keeps the reports.

inputs:
  archive:
    description: The address of a release's archive, wheel or Debian package. Without it, Grudge is built from the source of this action.
  sha256:
    description: The checksum of that archive.
  suite:
    description: The file of a suite to run.
  shard:
    description: The share of the suite and the search that this job runs, such as 2/4. Another job merges the shards.
  merge:
    description: With `true`, this job joins the shards that other jobs have run.
  explore:
    description: The file of a system to search for unknown defects.
  explore-budget:
    description: The time limit of the search.
    default: 20m

runs:
  using: composite
  steps:
    - name: Install Grudge
      shell: bash
      env:
        ARCHIVE: ${{ inputs.archive }}
        SHA256: ${{ inputs.sha256 }}
      run: '"$GITHUB_ACTION_PATH/install.sh"'

    # Each night adds the results of its suite and the corpus of its search to those of the night before. The jobs of a
    # matrix differ by their index.
    - uses: actions/cache/restore@v6
      if: inputs.shard == ''
      with:
        path: |
          store/suite-*/2*/suite.json
          store/explore-*/corpus*
        key: grudge-${{ github.workflow }}-${{ github.job }}-${{ strategy.job-index }}-${{ github.run_id }}-${{ github.run_attempt }}
        restore-keys: grudge-${{ github.workflow }}-${{ github.job }}-${{ strategy.job-index }}-

    # A shard keeps only its corpus, since the job that merges the shards compares the nights of the suite.
    - uses: actions/cache/restore@v6
      if: inputs.shard != '' && inputs.explore != ''
      with:
        path: store/explore-*/corpus*
        key: grudge-shard-${{ github.workflow }}-${{ github.job }}-${{ strategy.job-index }}-${{ github.run_id }}-${{ github.run_attempt }}
        restore-keys: grudge-shard-${{ github.workflow }}-${{ github.job }}-${{ strategy.job-index }}-

    # That job has also gathered the corpora of all shards of the night before.
    - uses: actions/cache/restore@v6
      if: inputs.shard != '' && inputs.explore != ''
      with:
        path: grudge-corpora
        key: grudge-corpora-${{ github.workflow }}-${{ github.run_id }}
        restore-keys: grudge-corpora-${{ github.workflow }}-

    - uses: actions/download-artifact@v8
      if: inputs.merge == 'true'
      with:
        pattern: grudge-shard-*
        path: shards

    - name: Run Grudge
      shell: bash
      env:
        SUITE: ${{ inputs.suite }}
        SHARD: ${{ inputs.shard }}
        MERGE: ${{ inputs.merge }}
        EXPLORE: ${{ inputs.explore }}
        EXPLORE_BUDGET: ${{ inputs.explore-budget }}
      run: '"$GITHUB_ACTION_PATH/run.sh"'

    - uses: actions/cache/save@v6
      if: always() && inputs.shard == ''
      with:
        path: |
          store/suite-*/2*/suite.json
          store/explore-*/corpus*
        key: grudge-${{ github.workflow }}-${{ github.job }}-${{ strategy.job-index }}-${{ github.run_id }}-${{ github.run_attempt }}

    - uses: actions/cache/save@v6
      if: always() && inputs.shard != '' && inputs.explore != ''
      with:
        path: store/explore-*/corpus*
        key: grudge-shard-${{ github.workflow }}-${{ github.job }}-${{ strategy.job-index }}-${{ github.run_id }}-${{ github.run_attempt }}

    - uses: actions/cache/save@v6
      if: always() && inputs.merge == 'true' && hashFiles('grudge-corpora/**') != ''
      with:
        path: grudge-corpora
        key: grudge-corpora-${{ github.workflow }}-${{ github.run_id }}-${{ github.run_attempt }}-${{ github.job }}

    # The name has the attempt, so that a shard that is run again does not replace its violation.
    - uses: actions/upload-artifact@v7
      if: always()
      with:
        name: grudge-${{ inputs.shard && 'shard' || 'night' }}-${{ github.job }}-${{ strategy.job-index }}-${{ github.run_attempt }}
        # `latest` is a symbolic link, which the upload would follow.
        path: |
          store
          !store/**/latest
          !store/**/nodes/*/data
