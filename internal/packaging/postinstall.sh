#!/bin/sh
# An agent that runs goes on with the new program. An engine keeps its own until it restarts.
set -e
if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
	systemd-sysusers holdfast.conf
	systemd-tmpfiles --create holdfast.conf
	systemctl daemon-reload
	systemctl try-restart holdfast-agent.service
fi
