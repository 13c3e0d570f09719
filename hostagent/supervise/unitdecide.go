// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package supervise

// unitFacts are the inputs of decideUnit.
type unitFacts struct {
	wanted bool // the desired state is running
	ready  bool // its configuration, directories and unit are ready
	loaded bool // systemd has the unit
	// due is set while a requested start is outstanding. replace is set while the current engine is to be replaced by a
	// new one.
	due, replace bool
	held         bool // a process was killed but has not exited
	enabled      bool // it starts at boot
	active, sub  string
}

// systemd's names for unit states.
const (
	active       = "active"
	reloading    = "reloading"
	activating   = "activating"
	deactivating = "deactivating"
	inactive     = "inactive"
	failed       = "failed"
	autoRestart  = "auto-restart" // substate of activating: systemd is waiting to restart the unit
)

// verb is a systemctl command, or empty for no action.
type verb string

const (
	enableUnit  verb = "enable"
	disableUnit verb = "disable"
	startUnit   verb = "start"
	stopUnit    verb = "stop"
	restartUnit verb = "restart"
)

// decideUnit returns the command to send to systemd now. systemd restarts a crashed engine, so to avoid racing with it,
// decideUnit starts the engine only if a start is due. It never starts one while a predecessor is held.
func decideUnit(f unitFacts) verb {
	up := f.active == active || f.active == reloading || f.active == activating
	switch {
	case !f.loaded:
		return ""
	case !f.wanted && up: // stop before disabling, which can fail on a full or damaged disk
		return stopUnit
	case !f.wanted && f.enabled:
		return disableUnit
	case !f.wanted || !f.ready:
		return ""
	case !f.enabled:
		return enableUnit
	case f.held || f.active == deactivating:
		return "" // a due start stays pending
	case f.replace, f.due && f.sub == autoRestart: // systemd ignores a start during its restart delay
		return restartUnit
	case f.due && !up:
		return startUnit
	}
	return ""
}
