# Copyright (c) The Holdfast Authors
# SPDX-License-Identifier: MPL-2.0

# Reboots the machine, unless its boot ID is no longer BOOT or it is already shutting down.
set -u
[ "$(cat /proc/sys/kernel/random/boot_id)" = "$BOOT" ] || exit 0
[ "$(systemctl is-system-running)" != stopping ] || exit 0
exec systemctl reboot
