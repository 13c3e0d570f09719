#!/usr/bin/env bash
# Copies the pinned uPlot, unchanged, from its npm package to engine/internal/console/assets/uplot.
# To update it, set version and integrity to the output of
# `npm view uplot version dist.integrity`, run this script, and check the charts
# in the screenshots of the tests (engine/internal/console/README.md).
set -euo pipefail
version=1.6.32
integrity=sha512-KIMVnG68zvu5XXUbC4LQEPnhwOxBuLyW1AHtpm6IKTXImkbLgkMy+jabjLgSLMasNuGGzQm/ep3tOkyTxpiQIw==

into=$(cd "$(dirname "$0")/../engine/internal/console/assets/uplot" && pwd)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
cd "$tmp"
npm pack --silent "uplot@$version" >/dev/null
got=sha512-$(openssl dgst -sha512 -binary "uplot-$version.tgz" | base64 -w0)
if [ "$got" != "$integrity" ]; then
  echo "uplot-$version.tgz does not match the pinned checksum: $got" >&2
  exit 1
fi
tar xzf "uplot-$version.tgz"
cp package/dist/uPlot.iife.min.js package/dist/uPlot.min.css package/LICENSE "$into/"
echo "uPlot $version is in $into" >&2
