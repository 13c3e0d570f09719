#!/usr/bin/env bash
# Prints the lines of its input that a sweep runs: all of them, or every seventh if HOLDFAST_SWEEP is "sample". Seven
# consecutive values of HOLDFAST_SAMPLE cover every line. Tests read the same variables through test/sample.
# Usage: COMMAND | sample.sh [STEP], where STEP replaces seven.
set -euo pipefail
case ${HOLDFAST_SWEEP:-all} in
  all) exec cat ;;
  sample) ;;
  *)
    echo "HOLDFAST_SWEEP is \"$HOLDFAST_SWEEP\", but must be sample, all or empty" >&2
    exit 2
    ;;
esac
seed=${HOLDFAST_SAMPLE:-$(date -u +%Y%m%d)}
if ! [[ $seed =~ ^[0-9]{1,18}$ ]]; then
  echo "HOLDFAST_SAMPLE must be a number, such as 20270101" >&2
  exit 2
fi
echo "to repeat: HOLDFAST_SWEEP=sample HOLDFAST_SAMPLE=$seed" >&2

mapfile -t lines
step=${1:-7}
# A short list, such as a selection by the user, is not reduced further.
if [ ${#lines[@]} -lt "$step" ]; then step=1; fi
for ((i = 10#$seed % step; i < ${#lines[@]}; i += step)); do
  echo "${lines[i]}"
done
