// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"reflect"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// Many clients register their service again and again, in case the node has lost it. Such a registration writes nothing, as in
// Consul, but only if the node has no reason to doubt its file or the catalog. What others have changed in the catalog is
// repaired by the next comparison.

// unchangedLocked reports whether a registration repeats what the node, its disk and the catalog have.
func (a *Agent) unchangedLocked(s *servicedef.Service, replace bool, by *Caller) bool {
	old := a.mu.services[s.ID]
	switch {
	case old == nil, old.configured, !a.settledLocked(s.ID), by != nil && by.Claims != nil:
		return false
	case old.def.EnableTagOverride, old.tags != nil: // a registration resets the tags in the catalog
		return false
	case old.token != a.ownToken(by), old.charge.client != by.client(), !reflect.DeepEqual(&old.def, &s.NodeService):
		return false
	case replace && len(a.mu.checksOf[s.ID]) != len(s.Checks):
		return false
	}
	for _, d := range s.Checks {
		d.Token = "" // AddService ignores it
		c := a.mu.checks[d.CheckID]
		if c == nil || c.configured || c.token != "" || c.charge.client != by.client() || !reflect.DeepEqual(&c.def, &d) {
			return false
		}
	}
	return true
}

// settledLocked reports whether the disk and the catalog are known to have a service and its checks.
func (a *Agent) settledLocked(service string) bool {
	onDisk := a.mu.unsaved[service] == nil && a.mu.beforeSide == nil
	inCatalog := a.mu.compared && a.mu.failure == nil && len(a.mu.unverified) == 0 && a.mu.pending[serviceKey(service)] == nil
	pending := func(check string) bool { return a.mu.pending[checkKey(check)] != nil }
	return onDisk && inCatalog && !slices.ContainsFunc(a.mu.checksOf[service], pending)
}

// renewLocked restarts the TTLs of an unchanged registration. Its other checks keep their schedules.
func (a *Agent) renewLocked(s *servicedef.Service) {
	for i := range s.Checks {
		if c := a.mu.checks[s.Checks[i].CheckID]; c.def.Kind() == servicedef.TTL {
			c.until = time.Now().Add(time.Duration(c.def.TTL))
		}
	}
}
