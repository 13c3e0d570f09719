// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A bucket is a token bucket that holds the requests of one second, represented by the time at which it is full again.
type bucket struct{ full time.Time }

// take returns the bucket after one more request, and whether the rate allows that request.
func (b bucket) take(rate int, now time.Time) (bucket, bool) {
	if b.full.Before(now) {
		b.full = now
	}
	b.full = b.full.Add(time.Second / time.Duration(rate))
	return b, b.full.Sub(now) <= time.Second
}

// The limits of the cluster settings that slow one client.
const (
	TokenRate   budget.Limit = "token_rate"
	AddressRate budget.Limit = "address_rate"
	NodeRate    budget.Limit = "node_rate"
)

// A requestClass has buckets of its own.
type requestClass uint8

const (
	classRead requestClass = iota
	classWrite
	// classRenewal is separate under a cluster setting, so that a client which is slowed down keeps its sessions.
	classRenewal
)

// A rateRule is one rate, and the refusal of the requests above it.
type rateRule struct {
	perSecond int
	refusal   *budget.Refusal
}

// rateRules are all rates of a node. They are immutable.
type rateRules struct {
	// From the configuration, for reads and writes.
	total, perClient [classWrite + 1]rateRule
	// From the cluster settings.
	tokens    map[string]rateRule // by accessor ID
	addresses map[netip.Addr]rateRule
	nodes     map[string]rateRule // by name in lower case
}

// A bucketKey identifies the requests that share a rate.
type bucketKey struct {
	limit  budget.Limit
	client budget.Client
	class  requestClass
}

// A rateLimiter applies the rates of a node's configuration and of the cluster settings. Its zero value has none.
type rateLimiter struct {
	rules atomic.Pointer[rateRules] // replaced under mu

	mu struct {
		sync.Mutex
		buckets map[bucketKey]bucket // only those that were used within the last two seconds
		pruned  time.Time
	}
}

// SetRates replaces the rates of the node's configuration with Read, Write and Permissive of l.
func (c *Controller) SetRates(l Limits) {
	severity := budget.Policy
	if l.Permissive {
		severity = budget.Tolerated
	}
	rule := func(limit budget.Limit, who string, rate int) rateRule {
		return rateRule{rate, &budget.Refusal{
			Limit: limit, Severity: severity,
			Why: fmt.Sprintf("%s exceeded the rate limit of %d per second", who, rate), Next: "Retry later, or raise limits.request_limits." + string(limit),
		}}
	}
	const all, one = "the clients of this node", "a client"
	c.rates.change(func(r *rateRules) {
		r.total[classRead] = rule(ReadRate, all, l.Read.Total)
		r.total[classWrite] = rule(WriteRate, all, l.Write.Total)
		r.perClient[classRead] = rule(ClientReadRate, one, l.Read.PerClient)
		r.perClient[classWrite] = rule(ClientWriteRate, one, l.Write.PerClient)
	})
}

// SetClientRates replaces the rates of single clients with those among the cluster's settings.
func (c *Controller) SetClientRates(set map[string]string) {
	tokens, addresses, nodes := map[string]rateRule{}, map[netip.Addr]rateRule{}, map[string]rateRule{}
	for name, value := range set {
		family, subject := settings.FamilyOf(name)
		rate, err := settings.ParseRate(value)
		if family == nil || err != nil {
			continue
		}
		rule := func(limit budget.Limit) rateRule {
			return rateRule{rate, &budget.Refusal{
				Limit: limit, Severity: budget.Policy, Setting: name,
				Why: fmt.Sprintf("an operator has limited a client to %d requests per second", rate), Next: "Retry later, or remove the cluster setting " + family.Pattern(),
			}}
		}
		switch family.Prefix {
		case settings.TokenRate:
			tokens[subject] = rule(TokenRate)
		case settings.AddressRate:
			if address, err := netip.ParseAddr(subject); err == nil {
				addresses[address] = rule(AddressRate)
			}
		case settings.NodeRate:
			nodes[strings.ToLower(subject)] = rule(NodeRate)
		}
	}
	c.rates.change(func(r *rateRules) {
		r.tokens = tokens
		r.addresses = addresses
		r.nodes = nodes
	})
}

