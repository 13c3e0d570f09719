#!/usr/bin/env bash
# Stops the engine of the last node of a local cluster outside Terraform, and shows
# how terraform plan reports the drift.
# usage: drift.sh TERRAFORM EXAMPLE PLACE [PLAN-OPTION…]
set -eu -o pipefail
terraform=$1 example=$2 place=$3
shift 3

sockets=("$place"/nodes/*/agent.sock)
socket=${sockets[-1]}
[ -S "$socket" ] || { echo "no cluster is running in $place: start one with make run" >&2; exit 1; }
node=$(basename "$(dirname "$socket")")

echo "Stopping the engine of node $node outside Terraform:"
echo "\$ curl --unix-socket $socket -X POST http://agent/v1/engine/stop"
curl --silent --show-error --fail --output /dev/null --unix-socket "$socket" -X POST http://agent/v1/engine/stop

status=0
"$terraform" -chdir="$example" plan -detailed-exitcode -input=false "$@" || status=$?
case $status in
0) echo "the plan is empty although the engine of node $node was stopped" >&2; exit 1 ;;
2) echo "The plan shows the drift. Run make apply to restart the engine." ;;
*) exit "$status" ;;
esac
