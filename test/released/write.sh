#!/usr/bin/env bash
# Copyright (c) The Holdfast Authors
# SPDX-License-Identifier: MPL-2.0
#
# write.sh COMMIT builds the binaries of the newest commit in releases.txt, and uses them to record test/released/COMMIT.
# Existing files in config/, logs/ and spec/ are kept, because they were written by hand for that release.
#
# write.sh COMMIT crash records only the three killed servers. That works for any commit in releases.txt.
set -euo pipefail

top=$(git -C "$(dirname "$0")" rev-parse --show-toplevel)
list=$top/test/released/releases.txt
commit=${1:-}
case "$#:${2:-}" in
  1:) allowed=$(tail -n 1 "$list") ;;
  2:crash) allowed=$(cat "$list") ;;
  *) echo "usage: write.sh COMMIT [crash]" >&2; exit 2 ;;
esac
if ! cut -d' ' -f1 <<<"$allowed" | grep -qxF -- "$commit"; then
  printf '%s cannot be recorded. Pass the commit of one of these lines of releases.txt:\n%s\n' "$commit" "$allowed" >&2
  exit 1
fi
out=$top/test/released/$commit
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

git -C "$top" archive "$commit" | tar -x -C "$work"
cd "$work"
export CGO_ENABLED=0 HOLDFAST_BINARY=$work/bin/holdfast
go build -trimpath -o bin/holdfast "$([ -d cmd/holdfast ] && echo ./cmd/holdfast || echo ./hostagent)"

# With -update, the tests write the recordings.
record() { go test -trimpath -vet=off -count=1 -tags programs ./test/released -update "$commit" "$@"; }

mkdir -p "$out"
(cd "$top" && record -run '^TestCrash$')
if [ $# = 2 ]; then
  exit
fi

mkdir -p "$out/examples"
# The modules need other providers, which the tests do not download.
(cd examples && find . -name '*.tf' -not -path './modules/*') | while read -r file; do
  name=${file#./}
  dir=examples/$(dirname "$name")
  if [ ! -f "$dir/main.tf" ]; then
    cp "examples/$file" "$out/examples/${name//\//-}"
  elif [ "${name##*/}" = main.tf ]; then # a root module, whose files refer to each other
    cat "$dir"/*.tf >"$out/examples/${name//\//-}"
  fi
done

# Some of the other tests record what the packages do that they import, so they run in the release's tree.
go build -trimpath -o bin/terraform-provider-holdfast .
rm -rf test/released
mkdir -p test/released
cp -r "$top"/test/released/*.go "$list" "$out" test/released/
record -skip '^TestCrash'
cp -r "test/released/$commit" "$top/test/released/"

# Only the newest release keeps the recordings of its interfaces.
head -n -1 "$list" | while read -r older _; do
  rm -rf "$top/test/released/$older"/{flags.txt,exits*.txt,engine.txt,agent.txt,server.txt,client.txt,schema.txt,examples}
done
