// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"uuid"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
)

// ErrUnsettled is returned if all steps succeeded but the disks still differ from the spec.
var ErrUnsettled = errors.New("the disks still do not match the spec")

// Host is the machine that a plan is applied to.
type Host struct {
	Roots blockdev.Roots
	// StateDir holds the lock file. Runs with different state directories are serialized only by the lock on the device
	// itself.
	StateDir string
	// Mounter mounts the file systems. If it is nil, mount(8) is used.
	Mounter Mounter
	// Note, if not nil, is called before each step.
	Note func(Step)
	// NoGrow disables the growing of file systems.
	NoGrow bool

	// do, if not nil, replaces the execution of a step. Tests use it to interrupt a run.
	do func(context.Context, *system, Step) error
}

// Dry returns the plan without applying it.
func Dry(ctx context.Context, h Host, s Spec) (Plan, error) {
	if err := s.Validate(); err != nil {
		return Plan{}, err
	}
	m, err := Look(ctx, h.Roots, s)
	if err != nil {
		return Plan{}, err
	}
	plan, err := Make(s, m, func() string { return uuid.NewV4().String() })
	if h.NoGrow {
		plan.Steps = slices.DeleteFunc(plan.Steps, func(s Step) bool { return s.Do == Grow })
	}
	return plan, err
}

// Apply reconciles the disks with the spec and returns the completed steps. After an error or a kill, another call
// resumes the work. It returns [ErrBusy] while another run is in progress.
func Apply(ctx context.Context, h Host, s Spec) (done Plan, err error) {
	l, err := lock(ctx, h.StateDir)
	if err != nil {
		return Plan{}, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	plan, err := Dry(ctx, h, s)
	if err != nil {
		return Plan{}, err
	}
	if h.do == nil {
		if err := tools(plan.Steps, exec.LookPath); err != nil {
			return Plan{}, err
		}
	}
	sys := newSystem(h, l)
	done.Mounts = plan.Mounts
	for _, step := range plan.Steps {
		if h.Note != nil {
			h.Note(step)
		}
		if err := h.step(ctx, sys, step); err != nil {
			return done, fmt.Errorf("%s: %s: %w", step.Field, step, err)
		}
		done.Steps = append(done.Steps, step)
	}
	left, err := Dry(ctx, h, s)
	if err != nil {
		return done, fmt.Errorf("%w: %w", ErrUnsettled, err)
	}
	if len(left.Steps) > 0 {
		return done, fmt.Errorf("%w: %s: remaining steps: %s", ErrUnsettled, left.Steps[0].Field, left.Steps[0])
	}
	return done, nil
}

func (h Host) step(ctx context.Context, sys *system, s Step) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if h.do != nil {
		return h.do(ctx, sys, s)
	}
	return sys.do(ctx, s)
}

// Mount is the desired state of a mount. Package units generates a systemd unit from UUID, FSType, Where and the
// options.
type Mount struct {
	Field  string `json:"field"`
	UUID   string `json:"uuid"`
	Device string `json:"device"`
	// Number is the device's MAJ:MIN, which is verified after mounting.
	Number  string   `json:"maj:min"`
	Where   string   `json:"where"`
	FSType  string   `json:"fstype"`
	Options []string `json:"options"`
}

// A Mounter mounts file systems, with mount(8) or a systemd unit.
type Mounter interface {
	// Mount returns once the file system is mounted.
	Mount(ctx context.Context, m Mount) error
	// Remount changes the options of a mount.
	Remount(ctx context.Context, m Mount) error
	// Unmount undoes Mount, both immediately and for the next boot.
	Unmount(ctx context.Context, m Mount) error
}

// command mounts with mount(8).
type command struct{ run runner }

func (c command) Mount(ctx context.Context, m Mount) error {
	return c.run(ctx, "mount", "-t", m.FSType, "-o", strings.Join(m.Options, ","), "UUID="+m.UUID, m.Where)
}

func (c command) Remount(ctx context.Context, m Mount) error {
	return c.run(ctx, "mount", "-o", "remount,"+strings.Join(m.Options, ","), m.Where)
}

func (c command) Unmount(_ context.Context, m Mount) error {
	return unix.Unmount(m.Where, unix.UMOUNT_NOFOLLOW)
}
