#!/bin/sh
# Tests the package on a machine that systemd has booted. The .deb must be in the same directory.
exec >"$(dirname "$0")/log" 2>&1
set -eux
cd "$(dirname "$0")"
not() { if "$@"; then exit 1; fi; } # set -e ignores commands that start with !
pid() { systemctl show --property=MainPID --value holdfast-agent; }

dpkg --install ./*.deb
getent passwd holdfast
not systemctl is-enabled holdfast-agent
not systemctl is-active holdfast-agent

# The package's unit runs an agent, and holdfast agent install replaces it.
systemctl start holdfast-agent
systemctl is-active holdfast-agent
holdfast agent install -node a
systemctl is-enabled holdfast-agent
before=$(pid)

# An upgrade restarts the agent with the new binary.
dpkg --install ./*.deb
systemctl is-active holdfast-agent
test "$(pid)" != "$before"

dpkg --remove holdfast
not systemctl is-active holdfast-agent
not systemctl is-enabled holdfast-agent
