#!/usr/bin/env bash
# Unpacks Debian's packages for the image's variant consul, and runs tools/image with them. apt verifies each package against
# an index that Debian has signed. Nothing in a package is executed, so this works for any architecture and without root.
# If SOURCES_PREFIX is set, it also saves the packages' sources, which the GPL requires of a publisher.
# usage: consul-image.sh ARCH TOOL ARGUMENT...
set -eu -o pipefail
arch=$1 tool=$2
shift 2
suite=bookworm
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
umask 022

case ${CONSUL_IMAGE:-} in
0) exit 0 ;;
1) scripts/deps.sh image ;;
esac

# skip exits, with an error if the variant is required.
skip() {
  echo "The image's variant consul for $arch was not built. $1" >&2
  [ "${CONSUL_IMAGE:-}" != 1 ] || exit 1
  exit 0
}
if ! command -v mmdebstrap >/dev/null || [ ! -e $keyring ]; then
  skip "It needs mmdebstrap and debian-archive-keyring."
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
mkdir -p "$work/debs" "$work/sources" "$root/var/lib/dpkg/status.d"

# The user's sources come first, then this machine's for the same release of Debian, and then the default of mmdebstrap.
sources=()
if [ -n "${DEBIAN_SOURCES:-}" ]; then
  sources=("$DEBIAN_SOURCES")
else
  # shellcheck disable=SC2016 # apt expands these
  while read -r uri codename; do
    case $codename in
    "$suite" | "$suite-updates" | "$suite-security") sources+=("deb [signed-by=$keyring] $uri $codename main") ;;
    esac
  done < <(apt-get indextargets --format '$(REPO_URI) $(CODENAME)' 'Origin: Debian' 'Component: main' | sort -u)
fi

cat >"$work/hook" <<'END'
cp "$1"/var/cache/apt/archives/*.deb "$WORK/debs"
[ -n "${SOURCES_PREFIX:-}" ] || exit 0
export APT_CONFIG="$MMDEBSTRAP_APT_CONFIG"
find "$1"/etc/apt/sources.list* -type f -exec sed -i -e '/^deb /{p;s/^deb/deb-src/}' -e 's/^Types: deb$/& deb-src/' {} +
apt-get update
cd "$WORK/sources"
for deb in ../debs/*.deb; do
  dpkg-deb --show --showformat='${source:Package}=${source:Version}\n' "$deb"
done | sort -u | xargs apt-get source --download-only --only-source
END
# shellcheck disable=SC2016 # the hook's shell expands these
WORK=$work mmdebstrap --mode=chrootless --skip=check/chrootless --variant=extract --architectures="$arch" --keyring=$keyring \
  --include=busybox,curl,dumb-init,gosu,jq,libcap2-bin,base-files,mawk --extract-hook='sh -e "$WORK/hook" "$1"' \
  $suite "$work/apt" "${sources[@]}" </dev/null >"$work/log" 2>&1 || {
  cat "$work/log" >&2
  skip "Debian's packages could not be downloaded. DEBIAN_SOURCES selects another mirror."
}
if [ -n "${SOURCES_PREFIX:-}" ]; then
  tar -c --sort=name --owner=0 --group=0 --mtime="@$SOURCE_DATE_EPOCH" -C "$work" -f "$SOURCES_PREFIX-$arch-consul-sources.tar" sources
fi

for deb in "$work"/debs/*.deb; do
  package=$(dpkg-deb --field "$deb" Package)
  case $package in
  mawk) continue ;; # base-files requires an awk, but BusyBox has one
  base-files) only=(./etc/os-release ./etc/debian_version ./usr/lib/os-release ./usr/share/common-licenses ./usr/share/doc) ;;
  *) only=() ;;
  esac
  dpkg-deb --fsys-tarfile "$deb" | tar -x --no-same-owner -C "$root" "${only[@]}"
  dpkg-deb --field "$deb" >"$root/var/lib/dpkg/status.d/$package"
done
"$tool" -debian "$root" "$@"
