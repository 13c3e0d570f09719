// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// compareLocked marks every entry in which the catalog differs from the node.
func (a *Agent) compareLocked(l *Listing) {
	a.mu.clock++
	differs := func(k key, service string) {
		if a.mu.pending[k] == nil {
			a.mu.pending[k] = &record{version: a.mu.clock, service: service}
		}
	}
	equal := func(k key) { // a rejected write has become unnecessary
		if r := a.mu.pending[k]; r != nil && r.settled == r.version && rejected(r.err) {
			delete(a.mu.pending, k)
		}
	}
	listed := map[key]bool{}
	for i := range l.Services {
		theirs := &l.Services[i]
		k, ours := serviceKey(theirs.ID), a.mu.services[theirs.ID]
		listed[k] = true
		if ours != nil && ours.def.EnableTagOverride && a.mu.pending[k] == nil && !slices.Equal(ours.current().Tags, theirs.Tags) {
			ours.tags = append([]string{}, theirs.Tags...)
			broadcast(&a.mu.changed)
		}
		if ours == nil || !sameService(new(ours.current()), theirs) {
			differs(k, theirs.ID)
		} else {
			equal(k)
		}
	}
	for i := range l.Checks {
		theirs := &l.Checks[i]
		k, ours := checkKey(theirs.CheckID), a.mu.checks[theirs.CheckID]
		listed[k] = true
		if ours == nil || !sameCheck(new(a.healthLocked(ours)), theirs) {
			differs(k, theirs.ServiceID)
		} else {
			equal(k)
		}
	}
	for id := range a.mu.services {
		if !listed[serviceKey(id)] {
			differs(serviceKey(id), id)
		}
	}
	for id, c := range a.mu.checks {
		if !listed[checkKey(id)] {
			differs(checkKey(id), c.def.ServiceID)
		}
	}
	if !maps.Equal(withMeta(&l.Node, a.mu.meta).NodeMeta, l.Node.Meta) {
		differs(nodeKey, "")
	}
}

// sameService reports whether two services would be stored as the same bytes.
func sameService(a, b *api.NodeService) bool {
	x, errX := kv.ServiceOp(kv.VerbSetService, "node", *a, 0)
	y, errY := kv.ServiceOp(kv.VerbSetService, "node", *b, 0)
	return errX == nil && errY == nil && bytes.Equal(x.Value, y.Value)
}

func sameCheck(a, b *api.HealthCheck) bool {
	x, errX := kv.CheckOp(kv.VerbSetCheck, *a, 0)
	y, errY := kv.CheckOp(kv.VerbSetCheck, *b, 0)
	return errX == nil && errY == nil && bytes.Equal(x.Value, y.Value)
}

// withMeta returns the registration that replaces a node's own metadata, and keeps what the leader has written.
func withMeta(n *api.Node, meta map[string]string) *api.CatalogRegistration {
	all := map[string]string{}
	for name, value := range n.Meta {
		if strings.HasPrefix(name, servicedef.ReservedMeta) {
			all[name] = value
		}
	}
	maps.Copy(all, meta)
	return &api.CatalogRegistration{ID: n.ID, Node: n.Node, Address: n.Address, TaggedAddresses: n.TaggedAddresses, NodeMeta: all}
}
