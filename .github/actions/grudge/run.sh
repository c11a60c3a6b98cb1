#!/usr/bin/env bash
# Runs the suite, the merge and the search that the inputs of the action ask for. A failure of one does not keep the
# others from running, and the first is the exit code.
set -uo pipefail
status=0

if [[ -z $SUITE && -z $EXPLORE && $MERGE != true ]]; then
  echo "there is nothing to run: set the input suite, explore or merge" >&2
  exit 254
fi

as_root=()
((EUID == 0)) || as_root=(sudo --preserve-env env "PATH=$PATH")

run() {
  "${as_root[@]}" grudge "$@"
  local code=$?
  ((status != 0)) || status=$code
}

if [[ -n $SUITE && -n $SHARD ]]; then
  run suite "$SUITE" --seed "$GITHUB_RUN_NUMBER" --shard "$SHARD"
elif [[ -n $SUITE ]]; then
  run suite "$SUITE" --seed "$GITHUB_RUN_NUMBER" --against store --summary "$GITHUB_STEP_SUMMARY"
fi

# The corpora of tonight's shards are gathered for those of the next night, each in a store of its own.
gathered=0
if [[ $MERGE == true && -d shards ]]; then
  while IFS= read -r -d '' corpus; do
    gathered=$((gathered + 1))
    folder=grudge-corpora/$gathered/$(basename "$(dirname "$corpus")")
    mkdir --parents "$folder" && cp "$corpus" "$folder"
  done < <(find shards -maxdepth 3 -path '*/explore-*/corpus-*.json' -print0)
fi

# Shards that have only searched leave no suite to merge.
if [[ $MERGE == true ]] && { ((gathered == 0)) || [[ -n $(find shards -name 'suite-*' -print -quit) ]]; }; then
  scratch=$(mktemp --directory)
  run suite merge shards --against store --summary "$scratch/summary.md"

  # The runs are not in this job's artifact. Each download is in a folder with its name, unless it is the only one.
  [[ ! -f $scratch/summary.md ]] || sed --regexp-extended \
    --expression 's#^    (\.\./)+shards/(grudge-shard-[^/]*)/(.*)#    \3 in the artifact \2#' \
    --expression 's#^    (\.\./)+shards/(.*)#    \2 in the artifact of the shard#' \
    "$scratch/summary.md" >>"$GITHUB_STEP_SUMMARY"
  rm --recursive --force "$scratch"
fi

if [[ -n $EXPLORE ]]; then
  corpora=()
  [[ -z $SHARD || ! -d grudge-corpora ]] || corpora=(--corpora grudge-corpora/*)
  run explore "$EXPLORE" --budget "$EXPLORE_BUDGET" --summary "$GITHUB_STEP_SUMMARY" ${SHARD:+--shard "$SHARD"} "${corpora[@]}"
fi

# The steps that keep the reports do not run as root.
[[ ! -d store ]] || "${as_root[@]}" chown -R "$(id -u)" store
exit "$status"
