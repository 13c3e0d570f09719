// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package supervise

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// shown lists the unit properties that are requested from systemctl show.
const shown = "LoadState,ActiveState,SubState,UnitFileState,Result,MainPID,NRestarts," +
	"ExecMainPID,ExecMainCode,ExecMainStatus,ExecMainStartTimestamp,ExecMainExitTimestamp,Job,ControlGroup"

// unitState is a unit's state as systemd reports it. last is the current or most recent main process.
type unitState struct {
	loaded, enabled     bool
	active, sub, result string
	mainPID             int    // 0 if no main process is running
	restarts            int    // automatic restarts since the unit was last started explicitly
	job                 bool   // a job is pending
	group               string // its cgroup
	last                lastProcess
}

type lastProcess struct {
	pid            int
	code, status   int // as in waitid(2); 0 while the process runs
	started, ended time.Time
}

// parseUnit reads what systemctl show prints.
func parseUnit(out string) (unitState, error) {
	var u unitState
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(strings.TrimRight(line, "\n"), "=")
		var err error
		switch name {
		case "LoadState":
			u.loaded = value == "loaded"
		case "ActiveState":
			u.active = value
		case "SubState":
			u.sub = value
		case "UnitFileState":
			u.enabled = value == "enabled"
		case "Result":
			u.result = value
		case "MainPID":
			u.mainPID, err = number(value)
		case "NRestarts":
			u.restarts, err = number(value)
		case "Job":
			u.job = value != "" && value != "0"
		case "ControlGroup":
			u.group = value
		case "ExecMainPID":
			u.last.pid, err = number(value)
		case "ExecMainCode":
			u.last.code, err = number(value)
		case "ExecMainStatus":
			u.last.status, err = number(value)
		case "ExecMainStartTimestamp":
			u.last.started, err = seconds(value)
		case "ExecMainExitTimestamp":
			u.last.ended, err = seconds(value)
		}
		if err != nil {
			return unitState{}, fmt.Errorf("systemctl show: %s: %w", strings.TrimSpace(line), err)
		}
	}
	return u, nil
}

func number(s string) (int, error) {
	if s == "" || s == "[not set]" {
		return 0, nil
	}
	return strconv.Atoi(s)
}

// seconds parses a timestamp such as "@1764130000". An empty value yields the zero time.
func seconds(s string) (time.Time, error) {
	digits, ok := strings.CutPrefix(s, "@")
	if !ok {
		return time.Time{}, nil
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	return time.Unix(n, 0), err
}

// ended returns the PID of a process that exited between two polls, or 0. known reports whether the later poll, now,
// has the exit status of that process.
func ended(old, now lastProcess) (pid int, known bool) {
	switch {
	case now.code > 0 && (now.pid != old.pid || old.code == 0):
		return now.pid, true
	case now.pid != old.pid && old.pid > 0 && old.code == 0:
		return old.pid, false
	}
	return 0, false
}

// The CLD_* codes of waitid(2).
const (
	cldExited = 1
	cldKilled = 2
	cldDumped = 3
)

// describeExit describes the exit of the last process, including systemd's reason if it has one.
func (u *unitState) describeExit() string {
	s := "exited with unknown status"
	switch sig := syscall.Signal(u.last.status); u.last.code {
	case cldExited:
		s = fmt.Sprintf("exited with code %d", u.last.status)
	case cldKilled, cldDumped:
		s = fmt.Sprintf("killed by signal %d (%s)", int(sig), sig)
	}
	if !u.last.started.IsZero() && u.last.ended.After(u.last.started) {
		s += " after " + u.last.ended.Sub(u.last.started).String()
	}
	switch u.result {
	case "", "success", "exit-code", "signal", "core-dump":
	default: // timeout, oom-kill, resources, protocol …
		s += ", systemd reports " + u.result
	}
	return s
}
