// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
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
	return drain(ctx, limit, func(s socket) bool { return !sources.Contains(s.remote.Addr()) && p.protocolAt(s.local) != "" })
}

// answerTime is how long Undo keeps the table for the node's answers to the last DNS queries.
const answerTime = time.Second

// Undo sends new connections to the agent again, and then tries for the given time to close the redirected ones. It removes the
// table once none remains. Until then the table stays, without routes, because they depend on it.
func (p Plan) Undo(ctx context.Context, limit time.Duration) (Result, error) {
	if err := nft(ctx, p.withdrawal()); err != nil {
		return Result{}, err
	}
	if slices.ContainsFunc(p.Routes, func(r Route) bool { return r.Protocol == DNS }) && !retry.Sleep(ctx, answerTime) {
		return Result{}, ctx.Err()
	}
	flows, err := listFlows(func(f flow) bool { return p.protocolAt(f.to) != "" || p.protocolAt(f.server) != "" })
	if err != nil {
		return Result{}, err
	}
	redirected := map[connection]bool{}
	for _, f := range flows {
		redirected[p.redirected(f)] = true
	}
	result, err := drain(ctx, limit, func(s socket) bool { return redirected[connection{s.local, s.remote}] })
	if err != nil || len(result.Remaining) > 0 {
		return result, err
	}
	return result, nft(ctx, p.removal())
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

// agentListens reports whether another process than the node's listens on one of the agent's addresses.
func (p Plan) agentListens(all []socket) bool {
	owners := socketOwners()
	return slices.ContainsFunc(p.Routes, func(r Route) bool { return listens(all, r.Agent) && !r.takenOver(all, owners) })
}

// nodeListens reports whether a process listens on one of the node's addresses.
func (p Plan) nodeListens(all []socket) bool {
	return slices.ContainsFunc(p.Routes, func(r Route) bool { return listens(all, r.Node) })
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
	_, found := listenerAt(all, address)
	return found
}

// listenerAt returns the listener that receives what is sent to an address.
func listenerAt(all []socket, address netip.AddrPort) (_ socket, found bool) {
	i := slices.IndexFunc(all, func(s socket) bool { return s.listening && coversPort(s.local, address) })
	if i < 0 {
		return socket{}, false
	}
	return all[i], true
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
