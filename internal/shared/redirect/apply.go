// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Apply redirects the agent's ports, and then tries for the given time to close its direct connections. The node must be serving.
// The redirect stays in place if connections remain.
func (p Plan) Apply(ctx context.Context, limit time.Duration) (Result, error) {
	all, err := listSockets()
	if err != nil {
		return Result{}, err
	}
	if err := p.checkAgent(all); err != nil {
		return Result{}, err
	}
	if err := nft(ctx, p.ruleset()); err != nil {
		return Result{}, err
	}
	return p.moveClients(ctx, limit, true, func(s socket) Protocol {
		if sources.Contains(s.remote.Addr()) {
			return ""
		}
		return p.protocolAt(s.local)
	})
}

// Undo sends new connections to the agent again, and then tries for the given time to close the redirected ones. It removes the
// table once none remains. Until then the table stays, without routes, because they depend on it.
func (p Plan) Undo(ctx context.Context, limit time.Duration) (Result, error) {
	if err := nft(ctx, Plan{Table: p.Table}.ruleset()); err != nil {
		return Result{}, err
	}
	flows, err := listFlows(func(f flow) bool { return !f.udp && f.server != f.to && p.protocolAt(f.to) != "" })
	if err != nil {
		return Result{}, err
	}
	redirected := map[[2]netip.AddrPort]Protocol{}
	for _, f := range flows {
		redirected[[2]netip.AddrPort{f.server, f.client}] = p.protocolAt(f.to)
	}
	result, err := p.moveClients(ctx, limit, false, func(s socket) Protocol { return redirected[[2]netip.AddrPort{s.local, s.remote}] })
	if err != nil || len(result.Remaining) > 0 {
		return result, err
	}
	return result, nft(ctx, p.removal())
}

// flowPasses bounds the passes over the flows. A response in flight can create a flow again after it was deleted.
const flowPasses = 20

// moveClients makes the existing clients follow the rules.
func (p Plan) moveClients(ctx context.Context, limit time.Duration, redirected bool, protocolOf func(socket) Protocol) (Result, error) {
	result, err := drain(ctx, limit, protocolOf)
	if err != nil {
		return result, err
	}
	for range flowPasses {
		found, err := p.forgetMisrouted(redirected)
		if err != nil || !found {
			return result, err
		}
		if err := pause(ctx); err != nil {
			return result, err
		}
	}
	return result, nil
}

// protocolAt returns the protocol that the agent serves at an address, or the empty string.
func (p Plan) protocolAt(address netip.AddrPort) Protocol {
	for _, r := range p.Routes {
		if coversPort(r.Agent, address) {
			return r.Protocol
		}
	}
	return ""
}

// agentListens reports whether a process listens on one of the agent's addresses.
func (p Plan) agentListens() (bool, error) {
	all, err := listSockets()
	return slices.ContainsFunc(p.Routes, func(r Route) bool { return listens(all, r.Agent) }), err
}

// CheckNode returns an error unless a process listens on each of the node's addresses.
func (p Plan) CheckNode() error {
	all, err := listSockets()
	if err != nil {
		return err
	}
	for _, r := range p.Routes {
		if !listens(all, r.Node) {
			return fmt.Errorf("nothing listens on %s", r.Node)
		}
	}
	return nil
}

func listens(all []socket, address netip.AddrPort) bool {
	return slices.ContainsFunc(all, func(s socket) bool { return s.listening && coversPort(s.local, address) })
}

// checkAgent compares the routes with the listeners of a running agent. With fewer routes, some clients would stay with Consul.
// With more, a port would open to clients that cannot reach it now.
func (p Plan) checkAgent(all []socket) error {
	for _, r := range p.Routes {
		other := slices.IndexFunc(all, func(s socket) bool { return s.listening && s.local.Port() == r.Agent.Port() })
		if other >= 0 && !listens(all, r.Agent) && !r.Agent.Addr().IsLoopback() {
			return refused(fmt.Sprintf("Consul's agent listens on %s, and the redirect would also open %s", all[other].local, r.Agent),
				fmt.Sprintf("Set %s to the agent's address, or make the node listen on the same addresses as the agent.", r.Protocol.key()))
		}
		for _, l := range listenersOf(r.Agent, all) {
			if p.protocolAt(l) == "" {
				return refused(fmt.Sprintf("Consul's agent also listens on %s, where clients would bypass the node", l),
					fmt.Sprintf(`Set %s = "0.0.0.0:%d", and make the node listen on the same addresses as the agent.`, r.Protocol.key(), l.Port()))
			}
		}
	}
	return nil
}