// change publishes a modified copy of the rules.
func (l *rateLimiter) change(modify func(*rateRules)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var next rateRules
	if current := l.rules.Load(); current != nil {
		next = *current
	}
	modify(&next)
	l.rules.Store(&next)
}

// rulesFor returns the rules if one of them may apply to a request, and otherwise nil. Operator requests are exempt, so that
// a rate can always be removed.
func (l *rateLimiter) rulesFor(r *http.Request, traits routeattr.Set) *rateRules {
	rules := l.rules.Load()
	if rules == nil || traits.Has(routeattr.Unlimited) {
		return nil
	}
	class := classOf(r)
	if rules.total[class].perSecond+rules.perClient[class].perSecond+len(rules.tokens)+len(rules.addresses)+len(rules.nodes) == 0 {
		return nil
	}
	return rules
}

// limitsEachClient reports whether a request counts for a rate that every client has, so that its token must be confirmed. The
// settings need no confirmation: only servers have them, and those know all tokens. r may be nil.
func (r *rateRules) limitsEachClient(req *http.Request) bool {
	return r != nil && r.perClient[classOf(req)].perSecond > 0
}

func classOf(r *http.Request) requestClass {
	if r.Method == http.MethodGet {
		return classRead
	}
	return classWrite
}

// A rateCharge is a rule that applies to a request, with its bucket.
type rateCharge struct {
	rateRule
	client budget.Client
	class  requestClass
}

// charges returns the rates that a request counts for, of which some may be unlimited. A renewal counts only for its client, so
// that the load of others cannot make a session expire or a check fail.
func (r *rateRules) charges(client budget.Client, class requestClass, renewal bool) [5]rateCharge {
	total, ownClass := r.total[class], class
	if renewal {
		total, ownClass = rateRule{}, classRenewal
	}
	via := strings.ToLower(client.Via())
	host := budget.Address(client.Addr())
	if client.Addr().IsLoopback() { // each machine has its own
		host = client.Host()
	}
	return [...]rateCharge{
		{r.tokens[strings.ToLower(client.Accessor())], client.Group(), ownClass},
		{r.addresses[client.Addr().WithZone("")], host, ownClass},
		{r.nodes[via], budget.Node(via), ownClass},
		{r.perClient[class], client.Group(), class},
		{total, budget.Client{}, class},
	}
}

// take counts a request, or returns the first rate that it exceeds. A refused request uses up no rate.
func (l *rateLimiter) take(charges [5]rateCharge, now time.Time) (exceeded *budget.Refusal) {
	if !slices.ContainsFunc(charges[:], func(c rateCharge) bool { return c.perSecond > 0 }) {
		return nil // the settings name other clients
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.buckets == nil {
		l.mu.buckets = map[bucketKey]bucket{}
	}
	if now.Sub(l.mu.pruned) > time.Second {
		l.mu.pruned = now
		maps.DeleteFunc(l.mu.buckets, func(_ bucketKey, b bucket) bool { return b.full.Before(now) })
	}
	after := make(map[bucketKey]bucket, len(charges))
	for _, c := range charges {
		if c.perSecond == 0 {
			continue
		}
		key := bucketKey{c.refusal.Limit, c.client, c.class}
		b, allowed := l.mu.buckets[key].take(c.perSecond, now)
		switch {
		case allowed:
			after[key] = b
		case c.refusal.Severity != budget.Tolerated:
			return c.refusal
		case exceeded == nil:
			exceeded = c.refusal
		}
	}
	maps.Copy(l.mu.buckets, after)
	return exceeded
}

// limitRate counts a request for the rates, and returns its refusal if one of them is enforced and exceeded.
func (c *Controller) limitRate(rules *rateRules, r *http.Request, client budget.Client, renewal bool) *budget.Refusal {
	if rules == nil {
		return nil
	}
	exceeded := c.rates.take(rules.charges(client, classOf(r), renewal), time.Now())
	if exceeded == nil {
		return nil
	}
	refusal := c.ledger.Record(client, exceeded)
	if refusal.Severity == budget.Tolerated {
		return nil
	}
	return refusal
}
