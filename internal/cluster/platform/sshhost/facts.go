// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	_ "embed" // the script
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

//go:embed script/facts.sh
var factsScript string

// RootBy is how the user becomes root.
type RootBy string

// Values of RootBy. The last two mean that the user cannot become root.
const (
	RootItself  RootBy = "yes"     // the user is root
	RootSudo    RootBy = "sudo"    // passwordless sudo works
	RootMissing RootBy = "missing" // sudo is not installed
	RootRefused RootBy = "refused" // sudo requires a password, or rejects the user
)

// Facts describes a machine.
type Facts struct {
	System  string // "Linux"
	Kernel  string // output of uname -r
	Machine string // output of uname -m
	// Systemd is the systemd version, or 0 if the machine was not booted with systemd.
	Systemd int
	UID     int
	User    string
	Root    RootBy
	// Sudo is sudo's error message if it refuses.
	Sudo string
	// Free is the free space in bytes on the file system of the requested path. Where is the existing directory at
	// which it was measured.
	Free  int64
	Where string
	// Clock is how far the machine's clock is ahead of the local one, and ClockError is the uncertainty of that
	// measurement.
	Clock, ClockError time.Duration
}

// Facts collects all facts in one round trip. Free space is measured at the path in the parameter install.
func (h *Host) Facts(ctx context.Context, install string) (Facts, error) {
	if !validPath(install) {
		return Facts{}, fmt.Errorf("%w: %q: %w", ErrConfig, install, errPath)
	}
	ctx, cancel := h.bound(ctx)
	defer cancel()
	return repeat(ctx, h, h.cfg.Repeats, func(c *connection) (Facts, error) {
		before := time.Now()
		result, err := h.run(ctx, c, Command{What: "the facts of the machine", Script: factsScript,
			Env: map[string]string{"INSTALL": install, "LC_ALL": "C"}}, false)
		if err != nil {
			return Facts{}, err
		}
		return parseFacts(result.Stdout, before, time.Now())
	})
}

// parseFacts parses the script's output. before and after are the times of the request and the response.
func parseFacts(out []byte, before, after time.Time) (Facts, error) {
	a := parseAnswer(out)
	f := Facts{System: a["os"], Kernel: a["kernel"], Machine: a["arch"], User: a["user"], Root: RootBy(a["root"]), Sudo: a["sudo"], Where: a["where"]}
	if len(a) == 0 {
		return Facts{}, &problem.Cause{What: "the machine runs no commands", Err: fmt.Errorf("%w: it is empty", ErrAnswer),
			Next: "Check what ssh USER@MACHINE 'echo ok' prints: a startup file of the login shell (~/.bashrc) may exit early, or a ForceCommand in sshd_config may replace the command."}
	}
	for _, key := range []string{"os", "kernel", "arch", "root", "where"} {
		if a[key] == "" {
			return Facts{}, fmt.Errorf("%w: it does not report its %s", ErrAnswer, key)
		}
	}
	switch f.Root {
	case RootItself, RootSudo, RootMissing, RootRefused:
	default:
		return Facts{}, fmt.Errorf("%w: root is %q", ErrAnswer, f.Root)
	}
	uid, err := a.number("uid")
	if err != nil {
		return Facts{}, err
	}
	f.UID = int(uid)
	if f.Free, err = a.number("free"); err != nil {
		return Facts{}, err
	}
	if words := strings.Fields(a["systemd"]); len(words) > 1 && words[0] == "systemd" {
		f.Systemd = leadingNumber(words[1])
	}
	clock, err := parseTime(a["time"])
	if err != nil {
		return Facts{}, err
	}
	f.ClockError = after.Sub(before)/2 + time.Millisecond
	f.Clock = clock.Sub(before.Add(after.Sub(before) / 2))
	return f, nil
}

// parseTime parses a Unix time of the form seconds.nanoseconds.
func parseTime(s string) (time.Time, error) {
	whole, fraction, _ := strings.Cut(s, ".")
	seconds, err := strconv.ParseInt(whole, 10, 64)
	// Times after the year 9999 cannot be formatted.
	if err != nil || seconds < 0 || seconds > 253402300799 {
		return time.Time{}, fmt.Errorf("%w: the time is %q", ErrAnswer, s)
	}
	nanos, err := strconv.ParseInt(fraction, 10, 64)
	if err != nil || nanos < 0 || nanos > 999999999 || len(fraction) != 9 {
		nanos = 0 // date does not support %N
	}
	return time.Unix(seconds, nanos), nil
}

// leadingNumber returns the number at the start of s: 252 for "252.39-1", and 0 for "v9".
func leadingNumber(s string) int {
	end := 0
	for end < len(s) && end < 9 && s[end] >= '0' && s[end] <= '9' {
		end++
	}
	n, _ := strconv.Atoi(s[:end]) // an empty string yields 0
	return n
}

// answer holds the values that a script printed, by key.
type answer map[string]string

const answerMark = "holdfast: "

// Answer parses the "holdfast: key=value" lines of a script's output. It lets other packages' scripts use the same
// format.
func Answer(out []byte) map[string]string { return parseAnswer(out) }

// parseAnswer parses lines of the form "holdfast: key=value". It skips output from the login shell's startup files,
// both whole lines and prefixes without a newline, such as a terminal title.
func parseAnswer(out []byte) answer {
	a := answer{}
	for line := range strings.Lines(string(out)) {
		_, line, ok := strings.Cut(strings.TrimRight(line, "\r\n"), answerMark)
		key, value, found := strings.Cut(line, "=")
		if ok && found && key != "" {
			a[key] = strings.TrimSpace(value)
		}
	}
	return a
}

// number parses a value as a non-negative integer.
func (a answer) number(key string) (int64, error) {
	n, err := strconv.ParseInt(a[key], 10, 64)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%w: %s is %q, not a number", ErrAnswer, key, a[key])
	}
	return n, nil
}
