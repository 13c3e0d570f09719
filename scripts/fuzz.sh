#!/usr/bin/env bash
# Runs every fuzz target of every module for the given time, and continues after a failure. sample.sh selects
# the packages.
# Usage: fuzz.sh DURATION [DIRECTORY...]
#
# go test -fuzz would instrument, and so recompile, the standard library and all dependencies, and link once per target.
# This script instruments only Holdfast and the HCL parser, and links once per package.
set -euo pipefail
duration=$1
shift
go=${GO:-go}
corpus=$("$go" env GOCACHE)/fuzz
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Go's fuzzer can report the end of its own time as a failure, if it notices the deadline before its workers' context
# does. A real failure prints other lines, even if the time ends while its input is being minimized.
only_deadline() {
  [ "$(grep -v -e '^fuzz: elapsed: ' -e '^--- FAIL: ' "$1")" = $'    context deadline exceeded\nFAIL' ]
}

packages=$(grep -rl --include='*_test.go' --exclude-dir=bin '^func Fuzz' "${@:-.}" | xargs -n1 dirname | LC_ALL=C sort -u | "$(dirname "$0")/sample.sh")
failed=()
for package in $packages; do
  "$go" -C "$package" test -c -vet=off -ldflags '-s -w' -o "$work/fuzz.test" \
    -gcflags 'github.com/holdfastdb/...=-d=libfuzzer' -gcflags 'github.com/hashicorp/hcl/...=-d=libfuzzer'
  cache=$corpus/$("$go" -C "$package" list)
  targets=$(cd "$package" && "$work/fuzz.test" -test.list '^Fuzz')
  for target in $targets; do
    if (cd "$package" && "$work/fuzz.test" -test.run '^$' -test.fuzz "^$target\$" -test.fuzztime "$duration" -test.fuzzcachedir "$cache") >"$work/output" 2>&1 ||
      only_deadline "$work/output"; then
      echo "ok   $package $target $(grep '^fuzz: ' "$work/output" | tail -n 1)"
    else
      cat "$work/output"
      failed+=("$package $target")
    fi
  done
done
if [ ${#failed[@]} -gt 0 ]; then
  printf 'FAIL %s\n' "${failed[@]}" >&2
  exit 1
fi
