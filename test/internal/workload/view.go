// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// views reads services through client nodes, or at servers if the cluster has none. Each round has its own service, catalog
// nodes, policy and token, so that a write that takes effect late cannot disturb another round.
type views struct {
	e      *epoch
	ofKeys bool
	rounds records[*viewRound]
}

// A viewRound changes a service while readers follow it. With ACLs, it revokes the restricted readers' access midway.
type viewRound struct {
	e       *epoch
	service string
	ofKeys  bool   // see newKeyViews
	token   token  // restricted
	policy  string // the ID of the token's only policy, which DNS also uses
	// byPolicy means that the revocation deletes the policy. Otherwise it deletes the token, which does not affect DNS.
	byPolicy bool
	ready    bool // the token and the policy exist

	writes      records[viewWrite]
	revocations records[op]
	reads       records[viewRead]
}

const (
	viewRounds       = 5 // in Config.Duration, unless faults delay them
	anonymousTokenID = "00000000-0000-0000-0000-000000000002"
)

func newViews(e *epoch) *views { return &views{e: e} }

func (w *views) run() {
	e := w.e
	for e.awaitNode() && e.think(1) {
		r := &viewRound{e: e, service: e.name + "-view-" + e.unique(), ofKeys: w.ofKeys, byPolicy: e.oneIn(2)}
		w.rounds.add(r)
		r.run(e.cfg.Duration / viewRounds)
	}
}

func (r *viewRound) run(length time.Duration) {
	e := r.e
	if r.ready = !r.hasACLs() || r.grant(); !r.ready {
		return
	}
	watching, cancel := context.WithCancel(e.ctx)
	defer cancel()
	for _, by := range r.readers() {
		e.spawn(func() { r.follow(watching, by) })
	}
	if r.writeFor(length*2/3) && (!r.hasACLs() || e.retry(r.revoke)) {
		r.writeFor(length / 3)
	}
}

func (r *viewRound) hasACLs() bool { return r.e.cfg.Token != "" }

func (r *viewRound) readers() []reader {
	acls := r.hasACLs()
	if r.ofKeys {
		return []reader{{defaultMode, acls, acls}, {staleMode, acls, acls}, {mode: defaultMode}}
	}
	all := []reader{
		{defaultMode, acls, acls}, {staleMode, acls, acls}, {cachedMode, acls, acls},
		{dnsMode, acls, acls && r.byPolicy}, {explainMode, acls, acls},
	}
	if acls {
		all = append(all, reader{mode: pick(r.e.rnd, defaultMode, staleMode, cachedMode)})
	}
	return all
}

func (r *viewRound) nodeName(h host) string { return r.service + "-" + string(h) }

// grant creates the policy and the token. It returns false if the client must stop.
func (r *viewRound) grant() bool {
	e := r.e
	rules := fmt.Sprintf("service %q { policy = \"read\" }\nnode %q { policy = \"read\" }\nnode %q { policy = \"read\" }",
		r.service, r.nodeName(steadyHost), r.nodeName(flakyHost))
	if r.ofKeys {
		rules = r.keyRules()
	}
	retry := func(what string, do request) bool {
		return e.retry(func() error { return e.send(what, e.anyNode(), do).err })
	}
	return retry("policy create", func(ctx context.Context, c *api.Client) error {
		created, err := c.SetACLPolicy(ctx, api.ACLPolicy{Name: e.name + "-" + e.unique(), Rules: rules})
		r.policy = created.ID
		return err
	}) && retry("token create", func(ctx context.Context, c *api.Client) error {
		created, err := c.CreateACLToken(ctx, api.ACLToken{Description: e.name, Policies: []api.ACLLink{{ID: r.policy}}})
		r.token.accessor, r.token.secret = created.AccessorID, created.SecretID
		return err
	}) && (r.ofKeys || retry("anonymous token update", r.grantDNS))
}

// grantDNS makes the policy the only one of the anonymous token.
func (r *viewRound) grantDNS(ctx context.Context, c *api.Client) error {
	_, err := c.UpdateACLToken(ctx, api.ACLToken{AccessorID: anonymousTokenID, Policies: []api.ACLLink{{ID: r.policy}}})
	return err
}

func (r *viewRound) removePolicy(ctx context.Context, c *api.Client) error {
	return c.DeleteACLPolicy(ctx, r.policy)
}

func (r *viewRound) revoke() error {
	do := r.token.remove
	if r.byPolicy {
		do = r.removePolicy
	}
	o := r.e.send("revocation", r.e.anyNode(), do)
	r.revocations.add(o)
	return o.err
}

// writeFor changes the service for a time, and at least once. It returns false if the client must stop.
func (r *viewRound) writeFor(d time.Duration) bool {
	for end := time.Now().Add(d); r.e.retry(r.write) && r.e.think(8); {
		if time.Now().After(end) {
			return true
		}
	}
	return false
}

