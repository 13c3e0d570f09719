// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// Another agent has already admitted the entries that Mirror and Import receive. Like stored ones, they are therefore never
// refused for their cost, nor undone if the catalog rejects them. Their client is unknown, so they share the zero one.

// ErrActive is returned by Mirror unless the agent is passive.
var ErrActive = errors.New("this node owns its services and checks, and does not mirror another agent")

// SetPassive stops or starts all checks. They start with their current status, and with their whole TTL and
// DeregisterCriticalServiceAfter. Entries that the catalog has rejected are then retried immediately.
func (a *Agent) SetPassive(passive bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.passive == passive {
		return
	}
	a.mu.passive = passive
	for id, c := range a.mu.checks {
		was := c.status
		c.stop()
		c.critical, c.good, c.bad = time.Time{}, 0, 0
		a.runLocked(c)
		if c.status != was { // the node may not run it
			a.noteLocked(&change{}, checkKey(id), c.def.ServiceID, true, true)
		}
	}
	if !passive {
		notify(a.replaced)
	}
}

// Passive reports whether the agent is passive.
func (a *Agent) Passive() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.passive
}

// Mirror replaces all services and checks of a passive agent, and writes only what differs. The entries must be valid, and
// include the service of each check. It returns when they are on disk, and does not wait for the catalog.
func (a *Agent) Mirror(ctx context.Context, all Entries) error {
	a.mu.Lock()
	if !a.mu.passive {
		a.mu.Unlock()
		return ErrActive
	}
	ch := &change{}
	for id := range a.mu.services {
		if _, kept := all.Services[id]; !kept {
			a.putServiceLocked(ch, id, nil)
		}
	}
	for id := range a.mu.checks {
		if _, kept := all.Checks[id]; !kept {
			a.putCheckLocked(ch, id, nil)
		}
	}
	for _, s := range all.Services {
		a.mirrorServiceLocked(ch, &s)
	}
	for _, c := range all.Checks {
		a.mirrorCheckLocked(ch, &c)
	}
	return a.unlockAndSave(ctx, ch)
}

// Import adds the services and checks that the node lacks. A service that a client has registered here keeps its own checks. A
// configured TTL check that has had no result yet gets that of its entry. Import returns like Mirror.
func (a *Agent) Import(ctx context.Context, all Entries) error {
	a.mu.Lock()
	ch := &change{}
	added := map[string]bool{}
	for id, s := range all.Services {
		if _, taken := a.sameServiceLocked(id); !taken {
			a.mirrorServiceLocked(ch, &s)
			added[id] = true
		}
	}
	for id, c := range all.Checks {
		serviceID := c.Definition.ServiceID
		owner, old := a.mu.services[serviceID], a.mu.checks[id]
		extensible := serviceID == "" || added[serviceID] || owner != nil && owner.configured
		switch {
		case extensible && len(a.mu.checkIDs[FoldID(id)]) == 0:
			a.mirrorCheckLocked(ch, &c)
		case old != nil && old.awaitsFirstUpdate():
			a.mirrorResultLocked(ch, old, &c)
		}
	}
	return a.unlockAndSave(ctx, ch)
}

func (c *check) awaitsFirstUpdate() bool {
	return c.configured && c.def.Kind() == servicedef.TTL && c.status == api.HealthCritical && c.output == ""
}

// unlockAndSave releases the mutex, and waits until the files of a change are durable.
func (a *Agent) unlockAndSave(ctx context.Context, ch *change) error {
	files := &change{version: a.mu.clock, files: ch.files}
	a.mu.Unlock()
	return a.await(ctx, files)
}

func (a *Agent) mirroredCharge(configured bool) charge {
	if configured {
		return charge{client: budget.Node(a.cfg.Node)}
	}
	return charge{}
}

func (a *Agent) mirrorServiceLocked(ch *change, e *ServiceEntry) {
	id := e.Definition.ID
	if old := a.mu.services[id]; old != nil && old.configured == e.Configured && old.token == e.Token {
		current := old.current()
		if reflect.DeepEqual(&current, &e.Definition) || sameService(&current, &e.Definition) {
			return
		}
	}
	s := &service{def: e.Definition, configured: e.Configured, token: e.Token, charge: a.mirroredCharge(e.Configured)}
	if e.Configured && e.Definition.EnableTagOverride { // a reload must not take the overridden tags for a change of the files
		s.tags = append([]string{}, e.Definition.Tags...)
		s.def.Tags = a.definedTagsLocked(id)
	}
	a.putServiceLocked(ch, id, s)
}

func (a *Agent) definedTagsLocked(id string) []string {
	for _, s := range slices.Backward(a.mu.defined.Services) {
		if s.ID == id {
			return s.Tags
		}
	}
	return nil
}

func (a *Agent) mirrorCheckLocked(ch *change, e *CheckEntry) {
	id := e.Definition.CheckID
	old := a.mu.checks[id]
	if old != nil && old.configured == e.Configured && old.token == e.Token && reflect.DeepEqual(&old.def, &e.Definition) {
		a.mirrorResultLocked(ch, old, e)
		return
	}
	c := a.successorLocked(e.Definition, e.Configured, a.mirroredCharge(e.Configured).client)
	c.token = e.Token
	c.setStatus(e.Status)
	c.setOutput(e.Output)
	a.putCheckLocked(ch, id, c)
}

func (a *Agent) mirrorResultLocked(ch *change, c *check, e *CheckEntry) {
	if c.status != e.Status {
		ch.files = append(ch.files, c.def.ServiceID)
	}
	a.setLocked(c, e.Status, e.Output, byOwner)
}
