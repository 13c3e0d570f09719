// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
)

// An Instance holds what DNS needs of an instance of a service. It is immutable.
type Instance struct {
	dnshost.Location

	meta         map[string]string // of the node
	tags         []string          // distinct, in lower case
	port, weight uint16
	valid        bool   // its address is an IP address or a host name
	status       string // the worst of its checks
	origin       Origin
}

// An Origin is the catalog's form of an instance, which an explanation decodes again. It must not change.
type Origin interface{ Entry() api.ServiceEntry }

// decoded is the Origin of an entry that needs no decoding.
type decoded api.ServiceEntry

func (d *decoded) Entry() api.ServiceEntry { return api.ServiceEntry(*d) }

// NewInstance converts a catalog entry. It retains origin.
func NewInstance(origin Origin) *Instance {
	e := new(origin.Entry())
	i := &Instance{meta: e.Node.Meta, port: clamp(e.Service.Port), status: api.HealthPassing, origin: origin}
	warning := hasStatus(e, api.HealthWarning)
	if hasStatus(e, api.HealthCritical) {
		i.status = api.HealthCritical
	} else if warning {
		i.status = api.HealthWarning
	}
	i.Location, i.valid = dnshost.Locate(e)
	weights := cmp.Or(e.Service.Weights, api.Weights{Passing: 1, Warning: 1})
	i.weight = clamp(weights.Passing)
	if warning {
		i.weight = clamp(weights.Warning)
	}
	for _, tag := range e.Service.Tags {
		i.tags = append(i.tags, strings.ToLower(tag))
	}
	slices.Sort(i.tags)
	i.tags = slices.Compact(i.tags)
	return i
}

func instancesOf(entries []api.ServiceEntry) []*Instance {
	all := make([]*Instance, len(entries))
	for i := range entries {
		all[i] = NewInstance((*decoded)(&entries[i]))
	}
	return all
}

func clamp(n int) uint16 { return uint16(min(max(n, 0), math.MaxUint16)) }

func hasStatus(e *api.ServiceEntry, status string) bool {
	return slices.ContainsFunc(e.Checks, func(c api.HealthCheck) bool { return c.Status == status })
}
