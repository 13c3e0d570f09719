#!/usr/bin/env bash
# Installs the Debian packages whose commands are missing, if it runs as root. Each argument selects a set:
#
#   disks       the tools for real disks; without root, the local platform uses directories
#   browser     Chromium (330 MB) and NSS's tools, for the console tests, which are skipped without them
#   tests       software that only tests need: OpenSSH's server, systemd's tools, rpm, GnuPG and Patroni
#   patroni     Patroni and PostgreSQL
#   redirect    nft and nsenter, for the machines that move from Consul
#   race        the C compiler that the race detector needs
#   vm          the tools that build and run test VMs (90 MB)
#   containers  systemd-nspawn, nft and mmdebstrap, for the machines of the emulated cloud; starts no service
#   podman      Podman with its runtime and networks, and podman-compose, to run the container image
#   image       mmdebstrap and Debian's keys, to build the image's variant consul
#   registry    a container registry, to rehearse a release
#   balancer    HAProxy
#   resolvers   HAProxy and Unbound
#   docs        the tools that the commands in the guides use
#
# On a machine with systemd, the packages of OpenSSH's server, the registry, PostgreSQL and HAProxy also start their services.
set -eu
[ "$(id -u)" = 0 ] || exit 0
PATH=$PATH:/usr/sbin:/sbin

missing=()
need() { command -v "$1" >/dev/null || missing+=("$2"); }
for set in "$@"; do
  case $set in
    browser)
      need chromium chromium
      need pk12util libnss3-tools
      ;;
    race)
      need gcc gcc
      [ -e /usr/include/stdlib.h ] || missing+=(libc6-dev)
      ;;
    tests)
      need sshd openssh-server
      need systemd-analyze systemd # to verify units; nothing is started
      need rpm rpm # to install the .rpm into a folder
      need gpg gpg # to sign a release with a temporary key
      need gpg-agent gpg-agent
      need patroni patroni # only its Consul client is used, not its service
      [ -e /usr/lib/python3/dist-packages/consul ] || missing+=(python3-consul)
      ;;
    patroni)
      need patroni patroni
      [ -e /usr/lib/python3/dist-packages/consul ] || missing+=(python3-consul)
      compgen -G '/usr/lib/postgresql/*/bin/pg_ctl' >/dev/null || missing+=(postgresql)
      ;;
    redirect)
      need nft nftables
      need nsenter util-linux
      need ip iproute2
      ;;
    containers)
      need systemd-nspawn systemd-container
      need nsenter util-linux
      need ssh-keygen openssh-client
      need ip iproute2
      need nft nftables
      need mmdebstrap mmdebstrap
      ;;
    podman)
      need podman podman
      need runc runc
      need /usr/lib/podman/netavark netavark
      need /usr/lib/podman/aardvark-dns aardvark-dns
      need iptables iptables
      need ip iproute2
      need podman-compose podman-compose
      ;;
    image)
      need mmdebstrap mmdebstrap
      [ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || missing+=(debian-archive-keyring)
      ;;
    registry)
      need docker-registry docker-registry
      ;;
    resolvers)
      need haproxy haproxy
      need unbound unbound
      ;;
    docs)
      need curl curl
      need dig bind9-dnsutils
      need jq jq
      need openssl openssl
      need systemd-analyze systemd
      ;;
    balancer)
      need haproxy haproxy
      ;;
    vm)
      need qemu-system-x86_64 qemu-system-x86
      need qemu-img qemu-utils
      need mmdebstrap mmdebstrap
      need mke2fs e2fsprogs
      need cpio cpio
      ;;
    disks)
      need mkfs.ext4 e2fsprogs
      need mkfs.xfs xfsprogs
      need blkid util-linux
      need lsblk util-linux
      need mount mount
      need ip iproute2
      ;;
    *)
      echo "$set is not a set of packages: see $0" >&2
      exit 2
      ;;
  esac
done
[ ${#missing[@]} -eq 0 ] && exit 0

if ! command -v apt-get >/dev/null; then
  echo "missing: ${missing[*]} (Debian's package names). Install them and run this again." >&2
  exit 1
fi
echo "installing ${missing[*]}" >&2
# Targets that run side by side take turns, because apt fails instead of waiting.
exec 9<"$0"
flock 9
export DEBIAN_FRONTEND=noninteractive
apt-get install -y -q --no-install-recommends "${missing[@]}" >/dev/null 2>&1 9<&- || {
  apt-get update -q >/dev/null
  apt-get install -y -q --no-install-recommends "${missing[@]}" >/dev/null 9<&-
}
