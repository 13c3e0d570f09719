// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"reflect"
	"time"

	"github.com/google/uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// How long a plan asks the machines of a new cluster whose they are, and then what would
// hinder them.
const (
	adoptTimeout     = 20 * time.Second
	preflightTimeout = 30 * time.Second
)

// Findings are what the machines of a new cluster say before anything is made.
type Findings struct {
	// Refused is why an apply would fail for certain.
	Refused []problem.Error
	// Notices are what whoever says yes to the plan has to know, and what could not be seen.
	Notices []problem.Error
	// Unopened is set if the location holds a failed creation that has never accepted clients.
	Unopened bool
	// Want is the cluster with the zones in which the platform will make nodes that name none.
	Want spec.Cluster
}

func (f *Findings) refuse(p problem.Error) { f.Refused = append(f.Refused, p) }
func (f *Findings) notice(p problem.Error) { f.Notices = append(f.Notices, p) }

// Preflight asks the machines of a new cluster whether it can be made there, and changes nothing.
func Preflight(ctx context.Context, p platform.Platform, want spec.Cluster, binary string) Findings {
	const what = "The cluster cannot be created here"
	all := Findings{Want: want}
	if want.RestoreFrom != "" {
		if p := CheckSnapshot(want); p != nil {
			all.refuse(*p)
		}
	}
	asking, cancel := context.WithTimeout(ctx, adoptTimeout)
	name, id, ok, err := p.Adopt(asking)
	var was *platform.Hold
	if err == nil && ok {
		was, err = p.Hold(asking, id)
		all.Unopened = err == nil && Unopened(asking, p, id, was)
	}
	cancel()
	if err == nil && ok && name != want.Name {
		all.refuse(plan.Taken(want, name))
		return all
	}
	if err == nil && ok {
		looking, cancel := context.WithTimeout(ctx, adoptTimeout)
		refused, _ := Unlike(looking, p, want, id) // what cannot be told now, an apply tells
		cancel()
		if p := CheckBinary(ctx, p, id, want, binary); p != nil {
			refused = append(refused, *p)
		}
		for _, p := range refused {
			all.refuse(p)
		}
		if p := plan.Guarded(want, id, was); p != nil {
			all.refuse(*p)
		} else if p := plan.TakesOver(want, id, was); p != nil {
			all.notice(*p)
		}
	} else {
		id = uuid.NewString() // that of a cluster which is being destroyed is not taken up again
		if p := checkNewBinary(want, binary); p != nil {
			all.refuse(*p)
		}
	}
	if err == nil || errors.Is(err, sshhost.ErrUnreachable) { // then no machine that answers is anybody's
		looking, cancel := context.WithTimeout(ctx, preflightTimeout)
		asked := want.Platform(id, binary, nil)
		err = p.Preflight(looking, asked)
		if len(want.Unplaced()) > 0 {
			zones, _ := platform.PlacesOf(looking, p, asked) // what the preflight did not find, is told below
			all.Want = want.In(zones)
		}
		cancel()
	}
	for _, p := range []*problem.Error{plan.OneZone(all.Want), plan.Local(want)} {
		if p != nil {
			all.notice(*p)
		}
	}
	for _, err := range Causes(err) {
		if Unanswered(err) {
			silent := "A machine does not respond"
			if want.Cloud != nil && !errors.Is(err, sshhost.ErrUnreachable) && !errors.Is(err, sshhost.ErrConnectionLost) {
				silent = NoCloud
			}
			all.notice(problem.From(silent, err, "It must be reachable before an apply."))
		} else {
			all.refuse(problem.From(what, err, "Nothing was changed."))
		}
	}
	if p := plan.Nowhere(spec.Cluster{}, all.Want); p != nil && len(all.Refused) == 0 {
		all.refuse(*p)
	}
	return all
}

// Causes takes the failures of several machines apart.
func Causes(err error) []error {
	if err == nil {
		return nil
	}
	list := err
	if p, ok := err.(*problem.Cause); ok { //nolint:errorlint // one of a single machine stays whole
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

// NoCloud is what a plan says while Google does not answer.
const NoCloud = "Compute Engine does not respond"

// Unanswered tells errors that say nothing of a machine, or of a project, but that it could not be asked.
func Unanswered(err error) bool {
	for _, certain := range []error{sshhost.ErrHostKey, sshhost.ErrHostKeyUnknown, sshhost.ErrArchitecture, sshhost.ErrSystem} {
		if errors.Is(err, certain) {
			return false
		}
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, problem.ErrNoAnswer)
}
