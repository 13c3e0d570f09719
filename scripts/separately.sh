#!/usr/bin/env bash
# Runs each test of a package in its own process, several at a time. The tests of test/gce need this to run
# concurrently: their machines have the same addresses, and each process has one network namespace. sample.sh selects
# among the tests that do not match the pattern SKIP.
# Usage: separately.sh PROCESSES TIMEOUT PACKAGE SKIP REPORT-COMMAND...
set -euo pipefail
processes=$1 timeout=$2 package=$3 skip=$4
shift 4
go=${GO:-go}
scripts=$(realpath "$(dirname "$0")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

"$go" test -c -vet=off -tags root,programs,long -ldflags '-s -w' -o "$work/test" "$package"
cd "$package"

# run TEST REPORT-COMMAND... prints the test's result in one piece when it has finished.
run() {
  local test=$1 result=ok
  shift
  set -o pipefail
  "$go" tool test2json -p "$package" "$work/test" -test.v=test2json -test.timeout "$timeout" -test.run "^$test\$" |
    "$@" >"$work/$test.log" || { result=FAIL && cat "$work/$test.log"; }
  printf '%s\t%s %s\t%ss\n' "$result" "$package" "$test" "$SECONDS"
  [ "$result" = ok ]
}
export -f run
export go package timeout work
tests=$("$work/test" -test.list '^Test' | grep -vxE "$skip" | "$scripts/sample.sh")
xargs -P "$processes" -I{} bash -c 'run "$@"' bash {} "$@" <<<"$tests"
