#!/usr/bin/env bash
# Copyright (c) The Holdfast Authors
# SPDX-License-Identifier: MPL-2.0
#
# write.sh COMMIT builds the binaries of a released commit and uses them to regenerate test/released/COMMIT.
# Existing files in config/, logs/ and spec/ are kept, because they were written by hand for that release.
set -euo pipefail

top=$(git -C "$(dirname "$0")" rev-parse --show-toplevel)
# The folder is named like the argument, which is also how RELEASES in make/suites.mk names the commit.
commit=$1
if [[ $(git -C "$top" rev-parse "$commit^{commit}") != "$commit"* ]]; then
  echo "$commit is not an abbreviated commit hash. Pass the output of: git rev-parse --short $commit" >&2
  exit 1
fi
out=$top/test/released/$commit
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

mkdir -p "$out/examples" "$work/source"
git -C "$top" archive "$commit" | tar -x -C "$work/source"
cd "$work/source"
# The modules need other providers, which make compat does not download.
(cd examples && find . -name '*.tf' -not -path './modules/*') | while read -r file; do
  name=${file#./}
  dir=examples/$(dirname "$name")
  if [ ! -f "$dir/main.tf" ]; then
    cp "examples/$file" "$out/examples/${name//\//-}"
  elif [ "${name##*/}" = main.tf ]; then # a root module, whose files refer to each other
    cat "$dir"/*.tf >"$out/examples/${name//\//-}"
  fi
done

# With -update, the compatibility tests write the recordings. Run them in the release's tree, with its binary.
main=$([ -d cmd/holdfast ] && echo ./cmd/holdfast || echo ./hostagent)
CGO_ENABLED=0 go build -trimpath -o bin/holdfast "$main"
CGO_ENABLED=0 go build -trimpath -o bin/terraform-provider-holdfast .
rm -rf test/released
mkdir -p test/released
cp "$top"/test/released/*.go test/released/
rm test/released/upgrade*_test.go # they record nothing, and use API that the release lacks
cp -r "$out" test/released/
HOLDFAST_TEST_COMPAT=1 HOLDFAST_BINARY=$work/source/bin/holdfast go test -vet=off -count=1 ./test/released -update -release "$commit"
cp -r "test/released/$commit" "$top/test/released/"
