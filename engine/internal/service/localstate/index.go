// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import "slices"

// An index has the IDs of services or checks by a property, each list in order.
type index map[string][]string

func (x index) add(property, id string) {
	at, _ := slices.BinarySearch(x[property], id)
	x[property] = slices.Insert(x[property], at, id)
}

func (x index) remove(property, id string) {
	ids := x[property]
	switch at, found := slices.BinarySearch(ids, id); {
	case !found:
	case len(ids) == 1:
		delete(x, property)
	default:
		x[property] = slices.Delete(ids, at, at+1)
	}
}

// setServiceLocked makes every change of Agent.mu.services. It removes the service if s is nil.
func (a *Agent) setServiceLocked(id string, s *service) {
	if old := a.mu.services[id]; old != nil {
		delete(a.mu.services, id)
		a.mu.serviceIDs.remove(FoldID(id), id)
		a.mu.named.remove(old.def.Service, id)
	}
	if s != nil {
		a.mu.services[id] = s
		a.mu.serviceIDs.add(FoldID(id), id)
		a.mu.named.add(s.def.Service, id)
	}
	a.reviseServicesLocked()
}

// sameServiceLocked returns the ID of a service that matches id according to SameID.
func (a *Agent) sameServiceLocked(id string) (string, bool) {
	if ids := a.mu.serviceIDs[FoldID(id)]; len(ids) > 0 {
		return ids[0], true
	}
	return "", false
}

// checksOfLocked returns the checks of a service, or the node's own, in the order of their IDs. The caller may remove them while
// it iterates.
func (a *Agent) checksOfLocked(service string) []*check {
	ids := a.mu.checksOf[service]
	all := make([]*check, len(ids))
	for i, id := range ids {
		all[i] = a.mu.checks[id]
	}
	return all
}
