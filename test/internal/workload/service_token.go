// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// serviceTokens registers services with agents, using tokens that allow one service. A node that has missed the deletion of
// a token may accept a registration, but the catalog must never list it.
type serviceTokens struct {
	e              *epoch
	allowed, other string // service names
	tokens         []*token
	valid          agentServices         // registered with tokens that are never deleted
	forbidden      records[agentService] // added before the request is sent
	sent           records[agentService] // the valid ones, likewise
}

func newServiceTokens(e *epoch) *serviceTokens {
	name := e.name + "-allowed"
	return &serviceTokens{e: e, allowed: name, other: e.name + "-other", valid: agentServices{e: e, name: name}}
}

func (w *serviceTokens) run() {
	e := w.e
	for e.awaitNode() && e.think(30) {
		t := &token{}
		o := e.send("token create", e.anyNode(), func(ctx context.Context, c *api.Client) error {
			created, err := c.CreateACLToken(ctx, w.definition())
			t.accessor, t.secret = created.AccessorID, created.SecretID
			return err
		})
		if o.err != nil {
			continue
		}
		w.tokens = append(w.tokens, t)
		if e.oneIn(3) {
			to := e.anyNode()
			s := w.newService(to)
			w.sent.add(s)
			s.register = w.register(to, t, s.id, w.allowed).outcome
			w.valid.services = append(w.valid.services, s)
			w.tryForbidden(to, t, w.other)
		} else {
			w.revoke(t)
		}
	}
}

// definition returns the next token. Every second one has the template of the service instead of its identity, except in
// a cluster whose level may lack templates.
func (w *serviceTokens) definition() api.ACLToken {
	t := api.ACLToken{Description: w.e.name}
	if len(w.tokens)%2 == 0 {
		t.ServiceIdentities = []api.ACLServiceIdentity{{ServiceName: w.allowed}}
	} else {
		t.TemplatedPolicies = []api.ACLTemplatedPolicy{{TemplateName: "builtin/service", TemplateVariables: api.ACLTemplateVariables{Name: w.allowed}}}
	}
	return t
}

// revoke has every node resolve a token, deletes it, and then tries it at every node.
func (w *serviceTokens) revoke(t *token) {
	e := w.e
	for _, to := range e.nodes() {
		e.spawn(func() { w.tryForbidden(to, t, w.other) })
	}
	deleted := e.think(8) && e.retry(func() error {
		o := e.send("token delete", e.anyNode(), t.remove)
		t.deletes.add(o)
		return o.err
	})
	if !deleted {
		return
	}
	for _, to := range e.nodes() {
		e.spawn(func() { w.tryForbidden(to, t, w.allowed) })
	}
}

func (w *serviceTokens) newService(to *target) agentService {
	return agentService{id: w.allowed + w.e.unique(), node: to.Name, wipes: w.e.eventsOf(to.Name).wipes, deregister: rejected}
}

func (w *serviceTokens) register(to *target, t *token, id, name string) op {
	return w.e.send("agent register with a service token", to, func(ctx context.Context, c *api.Client) error {
		return c.RegisterService(withToken(ctx, t.secret), api.ServiceRegistration{ID: id, Name: name})
	}, notPersisted, permissionDenied, tokenNotFound)
}

// tryForbidden registers a service that a token does not allow. If the node may have accepted the registration, it gives
// the service time to reach the catalog, and checks that it did not.
func (w *serviceTokens) tryForbidden(to *target, t *token, name string) {
	e, s := w.e, w.newService(to)
	w.forbidden.add(s)
	if w.register(to, t, s.id, name).outcome == rejected {
		e.cfg.Count("forbidden registrations refused")
		return
	}
	e.cfg.Count("forbidden registrations that a node may have accepted")
	if e.think(20) {
		w.read(e.anyNode(), name, e.anyConsistency())
	}
}

// read reports a forbidden instance in the catalog.
func (w *serviceTokens) read(to *target, name string, consistency api.Consistency) op {
	r := w.e.readService(to, name, api.Read{Consistency: consistency})
	for _, s := range w.forbidden.all() {
		if r.err == nil && slices.Contains(r.found, s.id) {
			w.e.fail("a node is an instance of a service that its token does not allow", fmt.Errorf("%s of %s, as %s %v", s.id, s.node, name, r.op))
		}
	}
	return r.op
}

func (w *serviceTokens) verify() {
	w.valid.verify()
	for _, name := range []string{w.allowed, w.other} {
		w.e.eventually("the catalog can be read", func() error { return w.read(w.e.anyNode(), name, api.Consistent).err })
	}
}

// deregisterUnpermitted removes the services that a node may hold although no token permits them. It first checks that the
// catalog lacks the forbidden ones, because their removal would hide that fault.
func (w *serviceTokens) deregisterUnpermitted(live *epoch) {
	services := w.forbidden.all()
	if w.e.ctx.Err() != nil { // a restore deletes the tokens that are newer than its snapshot
		services = slices.Concat(services, w.sent.all())
	} else {
		for _, name := range []string{w.allowed, w.other} {
			if w.read(live.anyNode(), name, api.Consistent).err != nil {
				return
			}
		}
	}
	for _, s := range services {
		if to := live.node(s.node); to != nil {
			s.remove(live, to)
		}
	}
}

func (w *serviceTokens) cleanup(live *epoch) {
	(&agentServices{services: slices.Concat(w.sent.all(), w.forbidden.all())}).cleanup(live)
	for _, t := range w.tokens {
		if !t.deleted() {
			live.mustSend("cleanup", t.remove)
		}
	}
}
