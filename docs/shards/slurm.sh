#!/usr/bin/env bash
# Runs a suite as a SLURM array, merges its shards, and ends with the exit code of the whole suite:
#
#     slurm.sh SUITE SHARDS SEED
#
# All compute nodes need `grudge` on PATH, and the current folder on a shared file system.
set -euo pipefail
export SUITE=$1 SHARDS=$2 SEED=$3

array=$(sbatch --parsable --job-name=grudge --array="1-$SHARDS" --cpus-per-task=2 --time=75 --output=shard-%a.log \
  --wrap 'grudge suite "$SUITE" --seed "$SEED" --shard "$SLURM_ARRAY_TASK_ID/$SHARDS" --budget 1h')

# `afterany`, because a shard that finds a violation counts as a failed job.
exec srun --job-name=grudge-merge --dependency="afterany:${array%%;*}" --time=10 \
  grudge suite merge store --seed "$SEED" --against store
