# Copyright (c) The Holdfast Authors
# SPDX-License-Identifier: MPL-2.0

# Reports which node the machine belongs to. In: DIR, BINARY, UNIT, and EXPECTED (a cluster ID, or empty). Out: lines of "holdfast: key=value".
set -u
say() { printf 'holdfast: %s=%s\n' "$1" "$2"; }
say machine "$(cat /etc/machine-id 2>/dev/null)"
say boot "$(cat /proc/sys/kernel/random/boot_id 2>/dev/null)"
if [ -e "$DIR/node.json" ]; then
  all=$(base64 -w 0 < "$DIR/node.json") || exit 1
  say record "$all"
fi
if [ -e "$DIR/rebooted" ]; then
  all=$(head -n 1 "$DIR/rebooted") || exit 1
  say rebooted "$all"
fi
if [ -e "$DIR/spec.json" ]; then
  all=$(base64 -w 0 < "$DIR/spec.json") || exit 1
  say spec "$all"
fi
# A reinstalled machine has no record, but may still have the disks of its node. They are mounted without
# any write, not even of the mount time, in a temporary mount namespace.
if [ -n "$EXPECTED" ] && [ ! -e "$DIR/node.json" ] && [ ! -e "$DIR/spec.json" ]; then
  PATH=$PATH:/usr/sbin:/sbin
  disks= unread=
  devices=$(blkid -c /dev/null -t LABEL=hf-data1 -o device 2>/dev/null)
  case $? in 0 | 2) ;; *) unread="the list of devices" ;; esac # 2: none has the label
  for device in $devices; do
    case $(blkid -c /dev/null -o value -s TYPE "$device") in
      ext4) options=ro,noload ;;
      xfs) options=ro,norecovery,nouuid ;;
      *) unread="$unread $device"; continue ;;
    esac
    identity=$(unshare --mount sh -c 'mount -o "$1,nodev,nosuid,noexec" "$2" /mnt && base64 -w 0 < /mnt/store/holdfast-store.json' look "$options" "$device" 2>/dev/null) &&
      [ -n "$identity" ] && disks="$disks $identity" || unread="$unread $device"
  done
  for device in $(blkid -c /dev/null -s LABEL 2>/dev/null | sed -n 's/: LABEL="hf-data\([2-9]\|[1-9][0-9]\)".*//p'); do
    unread="$unread $device" # the disk of another store
  done
  say disks "$disks"
  say unread "$unread"
fi
if [ -e "$DIR/pki" ]; then say pki yes; fi
if [ -e "$BINARY" ]; then say binary yes; fi
if [ -e "$UNIT" ]; then say unit yes; fi
say addresses "$(ip -o addr show 2>/dev/null | tr '\n' ' ')"
say complete yes
