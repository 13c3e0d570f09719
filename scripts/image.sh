#!/usr/bin/env bash
# Builds the container images for each architecture, as archives in the directory. It needs no container engine.
# usage: image.sh VERSION LDFLAGS "ARCH ..." DIRECTORY
set -eu -o pipefail
version=$1 ldflags=$2 out=$4
go=${GO:-go}

# Every file gets the time of the commit, so that a commit always produces the same bytes.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH CGO_ENABLED=0

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out"
"$go" run -trimpath ./internal/packaging "$work"
"$go" -C tools/image build -trimpath -o "$work/image" .
for arch in $3; do
  GOOS=linux GOARCH=$arch "$go" build -trimpath -ldflags "$ldflags" -o "$work/holdfast" ./cmd/holdfast
  arguments=(-version "$version" -binary "$work/holdfast" -out "$out" LICENSE "$work/THIRD_PARTY_LICENSES")
  "$work/image" "${arguments[@]}"
  scripts/consul-image.sh "$arch" "$work/image" "${arguments[@]}"
done
