#!/usr/bin/env bash
# Installs the Debian packages whose commands are missing. Without an argument, it installs
# the tools for real disks. Only root needs them, because the local platform otherwise uses
# directories. The argument selects another set:
#
#   browser     only Chromium (330 MB), for the console tests, which are skipped without it
#   tests       software that only tests need: OpenSSH's server, systemd's tools, rpm, GnuPG and Patroni
#   patroni     Patroni and PostgreSQL
#   redirect    nft and nsenter, for the machines that move from Consul
#   race        the C compiler that the race detector needs
#   vm          only the tools that build and run test VMs (90 MB)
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
if [ "${1:-}" = browser ]; then
  need chromium chromium
elif [ "${1:-}" = race ]; then
  need gcc gcc
  [ -e /usr/include/stdlib.h ] || missing+=(libc6-dev)
elif [ "${1:-}" = tests ]; then
  need sshd openssh-server
  need systemd-analyze systemd # to verify units; nothing is started
  need rpm rpm # to install the .rpm into a folder
  need gpg gpg # to sign a release with a temporary key
  need gpg-agent gpg-agent
  need patroni patroni # only its Consul client is used, not its service
  [ -e /usr/lib/python3/dist-packages/consul ] || missing+=(python3-consul)
elif [ "${1:-}" = patroni ]; then
  need patroni patroni
  [ -e /usr/lib/python3/dist-packages/consul ] || missing+=(python3-consul)
  compgen -G '/usr/lib/postgresql/*/bin/pg_ctl' >/dev/null || missing+=(postgresql)
elif [ "${1:-}" = redirect ]; then
  need nft nftables
  need nsenter util-linux
  need ip iproute2
elif [ "${1:-}" = containers ]; then
  need systemd-nspawn systemd-container
  need nsenter util-linux
  need ssh-keygen openssh-client
  need ip iproute2
  need nft nftables
  need mmdebstrap mmdebstrap
elif [ "${1:-}" = podman ]; then
  need podman podman
  need runc runc
  need /usr/lib/podman/netavark netavark
  need /usr/lib/podman/aardvark-dns aardvark-dns
  need iptables iptables
  need ip iproute2
  need podman-compose podman-compose
elif [ "${1:-}" = image ]; then
  need mmdebstrap mmdebstrap
  [ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || missing+=(debian-archive-keyring)
elif [ "${1:-}" = registry ]; then
  need docker-registry docker-registry
elif [ "${1:-}" = resolvers ]; then
  need haproxy haproxy
  need unbound unbound
elif [ "${1:-}" = docs ]; then
  need curl curl
  need dig bind9-dnsutils
  need jq jq
  need openssl openssl
  need systemd-analyze systemd
elif [ "${1:-}" = balancer ]; then
  need haproxy haproxy
elif [ "${1:-}" = vm ]; then
  need qemu-system-x86_64 qemu-system-x86
  need qemu-img qemu-utils
  need mmdebstrap mmdebstrap
  need mke2fs e2fsprogs
  need cpio cpio
else
  need mkfs.ext4 e2fsprogs
  need mkfs.xfs xfsprogs
  need blkid util-linux
  need lsblk util-linux
  need mount mount
  need ip iproute2
fi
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
