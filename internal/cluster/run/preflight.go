// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"reflect"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// These timeouts limit a plan's checks for a new cluster: whether the location already has a cluster, and whether
// anything would prevent the creation.
const (
	adoptTimeout     = 20 * time.Second
	preflightTimeout = 30 * time.Second
)

// Findings are the results of the preflight for a new cluster.
type Findings struct {
	// Refused are the reasons why an apply would certainly fail.
	Refused []problem.Error
	// Notices are warnings for the user who approves the plan, including checks that could not be run.
	Notices []problem.Error
	// Unopened is set if the location holds a failed creation that has never accepted clients.
	Unopened bool
	// Resumes is the ID of such a creation if its machines can be kept, and otherwise empty.
	Resumes string
	// Want is the cluster with zones assigned to the nodes that have none configured.
	Want spec.Cluster
}

func (f *Findings) refuse(p problem.Error) { f.Refused = append(f.Refused, p) }
func (f *Findings) notice(p problem.Error) { f.Notices = append(f.Notices, p) }

// Preflight checks whether a new cluster can be created at its location. It changes nothing.
func Preflight(ctx context.Context, p platform.Platform, want spec.Cluster, binary string) Findings {
	const what = "The cluster cannot be created here"
	all := Findings{Want: want}
	if want.RestoreFrom != "" {
		if p := CheckSnapshot(want); p != nil {
			all.refuse(*p)
		}
	}
	asking, cancel := context.WithTimeout(ctx, adoptTimeout)
	name, id, ok, err := Find(asking, p, want)
	var was *platform.Ownership
	if err == nil && ok {
		was, err = p.Ownership(asking, id)
		all.Unopened = err == nil && Unopened(asking, p, id, was)
	}
	cancel()
	if err == nil && ok && name != want.Name {
		all.refuse(plan.LocationTaken(want, name))
		return all
	}
	if err == nil && ok {
		looking, cancel := context.WithTimeout(ctx, adoptTimeout)
		var refused []problem.Error
		if all.Unopened && Resumes(looking, p, want, id, was) {
			all.Resumes = id
		} else {
			refused, _ = CheckAdoption(looking, p, want, was != nil && was.Unfinished) // the apply repeats the check if it fails now
		}
		cancel()
		if p := CheckBinary(ctx, p, id, want, binary); p != nil {
			refused = append(refused, *p)
		}
		if MayUpgradeData(ctx, p, id, want, binary) {
			all.Notices = append(all.Notices, plan.UnobservedLevel(want, build.VersionOf(binary), true, false).Warnings(want)...)
		}
		for _, p := range refused {
			all.refuse(p)
		}
		if p := plan.CheckAdoption(want, id, was); p != nil {
			all.refuse(*p)
		} else if p := plan.AdoptionNotice(want, id, was); p != nil {
			all.notice(*p)
		}
	} else {
		id = uuid.NewV4().String() // never reuse the ID of a partially destroyed cluster
		if p := checkNewBinary(want, binary); p != nil {
			all.refuse(*p)
		}
		if p := plan.NoACLs(want); p != nil {
			all.notice(*p)
		}
		if want.Backup == nil && want.Location.Remote() {
			all.notice(plan.NoBackups())
		}
	}
	if err == nil || errors.Is(err, sshhost.ErrUnreachable) { // no reachable machine belongs to another cluster
		looking, cancel := context.WithTimeout(ctx, preflightTimeout)
		asked := want.Platform(id, binary, nil)
		err = p.Preflight(looking, asked)
		if len(want.Unplaced()) > 0 {
			zones, _ := platform.PlacesOf(looking, p, asked) // undetermined zones are reported below
			all.Want = want.WithZones(zones)
		}
		cancel()
	}
	for _, p := range []*problem.Error{plan.OneZone(all.Want), plan.Local(want)} {
		if p != nil {
			all.notice(*p)
		}
	}
	for _, err := range Causes(err) {
		if IsUnreachable(err) {
			silent := "A machine does not respond"
			if want.Cloud != nil && !errors.Is(err, sshhost.ErrUnreachable) && !errors.Is(err, sshhost.ErrConnectionLost) {
				silent = plan.NoCloud
			}
			all.notice(problem.From(silent, err, "It must be reachable before an apply."))
		} else {
			all.refuse(problem.From(what, err, "This step changed nothing."))
		}
	}
	if p := plan.CheckZones(spec.Cluster{}, all.Want); p != nil && len(all.Refused) == 0 {
		all.refuse(*p)
	}
	return all
}

// Causes splits the joined failures of several machines into separate errors.
func Causes(err error) []error {
	if err == nil {
		return nil
	}
	list := err
	if p, ok := err.(*problem.Cause); ok { //nolint:errorlint // a wrapped Cause describes one machine and is not split
		list = p.Err
	}
	joined, ok := list.(interface{ Unwrap() []error }) //nolint:errorlint // as above
	// Other errors with several causes, such as those of fmt.Errorf, describe a single failure.
	if !ok || reflect.TypeOf(list) != reflect.TypeOf(errors.Join(err, err)) {
		return []error{err}
	}
	var all []error
	for _, e := range joined.Unwrap() {
		all = append(all, Causes(e)...)
	}
	return all
}

// IsUnreachable reports whether err means only that a machine or project could not be reached.
func IsUnreachable(err error) bool {
	for _, certain := range []error{sshhost.ErrHostKey, sshhost.ErrHostKeyUnknown, sshhost.ErrArchitecture, sshhost.ErrSystem} {
		if errors.Is(err, certain) {
			return false
		}
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, problem.ErrNoAnswer)
}
