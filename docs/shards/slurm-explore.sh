#!/usr/bin/env bash
# Searches a system as a SLURM array, prints the summary of each shard, and ends with the exit code of the whole search:
#
#     slurm-explore.sh SHARDS SYSTEM [OPTION…]
#
# The options are those of `grudge explore`. All compute nodes need `grudge` on PATH, and the current folder on a shared
# file system with working locks. The shards merge their corpora in its store. SBATCH_TIMELIMIT sets SLURM's time limit.
set -euo pipefail
shards=$1
shift
logs=$(mktemp --directory explore-logs.XXXXXX)

cat >"$logs/job" <<'JOB'
#!/bin/sh
logs=$1 shards=$2
shift 2
grudge explore "$@" --shard "$SLURM_ARRAY_TASK_ID/$shards" >"$logs/$SLURM_ARRAY_TASK_ID.summary"
echo $? >"$logs/$SLURM_ARRAY_TASK_ID.code"
JOB

# A shard that SLURM has ended leaves no code, and counts as a failure of the harness.
sbatch --wait --job-name=grudge-explore --array="1-$shards" --output="$logs/%a.log" "$logs/job" "$logs" "$shards" "$@" >&2 || true

status=0
for shard in $(seq "$shards"); do
  code=$(cat "$logs/$shard.code" 2>/dev/null || echo 255)
  if ((code <= 2)); then cat "$logs/$shard.summary"; else echo "shard $shard has failed: see $logs/$shard.log"; fi

  # A defect counts even if another shard has failed.
  if ((code == 1 || (status != 1 && code > status))); then status=$code; fi
done
exit "$status"
