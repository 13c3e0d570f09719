#!/usr/bin/env bash
# Copyright (c) The Holdfast Authors
# SPDX-License-Identifier: MPL-2.0
#
# write.sh COMMIT: builds the program of a released commit, and has it write test/released/COMMIT anew.
# What is there of config/, logs/ and spec/ stays: these are files that people wrote for that release.
set -euo pipefail

top=$(git -C "$(dirname "$0")" rev-parse --show-toplevel)
commit=$(git -C "$top" rev-parse --short=7 "$1^{commit}")
out=$top/test/released/$commit
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

mkdir -p "$out/examples" "$work/source"
git -C "$top" archive "$commit" | tar -x -C "$work/source"
cd "$work/source"
(cd examples && find . -name '*.tf') | while read -r file; do
  name=${file#./}
  cp "examples/$file" "$out/examples/${name//\//-}"
done
(cd "$top/tools/compat" && go run . -write -dir "$work/source") > "$work/api.txt"
mv "$work/api.txt" "$out/api.txt"

# The tests that compare are the ones that write, in the tree of the release and with its program.
main=$([ -d cmd/holdfast ] && echo ./cmd/holdfast || echo ./hostagent)
CGO_ENABLED=0 go build -trimpath -o bin/holdfast "$main"
CGO_ENABLED=0 go build -trimpath -o bin/terraform-provider-holdfast .
mkdir -p test/released
cp "$top"/test/released/*.go test/released/
rm test/released/upgrade*_test.go # they record nothing, and use API that the release lacks
cp -r "$out" test/released/
HOLDFAST_TEST_COMPAT=1 HOLDFAST_BINARY=$work/source/bin/holdfast go test -count=1 ./test/released -update -release "$commit"
cp -r "test/released/$commit" "$top/test/released/"
