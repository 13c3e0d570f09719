# Copyright (c) The Holdfast Authors
# SPDX-License-Identifier: MPL-2.0

# Lists the block devices. In: LINKS, one path per line. Out: lines of "holdfast: key=value". "links" has the line
# "DEVICE PATH" for each path that leads to a block device, and "devices" has the output of lsblk. Both are in base64.
# "google" tells whether Google's udev rules have created any link. "namespaces" has the word
# "/sys/block/DEVICE/nsid:ID" for each NVMe disk, and "paths" has the target of each link in /sys/block. "asset" is the
# chassis asset tag.
set -u
say() { printf 'holdfast: %s=%s\n' "$1" "$2"; }
say links "$(printf '%s\n' "$LINKS" | while IFS= read -r link; do
  if [ -b "$link" ]; then printf '%s %s\n' "$(readlink -f "$link")" "$link"; fi
done | base64 -w 0)"
set -- /dev/disk/by-id/google-*
if [ -L "$1" ]; then say google yes; else say google no; fi
say devices "$(lsblk --json --list --bytes --output KNAME,PKNAME,NAME,TYPE,SIZE,RO,MOUNTPOINT,VENDOR,MODEL,SERIAL,WWN | base64 -w 0)"
say namespaces "$(grep -sH . /sys/block/*/nsid | tr '\n' ' ')"
say paths "$(readlink /sys/block/* | tr '\n' ' ')"
say asset "$(cat /sys/class/dmi/id/chassis_asset_tag 2>/dev/null)"
