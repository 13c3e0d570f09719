// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"maps"
	"reflect"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// SetDefinitions replaces the services, checks and node metadata from the configuration files. Checks keep their status.
// It fails only for invalid definitions, and then changes nothing. Errors of the catalog or the disk are reported by
// Problems instead.
func (a *Agent) SetDefinitions(ctx context.Context, d servicedef.Definitions) error {
	set, err := d.Parse(a.cfg.Node, a.cfg.Scripts)
	if err != nil {
		return err
	}
	a.mu.Lock()
	ch := a.defineLocked(&set)
	a.mu.Unlock()
	if err := a.await(ctx, ch); err != nil {
		a.cfg.Logger.Warn("the configured services and checks are not synced yet", "error", err)
	}
	return nil
}

// defineLocked applies a set. Its definitions replace those with the same IDs that were registered over HTTP.
func (a *Agent) defineLocked(set *servicedef.Set) *change {
	a.mu.defined = set
	a.setOutputIntervalLocked(set.CheckUpdateInterval)
	ch := a.defineEntriesLocked(func(key, string, bool) bool { return true })
	if !maps.Equal(a.mu.meta, set.NodeMeta) {
		a.mu.meta = maps.Clone(set.NodeMeta)
		a.mu.clock++
		a.markLocked(nodeKey, "", true, true)
		ch.version, ch.entries = a.mu.clock, append(ch.entries, nodeKey)
	}
	return ch
}

// defineEntriesLocked applies the current definitions to the entries that selects accepts. configured reports whether the
// entry exists and comes from a definition.
func (a *Agent) defineEntriesLocked(selects func(k key, service string, configured bool) bool) *change {
	set, ch, self := a.mu.defined, &change{volatile: true}, budget.Node(a.cfg.Node)
	services, checks := map[string]*servicedef.Service{}, map[string]*servicedef.Check{}
	for i := range set.Services {
		s := &set.Services[i]
		services[s.ID] = s
		for i := range s.Checks {
			checks[s.Checks[i].CheckID] = &s.Checks[i]
		}
	}
	for i := range set.Checks {
		checks[set.Checks[i].CheckID] = &set.Checks[i]
	}
	for id, s := range a.mu.services {
		if selects(serviceKey(id), id, s.configured) && obsolete(services, id, s.configured) {
			a.putServiceLocked(ch, id, nil)
		}
	}
	for id, c := range a.mu.checks {
		if selects(checkKey(id), c.def.ServiceID, c.configured) && obsolete(checks, id, c.configured) {
			a.putCheckLocked(ch, id, nil)
		}
	}
	for id, s := range services {
		old := a.mu.services[id]
		if !selects(serviceKey(id), id, old != nil && old.configured) {
			continue
		}
		if old == nil || !old.configured || !sameService(&old.def, &s.NodeService) {
			a.putServiceLocked(ch, id, &service{def: s.NodeService, configured: true, token: s.Token, charge: charge{client: self}})
		} else if old.token != s.Token {
			old.token = s.Token
			a.retryLocked(serviceKey(id))
		}
	}
	for id, d := range checks {
		old, next := a.mu.checks[id], a.successorLocked(*d, true, self)
		if !selects(checkKey(id), d.ServiceID, old != nil && old.configured) {
			continue
		}
		if old == nil || !old.configured || !reflect.DeepEqual(&old.def, &next.def) {
			a.putCheckLocked(ch, id, next)
		} else if old.token != next.token {
			old.token = next.token
			a.retryLocked(checkKey(id))
		}
	}
	return ch
}

// obsolete reports whether an entry must be removed: either it came from the files and they no longer define it, or they
// define an ID that differs from it only in case.
func obsolete[V any](defined map[string]*V, id string, configured bool) bool {
	if defined[id] != nil {
		return false
	}
	_, displaced := sameIn(defined, id)
	return configured || displaced
}
