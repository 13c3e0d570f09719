#!/usr/bin/env bash
# Builds the files of a release with GoReleaser and replaces the output directory with them.
# usage: package.sh GORELEASER VERSION "OS_ARCH ..." DIRECTORY
set -eu -o pipefail
goreleaser=$1 out=$4
export VERSION=$2 PLATFORMS=$3 CGO_ENABLED=0
go=${GO:-go}
umask 022

if ! [[ $VERSION =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?(\+[0-9A-Za-z.-]+)?$ ]]; then
  echo "VERSION=$VERSION is not a semantic version. Use a form such as 1.2.3 or 1.2.3-rc.1, without a leading v." >&2
  exit 1
fi
for platform in $PLATFORMS; do
  if ! grep -qF "targets: [$platform]" .goreleaser.yaml; then
    echo "$platform is not a platform in .goreleaser.yaml. Set PLATFORMS to one that is, such as linux_amd64." >&2
    exit 1
  fi
done

# Every file gets the time of the commit, so that a commit always produces the same bytes.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
DATE=$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ 2>/dev/null || date -u -r "$SOURCE_DATE_EPOCH" +%FT%TZ) # GNU or BSD
export SOURCE_DATE_EPOCH DATE TZ=UTC

work=bin/package # .goreleaser.yaml has this path too
rm -rf $work
mkdir -p $work/files
trap 'rm -rf $work' EXIT

"$go" run -trimpath ./internal/packaging $work/files
"$go" -C tools/image build -trimpath -o "$PWD/$work/image" .
"$go" build -trimpath -ldflags "-s -w -X main.version=$VERSION -X github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build.stamp=holdfast-version:$VERSION;" -o $work/holdfast ./cmd/holdfast
$work/holdfast manual | gzip -9 --no-name >$work/files/holdfast.1.gz
for shell in bash fish zsh; do
  $work/holdfast completion $shell >$work/files/holdfast.$shell
done

if [ "${IMAGE_SOURCES:-}" = 1 ]; then
  export SOURCES_PREFIX=$work/dist/holdfast-$VERSION-linux # for consul-image.sh
fi

# A snapshot needs no tag and publishes nothing.
"$goreleaser" release --snapshot

# GoReleaser's checksum file lists exactly the files of the release.
name=terraform-provider-holdfast_$VERSION
sums=$work/dist/checksums.txt
cp terraform-registry-manifest.json "$work/dist/${name}_manifest.json"
rm -rf "$out"
mkdir -p "$out"
while read -r _ file; do
  mv "$work/dist/$file" "$out/"
  # These links keep the former names of the archives working for local scripts. They are not published.
  if [[ $file =~ ^holdfast-.*-([a-z]+)-([a-z0-9]+)(-image\.tar|\.tar\.gz|\.zip)$ ]]; then
    ln -s "$file" "$out/holdfast_${VERSION}_${BASH_REMATCH[1]}_${BASH_REMATCH[2]}${BASH_REMATCH[3]/-/_}"
  fi
done <$sums

# The Terraform Registry rejects a version whose SHA256SUMS lists anything but the provider's archives and the manifest.
grep -F "  ${name}_" $sums >"$out/${name}_SHA256SUMS"
grep -vF "  ${name}_" $sums >"$out/holdfast-$VERSION-checksums.txt"
