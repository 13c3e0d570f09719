#!/usr/bin/env bash
# Runs the first list of make targets alone, and then the other lists side by side, each in its order. It skips the
# targets that have already passed on this commit with this sample, and never retries a failure.
# Usage: HOLDFAST_SWEEP=EXTENT HOLDFAST_SAMPLE=SEED nightly.sh DIRECTORY [TARGET...] [-- [TARGET...]]...
set -uo pipefail

dir=$1
shift
# make runs this script even with -n, -q or -t, which must not be recorded as a pass.
flags=${MAKEFLAGS:-}
case ${flags%% *} in
  -* | *=*) ;;
  *[nqt]*) exec "${MAKE:-make}" --no-print-directory ${*/#--/} ;;
esac
# Results are kept only for a commit, so uncommitted changes always run everything.
if commit=$(git rev-parse --short HEAD 2>/dev/null) && [ -z "$(git status --porcelain)" ]; then
  dir=$dir/$commit-$HOLDFAST_SWEEP-$HOLDFAST_SAMPLE
else
  dir=$dir/uncommitted
  rm -rf "$dir"
fi
mkdir -p "$dir" || exit

# As root, each target gets a mount namespace. Otherwise the containers of a concurrent run would keep copies of its
# mounts, and its disks could not be released.
run=("${MAKE:-make}" --no-print-directory)
if unshare --mount true 2>/dev/null; then run=(unshare --mount "${run[@]}"); fi

sample="HOLDFAST_SWEEP=$HOLDFAST_SWEEP HOLDFAST_SAMPLE=$HOLDFAST_SAMPLE"
echo "=== $sample"

# run_in_turn TARGET... writes one line for each target to TARGET.result.
run_in_turn() {
  local target start result
  for target in "$@"; do
    if [ -e "$dir/$target.passed" ]; then
      echo "passed earlier, in $(cat "$dir/$target.passed")" >"$dir/$target.result"
      continue
    fi
    echo "=== make $target"
    start=$SECONDS
    if "${run[@]}" "$target" </dev/null 2>&1 | tee "$dir/$target.log"; then
      echo "$((SECONDS - start)) s" >"$dir/$target.passed"
      result="passed in $((SECONDS - start)) s"
    else
      result="FAILED after $((SECONDS - start)) s; see $dir/$target.log"
    fi
    echo "$result" >"$dir/$target.result"
    echo "=== $target: $result"
  done
}

# A pipeline runs the lists concurrently. Unlike a background job, it does not ignore an interrupt.
run_lists() {
  local first=()
  while [ $# -gt 0 ] && [ "$1" != -- ]; do
    first+=("$1")
    shift
  done
  run_in_turn "${first[@]}" >&3 3>&- | if shift; then run_lists "$@"; fi
}

run_all() {
  while [ $# -gt 0 ] && [ "$1" != -- ]; do
    run_in_turn "$1"
    shift
  done
  if shift; then run_lists "$@" 3>&1; fi
}
run_all "$@"

failed=() summary=()
for target in "$@"; do
  if [ "$target" = -- ]; then continue; fi
  summary+=("$target: $(cat "$dir/$target.result")")
  if [ ! -e "$dir/$target.passed" ]; then failed+=("$target"); fi
done

printf '%s\n' "" "${summary[@]}" "Total: $SECONDS s, with $sample"
if [ ${#failed[@]} -gt 0 ]; then
  echo "Failed: ${failed[*]}. Run the same command with HOLDFAST_SAMPLE=$HOLDFAST_SAMPLE to repeat only these." >&2
  exit 1
fi
