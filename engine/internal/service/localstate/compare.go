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
	equal := func(k key) { // the catalog already matches, so a rejected write need not be retried
		if r := a.mu.pending[k]; r != nil && r.settled == r.version && rejected(r.err) {
			delete(a.mu.pending, k)
		}
	}
	listed := map[key]bool{}
	for i := range l.Services {
		theirs := &l.Services[i]
		k, ours := serviceKey(theirs.ID), a.mu.services[theirs.ID]
		listed[k] = true
		overridable := ours != nil && ours.def.EnableTagOverride && !a.mu.passive
		if overridable && a.mu.pending[k] == nil && !slices.Equal(ours.current().Tags, theirs.Tags) {
			ours.tags = append([]string{}, theirs.Tags...)
			a.reviseServicesLocked()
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
		if ours == nil || !a.checkSyncedLocked(ours, theirs) {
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
	if !maps.Equal(withMeta(&l.Node, a.catalogMetaLocked()).NodeMeta, l.Node.Meta) {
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

// SameID reports whether two names or IDs select the same entry of the catalog, which ignores the case of ASCII letters only.
func SameID(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if x, y := a[i]|0x20, b[i]|0x20; a[i] != b[i] && (x != y || x < 'a' || x > 'z') {
			return false
		}
	}
	return true
}

// FoldID returns the canonical form of an ID. Two IDs have the same form if SameID reports true for them.
func FoldID(id string) string {
	b := []byte(id)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c | 0x20
		}
	}
	return string(b)
}

// sameIn returns the key of m that matches id according to SameID.
func sameIn[V any](m map[string]V, id string) (string, bool) {
	for other := range m {
		if SameID(other, id) {
			return other, true
		}
	}
	return "", false
}

// MaintenanceID returns the ID of the check for the maintenance mode of a service, or of the node if service is empty.
func MaintenanceID(service string) string {
	if service == "" {
		return nodeMaintenance
	}
	return serviceMaintenance + service
}

// MaintenanceOf reports whether a check ID is reserved for the maintenance mode of a service, or of the node if service is empty.
func MaintenanceOf(check string) (service string, ok bool) {
	if n := len(serviceMaintenance); len(check) > n && SameID(check[:n], serviceMaintenance) {
		return check[n:], true
	}
	return "", SameID(check, nodeMaintenance)
}
