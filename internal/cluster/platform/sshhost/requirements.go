// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Requirements are the conditions that a machine must meet. Zero fields are not checked.
type Requirements struct {
	KernelMajor, KernelMinor int
	Systemd                  int
	// MaxClockSkew is the maximum clock skew.
	MaxClockSkew time.Duration
	Free         int64
	GOARCH       string
	// Root requires a user who is root or can use sudo.
	Root bool
}

// DefaultRequirements returns the requirements of a node. Linux 5.4 is the first long-term kernel whose cgroup v2 has
// the io controller used for accounting engines. systemd 252 is the first version that supports all directives in
// hostagent/units. With a clock skew above one minute, a new certificate is not yet valid.
func DefaultRequirements(arch string) Requirements {
	return Requirements{KernelMajor: 5, KernelMinor: 4, Systemd: 252, MaxClockSkew: time.Minute, Free: 1 << 30, GOARCH: arch, Root: true}
}

// Check returns one *problem.Cause for each requirement that the machine at address does not meet.
func (f Facts) Check(address string, r Requirements) []error {
	var all []error
	problem := func(what string, err error, next string) {
		all = append(all, &problem.Cause{What: address + " " + what, Err: err, Next: next})
	}
	if f.System != "Linux" {
		problem("cannot be a node", fmt.Errorf("%w: %s", ErrSystem, f.System), "Use a machine with Linux.")
		return all // the other checks assume Linux
	}
	if err := architecture(address, r.GOARCH, f.Machine); err != nil {
		all = append(all, err)
	}
	if major, minor := kernelVersion(f.Kernel); major < r.KernelMajor || major == r.KernelMajor && minor < r.KernelMinor {
		problem("cannot be a node", fmt.Errorf("%w: %s, but %d.%d is required", ErrKernel, f.Kernel, r.KernelMajor, r.KernelMinor),
			"Install a newer kernel and reboot the machine.")
	}
	if f.Systemd < r.Systemd {
		is := fmt.Sprint(f.Systemd)
		if f.Systemd == 0 {
			is = "it was not started by systemd"
		}
		problem("cannot be a node", fmt.Errorf("%w: %s, but %d is required", ErrSystemd, is, r.Systemd), "Use a newer release of its distribution.")
	}
	if off := f.Clock.Abs() - f.ClockError; r.MaxClockSkew > 0 && off > r.MaxClockSkew {
		direction := "ahead of"
		if f.Clock < 0 {
			direction = "behind"
		}
		problem("has a different time", fmt.Errorf("%w: %v %s this machine's, and the limit is %v", ErrClock, f.Clock.Abs().Round(time.Second), direction, r.MaxClockSkew),
			"Synchronize both clocks with NTP (timedatectl set-ntp true), and check which one is wrong (timedatectl).")
	}
	if f.Free < r.Free {
		problem("has too little free space", fmt.Errorf("%w: %d MiB in %s, but %d MiB are needed", ErrDiskFull, f.Free>>20, f.Where, r.Free>>20),
			"Free some space there.")
	}
	switch {
	case !r.Root:
	case f.Root == RootMissing:
		problem("does not allow root access", ErrNoSudo, "Log in as root, or install sudo and allow the user to run it without a password.")
	case f.Root == RootRefused:
		problem("does not allow root access", fmt.Errorf("%w: %s", ErrSudoRefused, f.Sudo), sudoAdvice(f.User, f.Sudo))
	}
	return all
}

// kernelVersion returns 6 and 1 for "6.1.0-28-amd64".
func kernelVersion(s string) (major, minor int) {
	first, rest, _ := strings.Cut(s, ".")
	return leadingNumber(first), leadingNumber(rest)
}
