#!/usr/bin/env bash
# Fails if a supported Go package has changed incompatibly since the previous release.
# It is skipped in a clone that lacks the commit of that release.
# usage: apidiff.sh
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
packages=(engine/api engine/failover engine/vfs)

read -r commit version _ < <(tail -n 1 test/released/releases.txt)
if ! git cat-file -e "$commit" 2>/dev/null; then
  echo "apidiff is skipped, because this clone lacks $version (commit $commit). To run it: git fetch --unshallow"
  exit 0
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
"$go" -C tools build -o "$work/apidiff" golang.org/x/exp/cmd/apidiff
mkdir "$work/release"
git archive "$commit" | tar -x -C "$work/release"

status=0
for package in "${packages[@]}"; do
  (cd "$work/release" && "$work/apidiff" -w "$work/export" "./$package")
  # apidiff exits with 0 even if it finds changes.
  changes=$("$work/apidiff" -incompatible "$work/export" "./$package")
  if [ -n "$changes" ]; then
    printf '%s has changed incompatibly since %s:\n%s\n' "$package" "$version" "$changes" >&2
    status=1
  fi
done
exit $status
