// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// Entries cannot be evicted, so they may take only half of the ledger's memory: the API must stay usable, also to
// deregister them. The last eighth of that half is for clients that hold little. Stored entries and those of the
// configuration are never refused. What exceeds the half is not charged to the ledger, but counts against new entries.

// The memory of an entry besides its text.
const (
	entryBytes     = 1 << 10 // its structure, and its elements in the agent's maps
	elementBytes   = 64      // of a map or slice in its definition
	goroutineBytes = 5 << 10 // a waiting goroutine with its context and timer
	// copies of the text exist while an entry is written to its file and the catalog.
	copies = 2
)

// A charge is the memory of one entry.
type charge struct {
	client  budget.Client
	bytes   int64
	holding *budget.Holding // nil if the ledger is not charged
}

// charges sums up the charges of all entries.
type charges struct {
	byClient map[budget.Client]int64
	total    int64
	held     int64 // of those with a holding
}

func textBytes(texts ...string) (n int64) {
	for _, text := range texts {
		n += copies * int64(len(text))
	}
	return n
}

func listBytes(list []string) int64 { return textBytes(list...) + elementBytes*int64(len(list)) }

func serviceBytes(s *api.NodeService) int64 {
	n := entryBytes + textBytes(s.ID, s.Service, s.Address, s.SocketPath) + listBytes(s.Tags)
	for key, value := range s.Meta {
		n += elementBytes + textBytes(key, value)
	}
	for key, tagged := range s.TaggedAddresses {
		n += elementBytes + textBytes(key, tagged.Address)
	}
	for _, port := range s.Ports {
		n += elementBytes + textBytes(port.Name)
	}
	if l := s.Locality; l != nil {
		n += textBytes(l.Region, l.Zone)
	}
	return n
}

// checkBytes includes the largest output, because a result cannot be refused.
func checkBytes(d *servicedef.Check) int64 {
	n := entryBytes + listBytes(d.Args) + textBytes(d.CheckID, d.Name, d.Notes, d.ServiceID, d.HTTP, d.Method, d.Body, d.TLSServerName,
		d.TCP, d.UDP, d.GRPC, d.H2PING, d.AliasNode, d.AliasService)
	n += 8 * int64(len(d.PassingStatusCodes)+len(d.WarningStatusCodes))
	for name, values := range d.Header {
		n += elementBytes + textBytes(name) + listBytes(values)
	}
	if d.Kind() != servicedef.Static {
		n += goroutineBytes + servicedef.MaxOutput
	}
	return n
}

// tagBytes is the cost of a service's tags for each of its checks, which repeat them in every listing.
func tagBytes(s *api.NodeService) int64 {
	return textBytes(s.Tags...)/copies + int64(len(s.Tags)*len(`"",`))
}

func (a *Agent) tagBytesLocked(service string) int64 {
	if s := a.mu.services[service]; s != nil {
		return tagBytes(&s.def)
	}
	return 0
}

// plainMaintenance reports whether a check is the small one that maintenance mode needs, which is never refused.
func plainMaintenance(d *servicedef.Check) bool {
	service, ok := MaintenanceOf(d.CheckID)
	return ok && service == d.ServiceID && checkBytes(d) <= 4*entryBytes
}

// checkGrowthLocked returns by how much the registration of a check increases the charges.
func (a *Agent) checkGrowthLocked(d *servicedef.Check, tags int64) int64 {
	n := checkBytes(d) + tags
	if old := a.mu.checks[d.CheckID]; old != nil {
		n -= old.charge.bytes
	}
	return n
}

// serviceGrowthLocked is checkGrowthLocked for a service. listed has the IDs of its checks.
func (a *Agent) serviceGrowthLocked(s *servicedef.Service, listed map[string]bool, replace bool) int64 {
	n, tags := serviceBytes(&s.NodeService), tagBytes(&s.NodeService)
	for i := range s.Checks {
		n += a.checkGrowthLocked(&s.Checks[i], tags)
	}
	old := a.mu.services[s.ID]
	if old == nil {
		return n
	}
	for _, c := range a.checksOfLocked(s.ID) {
		switch {
		case listed[c.def.CheckID]:
		case replace:
			n -= c.charge.bytes
		default:
			n += a.checkGrowthLocked(&c.def, tags)
		}
	}
	return n - old.charge.bytes
}

// limitLocked returns the memory that all entries may take if a client adds to its own, and whether that includes the
// reserve. The limit is 0 if there is none.
func (a *Agent) limitLocked(client budget.Client, added int64) (limit int64, light bool) {
	limit = a.cfg.Ledger.Usage(0).Limit.Bytes / 2
	if a.mu.charges.byClient[client]+added <= limit/64 {
		return limit, true
	}
	return limit - limit/8, false
}

// affordLocked returns a *budget.Refusal if a client may not increase the charges by growth.
func (a *Agent) affordLocked(client budget.Client, growth int64) error {
	limit, light := a.limitLocked(client, growth)
	if limit == 0 || growth <= 0 {
		return nil
	}
	used := a.mu.charges.total
	if light {
		used = a.mu.charges.held
	}
	if used+growth > limit {
		return a.cfg.Ledger.Record(client, &budget.Refusal{
			Limit: budget.Memory, Why: fmt.Sprintf("the services and checks of this node would exceed %.1f MiB of memory", float64(limit)/(1<<20)),
			Next: "Deregister some, register with another node, or give the node more memory (limits.memory)",
		})
	}
	trial, err := a.cfg.Ledger.Hold(client, budget.Check, budget.Cost{Bytes: growth}, nil)
	trial.Release() // each entry gets a holding of its own
	return err
}

// chargeLocked starts a charge, which must not be in effect.
func (a *Agent) chargeLocked(c *charge, bytes int64) {
	all := &a.mu.charges
	c.bytes, c.holding = bytes, nil
	if limit, _ := a.limitLocked(c.client, bytes); limit == 0 || all.held+bytes <= limit {
		c.holding, _ = a.cfg.Ledger.Hold(c.client, budget.Check, budget.Cost{Bytes: bytes}, nil) // the entry exists in any case
	}
	if c.holding != nil {
		all.held += bytes
	}
	all.total += bytes
	all.byClient[c.client] += bytes
}

// refundLocked ends a charge.
func (a *Agent) refundLocked(c *charge) {
	all := &a.mu.charges
	if c.holding != nil {
		c.holding.Release()
		all.held -= c.bytes
	}
	all.total -= c.bytes
	if all.byClient[c.client] -= c.bytes; all.byClient[c.client] == 0 {
		delete(all.byClient, c.client)
	}
	c.bytes, c.holding = 0, nil
}

// chargeServiceLocked charges a service that has replaced old, which may be nil, and its checks for its tags.
func (a *Agent) chargeServiceLocked(s, old *service) {
	a.chargeLocked(&s.charge, serviceBytes(&s.def))
	tags := tagBytes(&s.def)
	if old == nil || tags == tagBytes(&old.def) {
		return
	}
	for _, c := range a.checksOfLocked(s.def.ID) {
		a.refundLocked(&c.charge)
		a.chargeLocked(&c.charge, checkBytes(&c.def)+tags)
	}
}

// refundAllLocked ends the charges of an agent that is closed.
func (a *Agent) refundAllLocked() {
	for _, s := range a.mu.services {
		a.refundLocked(&s.charge)
	}
	for _, c := range a.mu.checks {
		a.refundLocked(&c.charge)
	}
}
