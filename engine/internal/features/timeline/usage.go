// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Findings need no token, so they name no clients, prefixes or services. The conditions in this file do, and need a permission.
const (
	usageInterval = 10 * time.Second
	// A client is recorded if it is refused, holds manyDescriptors, or sends highRate requests per second.
	manyDescriptors = 256
	highRate        = 1000
	// maxRefusals is how many refused services a server records concurrently.
	maxRefusals = 100
)

type usageObserver struct {
	at      time.Time
	clients map[string]api.Activity // at that time
	present []condition
}

func (o *usageObserver) observe(now time.Time, s *Sample) []condition {
	if now.Sub(o.at) >= usageInterval {
		o.present = slices.Concat(o.heavyClients(now, s.Report.Node, s.Usage()), largestPrefix(s))
		o.at = now
	}
	return o.present
}

func (o *usageObserver) heavyClients(now time.Time, node string, u api.NodeUsage) (all []condition) {
	previous := o.clients
	o.clients = map[string]api.Activity{}
	for _, c := range u.Clients {
		name := string(c.Kind) + " " + c.Name
		o.clients[name] = c.Activity
		was, known := previous[name]
		if !known || was.Requests > c.Requests || was.Refusals > c.Refusals { // the node may forget a client
			was = c.Activity
		}
		rate := float64(c.Requests-was.Requests) / now.Sub(o.at).Seconds()
		refusals := c.Refusals - was.Refusals
		if c.Descriptors < manyDescriptors && rate < highRate && refusals == 0 {
			continue
		}
		detail := fmt.Sprintf("%d connections and checks, %.0f requests per second, %d refusals in %v", c.Descriptors, rate, refusals, usageInterval)
		if i := slices.IndexFunc(u.Hosts, func(h api.HostUsage) bool { return h.Accessor == c.Name && h.Address != "" }); i >= 0 {
			detail += ", mostly from " + u.Hosts[i].Address
		}
		all = append(all, condition{key: "usage " + name, event: api.TimelineEvent{
			Kind: api.TimelineUsage, Node: node, Subject: c.Name, Summary: "the client with the " + name + " caused much load or was refused", Detail: detail,
		}})
	}
	return all
}

// largestPrefix names the prefix with the most data while the quota is a problem.
func largestPrefix(s *Sample) []condition {
	if !slices.ContainsFunc(s.Report.Problems, func(p api.Problem) bool { return health.KindOf(p.Kind) == health.DataQuota }) {
		return nil
	}
	prefixes := s.Prefixes()
	if len(prefixes) == 0 {
		return nil
	}
	p := prefixes[0]
	return []condition{{key: "quota " + p.Prefix, event: api.TimelineEvent{
		Kind: api.TimelineQuota, Subject: p.Prefix, Summary: fmt.Sprintf("the largest prefix under the data quota was %q", p.Prefix),
		Detail: fmt.Sprintf("it had %d bytes", p.DataBytes),
	}}}
}

// refusals names the services whose updates do not reach the catalog.
func (t *Timeline) refusals(r *api.NodeStores) (all []condition) {
	for _, p := range r.Problems {
		if health.KindOf(p.Kind) != health.Services || p.Subjects == nil {
			continue
		}
		for _, s := range p.Subjects.List {
			if s.Type != api.SubjectService || s.Name == "" || len(all) == maxRefusals {
				continue
			}
			name := t.cfg.HideSecrets(s.Name)
			all = append(all, condition{key: fmt.Sprintf("refusal %q %q", s.Node, name), event: api.TimelineEvent{
				Kind: api.TimelineRefusal, Node: s.Node, Subject: name, Summary: fmt.Sprintf("the catalog refuses updates of the service %q", name),
				Detail: t.cfg.HideSecrets(s.Detail), Remedy: p.Next,
			}})
		}
	}
	return all
}
