#!/usr/bin/env bash
# Runs the Jobs of kubernetes.yaml, prints the merged report, and ends with the exit code of the whole suite:
#
#     kubernetes.sh SEED
#
# The volume with the runs stays.
set -euo pipefail

# `kubectl wait` can only wait for one of the two ends. Each Job has a deadline, so it reaches one.
wait_for_end() {
  local conditions
  while true; do
    conditions=$(kubectl get "job/$1" --output 'jsonpath={.status.conditions[?(@.status=="True")].type}')
    [[ " $conditions " != *" Complete "* && " $conditions " != *" Failed "* ]] || return 0
    sleep "${POLL_SECONDS:-10}"
  done
}

kubectl create configmap grudge-night --from-literal=SEED="$1"
kubectl apply --filename "$(dirname "$0")/kubernetes.yaml"

# The merge also runs if a shard has failed, and names that one as missing.
wait_for_end grudge-shards
kubectl patch job/grudge-merge --patch '{"spec": {"suspend": false}}'
wait_for_end grudge-merge

# A merge that never started has no log and no exit code, which is a failure of the harness.
kubectl logs job/grudge-merge || true
code=$(kubectl get pods --selector job-name=grudge-merge \
  --output 'jsonpath={.items[*].status.containerStatuses[*].state.terminated.exitCode}')

kubectl delete job/grudge-shards job/grudge-merge configmap/grudge-night
exit "${code:-255}"