// write replaces the service's instances in one transaction.
func (r *viewRound) write() error {
	type object = map[string]any
	check := func(h host, id, service string, critical bool) object {
		c := object{"Node": r.nodeName(h), "CheckID": id, "Name": id, "ServiceID": service, "Status": api.HealthPassing}
		if critical {
			c["Status"] = api.HealthCritical
		}
		return object{"Check": object{"Verb": "set", "Check": c}}
	}
	e, number := r.e, len(r.writes.all())
	failed := map[host]bool{flakyHost: e.oneIn(4)}
	var ops []object
	for _, h := range []host{steadyHost, flakyHost, hiddenHost} {
		node := object{"Node": r.nodeName(h), "Address": externalAddress}
		ops = append(ops, object{"Node": object{"Verb": "set", "Node": node}}, check(h, hostCheck, "", failed[h]))
	}
	var w viewWrite
	for slot, h := range []host{steadyHost, steadyHost, flakyHost, flakyHost, hiddenHost} {
		// The addresses are reserved for benchmarks, and sort by slot. Nothing connects to them.
		in := instance{address: fmt.Sprintf("198.19.0.%d", slot), id: fmt.Sprint("slot-", slot), host: h, hostCritical: failed[h]}
		service := object{"ID": in.id, "Service": r.service}
		switch {
		case slot == 0:
			in.address = fmt.Sprintf("198.18.%d.%d", number/256, number%256)
		case e.oneIn(5):
			ops = append(ops, object{"Service": object{"Verb": "delete", "Node": r.nodeName(h), "Service": service}})
			continue
		default:
			in.critical = e.oneIn(5)
		}
		service["Address"], w.instances = in.address, append(w.instances, in)
		ops = append(ops, object{"Service": object{"Verb": "set", "Node": r.nodeName(h), "Service": service}}, check(h, in.id, in.id, in.critical))
	}
	what := "catalog transaction"
	if r.ofKeys {
		what = "watched transaction"
		ops = r.asKeys(w.instances)
	}
	to := e.anyNode()
	w.op = e.send(what, to, func(ctx context.Context, _ *api.Client) error {
		_, err := to.call(ctx, http.MethodPut, "/v1/txn", ops, nil)
		return err
	})
	r.writes.add(w)
	return w.err
}

// targets returns the nodes at which a reader reads. There may be none for DNS.
func (r *viewRound) targets(by reader) []*target {
	all := r.e.nodes()
	if slices.ContainsFunc(all, func(to *target) bool { return to.Client }) {
		all = slices.DeleteFunc(all, func(to *target) bool { return !to.Client })
	}
	return slices.DeleteFunc(all, func(to *target) bool { return by.mode.showsDNS() && to.DNS == "" })
}

// follow reads until watching is canceled. Most HTTP reads are blocking queries.
func (r *viewRound) follow(watching context.Context, by reader) {
	e := r.e
	var to *target
	var index uint64
	for pause := 1.0; e.think(pause) && watching.Err() == nil; {
		if all := r.targets(by); len(all) == 0 {
			return
		} else if !slices.Contains(all, to) || e.oneIn(8) {
			to = pick(e.rnd, all...)
		}
		if e.oneIn(4) {
			index = 0
		}
		got := r.read(watching, to, by, index)
		index, pause = got.index, 1
		if got.err != nil || by.mode.showsDNS() {
			pause = 5
		}
	}
}

// verify requires that the readers of the last round see its final state at every node, and nothing once they are revoked.
func (w *views) verify() {
	for _, r := range slices.Backward(w.rounds.all()) {
		if !r.ready {
			continue
		}
		w.e.eventually("the catalog accepts a transaction", r.write)
		if !r.hasACLs() {
			r.awaitReaders(false)
			return
		}
		if len(r.revocations.all()) == 0 {
			if !r.ofKeys {
				w.e.mustSend("anonymous token update", r.grantDNS) // an earlier round's update may have taken effect late
			}
			r.awaitReaders(false)
		}
		w.e.eventually("a revocation succeeds", r.revoke)
		r.awaitReaders(true)
		return
	}
}

func (r *viewRound) awaitReaders(revoked bool) {
	e := r.e
	for _, by := range r.readers() {
		if revoked && !by.revocable && by.mode == dnsMode { // the next round may have replaced its policy
			continue
		}
		for _, to := range r.targets(by) {
			e.eventually("every view becomes current", func() error {
				var want []instance
				if !revoked || !by.revocable {
					current := r.read(e.ctx, e.anyNode(), reader{mode: defaultMode}, 0)
					if current.err != nil {
						return current.err
					}
					want = by.expected(current.instances)
				}
				got := r.read(e.ctx, to, by, 0)
				if got.err != nil && !tokenNotFound.matches(got.err) || !slices.Equal(got.instances, want) {
					return fmt.Errorf("%s instead of %+v", got.describe(), want)
				}
				return nil
			})
		}
	}
}

func (w *views) cleanup(live *epoch) {
	for _, r := range w.rounds.all() {
		if r.token.accessor != "" {
			live.mustSend("cleanup", r.token.remove)
		}
		if r.policy != "" {
			live.mustSend("cleanup", r.removePolicy)
		}
		if r.ofKeys { // the epoch deletes its prefix
			continue
		}
		for _, h := range []host{steadyHost, flakyHost, hiddenHost} {
			live.mustSend("cleanup", func(ctx context.Context, c *api.Client) error {
				return c.Deregister(ctx, api.CatalogDeregistration{Node: r.nodeName(h)}, defaultPartition)
			})
		}
	}
}

func (w *views) check() error {
	for _, r := range w.rounds.all() {
		if err := (viewHistory{r.writes.all(), r.revocations.all(), r.reads.all()}).check(); err != nil {
			return fmt.Errorf("service %s: %w", r.service, err)
		}
	}
	return nil
}
