// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// patience is how long syncing may fail before that is a problem: a cluster that starts has no catalog at first.
const patience = 10 * time.Second

// Problems reports the services and checks that are not in the catalog, not on disk, or delayed. It reads memory only.
func (a *Agent) Problems() (found []api.Problem) {
	leader := a.hasLeader()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range []*api.Problem{a.syncProblemLocked(leader), a.tokenProblemLocked(), a.expiryProblemLocked(time.Now()), a.diskProblemLocked(), a.delayProblemLocked()} {
		if p != nil {
			p.Kind = cmp.Or(p.Kind, string(health.Services))
			found = append(found, *p)
		}
	}
	return found
}

// syncProblemLocked omits the lack of a leader, which has its own report.
func (a *Agent) syncProblemLocked(leader bool) *api.Problem {
	failing := leader && a.mu.failure != nil && time.Since(a.mu.failingSince) >= patience
	if !failing && !a.mu.rejections {
		return nil
	}
	failed := slices.DeleteFunc(slices.Collect(maps.Keys(a.mu.pending)), func(k key) bool {
		err := a.mu.pending[k].err
		return err == nil || acl.Refused(err) || !failing && !rejected(err)
	})
	switch {
	case len(failed) > 0:
		first := slices.MinFunc(failed, key.compare)
		return health.About(api.Problem{
			What: fmt.Sprintf("the catalog does not accept %d of this node's services and checks", len(failed)),
			Next: "Fix the cause, or deregister the entry. The node keeps retrying.",
		}, a.subjectLocked(first, fmt.Sprintf("%v: %v", first, a.mu.pending[first].err)))
	case failing && len(a.mu.services)+len(a.mu.checks) > 0:
		return &api.Problem{
			What: "this node cannot sync its services and checks to the catalog", Why: a.mu.failure.Error(),
			Next: "Their health in the catalog may be outdated. The node keeps retrying.",
		}
	}
	return nil
}

func (a *Agent) diskProblemLocked() *api.Problem {
	why := ""
	for _, u := range a.mu.unsaved {
		switch {
		case u.last <= a.mu.sideSaved:
		case u.err != nil:
			why = u.err.Error()
		case why == "" && a.diskHangsLocked():
			why = "the disk of " + a.cfg.Dir + " does not respond"
		}
	}
	if why == "" {
		return nil
	}
	return &api.Problem{
		What: "changes of this node's services and checks are not saved", Why: why,
		Next: "Check the disk. If the node restarts before they are saved, register them again.",
	}
}

func (a *Agent) delayProblemLocked() *api.Problem {
	var longest *check
	delayed := 0
	for _, c := range a.mu.checks {
		if !c.waiting.IsZero() && time.Since(c.waiting) >= patience {
			if delayed++; longest == nil || c.waiting.Before(longest.waiting) {
				longest = c
			}
		}
	}
	if longest == nil {
		return nil
	}
	k := checkKey(longest.def.CheckID)
	why := fmt.Sprintf("%v waits, because its client has used its share of the node's file descriptors, memory or checks per second", k)
	return health.About(api.Problem{
		Kind: string(health.Overloaded),
		What: fmt.Sprintf("%d of this node's health checks are delayed, so their status may be outdated", delayed),
		Next: "Deregister checks that hang, shorten their Timeout, or raise the node's limit of open files and limits.memory.",
	}, a.subjectLocked(k, why))
}

// subjectLocked returns the service or the node that an entry belongs to.
func (a *Agent) subjectLocked(k key, detail string) api.Subject {
	owners := Owners{a}
	service := k.id
	if k.table == checkTable {
		service = owners.ServiceOfCheck(k.id)
	}
	if r := a.mu.pending[k]; r != nil { // the node may no longer have the entry
		service = cmp.Or(service, r.service)
	}
	if service == "" {
		return api.Subject{Type: api.SubjectNode, Name: a.cfg.Node, Detail: detail}
	}
	return api.Subject{Type: api.SubjectService, Name: owners.ServiceName(service), Node: a.cfg.Node, Detail: detail}
}

// logged has the reasons of the problems that were logged last.
type logged struct{ sync, tokens string }

// logProblems logs why the catalog is not in sync, unless that is what it logged last.
func (a *Agent) logProblems() {
	var changed []*api.Problem
	note := func(last *string, p *api.Problem) {
		if p == nil {
			*last = ""
		} else if p.Why != *last {
			*last, changed = p.Why, append(changed, p)
		}
	}
	a.mu.Lock()
	note(&a.mu.logged.sync, a.syncProblemLocked(true))
	note(&a.mu.logged.tokens, a.tokenProblemLocked())
	a.mu.Unlock()
	for _, p := range changed {
		a.cfg.Logger.Warn(p.What, "error", p.Why, "next", p.Next)
	}
}
