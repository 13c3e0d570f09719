// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// The fence is a rate limit of zero on each server of Consul. The operator puts it into their configuration, or removes it, and a
// reload applies it. It refuses all writes of clients, but not the leader's own, such as the expiry of a session. The fence of a
// move also refuses reads, over HTTP and DNS and at every agent, so that no client takes Consul's data for current. Such a server
// is called sealed.

// The configurations that fence a server.
const (
	// WriteFence is for a migration with an outage.
	WriteFence = `limits { request_limits { mode = "enforcing", write_rate = 0 } }`
	// MoveFence is for a move.
	MoveFence = `limits { request_limits { mode = "enforcing", read_rate = 0, write_rate = 0 } }`
)

const (
	// serverTimeout limits a request to one server, so that a dead one does not prolong a pause.
	serverTimeout = 10 * time.Second
	// reloadDelay is how long a server may take to apply a reloaded limit. It updates its limiters once per second.
	reloadDelay = 3 * time.Second
	fencePoll   = 20 * time.Millisecond
)

// A Fence is the state of Consul's servers.
type Fence []FencedServer

// A FencedServer is one server of Consul.
type FencedServer struct {
	Node   string
	Leader bool
	// Fenced means that its write rate is zero, and that it has refused a write.
	Fenced bool
	// Sealed is the same for reads.
	Sealed bool
	// Err is why its state is unknown.
	Err error
	// ReloadErr is why it has not confirmed a reload.
	ReloadErr error

	host     string // of its raft address
	client   *client
	self     agentSelf
	reloaded bool
}

// Restricts reports whether it has any part of a fence.
func (s *FencedServer) Restricts() bool { return s.Fenced || s.Sealed }

// ReloadsItself reports whether it applies a change of its files without a request.
func (s *FencedServer) ReloadsItself() bool { return s.self.DebugConfig.AutoReloadConfig }

// Complete reports whether every server is fenced.
func (f Fence) Complete() bool {
	return len(f) > 0 && !slices.ContainsFunc(f, func(s FencedServer) bool { return !s.Fenced })
}

// Enforced reports whether every server is fenced and sealed, and has confirmed a reload, so that its files have the fence.
func (f Fence) Enforced() bool {
	return len(f) > 0 && !slices.ContainsFunc(f, func(s FencedServer) bool { return !s.enforces() })
}

func (s *FencedServer) enforces() bool { return s.Fenced && s.Sealed && s.ReloadErr == nil }

// Any reports whether a server has any part of a fence.
func (f Fence) Any() bool {
	return slices.ContainsFunc(f, func(s FencedServer) bool { return s.Restricts() })
}

// AnySealed reports whether a read may be refused.
func (f Fence) AnySealed() bool {
	return slices.ContainsFunc(f, func(s FencedServer) bool { return s.Sealed })
}

// Unsealed returns the names of the servers that refuse writes, but still answer reads.
func (f Fence) Unsealed() (names []string) {
	for i := range f {
		if f[i].Fenced && !f[i].Sealed {
			names = append(names, f[i].Node)
		}
	}
	return names
}

// AtLeader reports whether the leader is fenced, so that no write of a client succeeds while it leads.
func (f Fence) AtLeader() bool {
	return slices.ContainsFunc(f, func(s FencedServer) bool { return s.Leader && s.Fenced })
}

// CheckLeader returns a transient error unless the leader is known to be fenced.
func (f Fence) CheckLeader() error {
	if f.AtLeader() {
		return nil
	}
	return transientError{errors.Join(errors.New("no fenced leader of Consul responds"), f.Unknown())}
}

// Unknown returns an error that names the servers whose state is unknown, or nil.
func (f Fence) Unknown() error {
	var errs []error
	for i := range f {
		if f[i].Err != nil {
			errs = append(errs, fmt.Errorf("server %s: %w", f[i].Node, f[i].Err))
		}
	}
	return errors.Join(errs...)
}

// Gaps describes the servers that are not fenced, or that have refused a reload.
func (f Fence) Gaps() string {
	var gaps []string
	for i := range f {
		switch s := &f[i]; {
		case s.Err != nil:
			gaps = append(gaps, fmt.Sprintf("server %s cannot be checked (%v)", s.Node, s.Err))
		case s.ReloadErr != nil:
			gaps = append(gaps, fmt.Sprintf("server %s refuses the reload (%v)", s.Node, s.ReloadErr))
		case !s.Fenced:
			gaps = append(gaps, fmt.Sprintf("server %s is not fenced", s.Node))
		}
	}
	return strings.Join(gaps, "; ")
}

// Remains describes why a Lift was incomplete, or returns "". A server that was unreachable from the start does not count.
func (f Fence) Remains() string {
	var remains []string
	for i := range f {
		switch s := &f[i]; {
		case s.ReloadErr != nil:
			remains = append(remains, fmt.Sprintf("server %s has not confirmed the reload (%v)", s.Node, s.ReloadErr))
		case s.Restricts():
			remains = append(remains, fmt.Sprintf("server %s is still fenced", s.Node))
		}
	}
	return strings.Join(remains, "; ")
}

// at returns a client for one address.
func (c *client) at(base *url.URL) *client {
	return &client{http: c.http, header: c.header, marked: c.marked, bases: []*url.URL{base}}
}

func (c *client) agentSelf(ctx context.Context) (self agentSelf, err error) {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	_, err = c.do(ctx, request{method: http.MethodGet, path: "/v1/agent/self"}, into(&self))
	return self, err
}

// servers returns the members of Consul's raft configuration. One that the operator has not listed is expected on its raft
// address, with the port of the first listed address.
func (f Fleet) servers(ctx context.Context) (Fence, error) {
	var raft api.RaftConfiguration
	if _, err := f.c.get(ctx, "/v1/operator/raft/configuration", &raft); err != nil {
		return nil, err
	}
	selves := make([]agentSelf, len(f.c.bases))
	var wg sync.WaitGroup
	for i, base := range f.c.bases {
		wg.Go(func() { selves[i], _ = f.c.at(base).agentSelf(ctx) }) // a server without a response is tried again below
	}
	wg.Wait()
	fence := make(Fence, len(raft.Servers))
	for i, member := range raft.Servers {
		base := *f.c.bases[0]
		host, _, _ := net.SplitHostPort(member.Address) // a malformed one fails to connect
		base.Host = net.JoinHostPort(host, base.Port())
		if listed := slices.IndexFunc(selves, func(s agentSelf) bool { return s.Config.NodeName == member.Node }); listed >= 0 {
			base = *f.c.bases[listed]
		}
		fence[i] = FencedServer{Node: member.Node, Leader: member.Leader, host: host, client: f.c.at(&base)}
	}
	return fence, nil
}

// inspect updates the state of a server.
func (s *FencedServer) inspect(ctx context.Context) {
	s.Fenced, s.Sealed = false, false
	s.self, s.Err = s.client.agentSelf(ctx)
	if s.Err == nil && s.self.Config.NodeName != s.Node {
		s.Err = fmt.Errorf("%s is the node %.80q: list the addresses of all servers", s.client.bases[0].Host, s.self.Config.NodeName)
	}
	limits := &s.self.DebugConfig
	if s.Err == nil && isZero(limits.RequestLimitsWriteRate) {
		s.Fenced, s.Err = s.refusesWrites(ctx)
	}
	if s.Err == nil && isZero(limits.RequestLimitsReadRate) {
		s.Sealed, s.Err = s.refusesReads(ctx)
	}
}

func isZero(rate *float64) bool { return rate != nil && *rate == 0 }

// settled reports whether the server refuses everything that its configuration forbids.
func (s *FencedServer) settled() bool {
	limits := &s.self.DebugConfig
	return s.Fenced == isZero(limits.RequestLimitsWriteRate) && s.Sealed == isZero(limits.RequestLimitsReadRate)
}

// refusesWrites renews a session that does not exist. Consul counts that as a write.
func (s *FencedServer) refusesWrites(ctx context.Context) (bool, error) {
	return s.refuses(ctx, request{method: http.MethodPut, path: "/v1/session/renew/" + uuid.NewV4().String()})
}

// refusesReads reads a key that does not exist, from the server itself.
func (s *FencedServer) refusesReads(ctx context.Context) (bool, error) {
	return s.refuses(ctx, request{method: http.MethodGet, path: "/v1/kv/" + uuid.NewV4().String(), query: "stale"})
}

func (s *FencedServer) refuses(ctx context.Context, probe request) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	_, err := s.client.do(ctx, probe, nil)
	switch {
	case refusedByFence(err):
		return true, nil
	case hasStatus(err, http.StatusNotFound):
		return false, nil
	}
	return false, err
}

// reload makes a server read its configuration, and waits until it enforces what it has read.
func (s *FencedServer) reload(ctx context.Context) {
	bounded, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	_, s.ReloadErr = s.client.do(bounded, request{method: http.MethodPut, path: "/v1/agent/reload"}, nil)
	if _, responded := errors.AsType[*api.Error](s.ReloadErr); s.ReloadErr != nil && !responded { // it may yet take effect
		s.Fenced, s.Sealed, s.Err = false, false, s.ReloadErr
		return
	}
	s.reloaded = s.ReloadErr == nil
	for end := time.Now().Add(reloadDelay); ; {
		s.inspect(ctx)
		if s.Err != nil || s.settled() || time.Now().After(end) || !retry.Sleep(ctx, fencePoll) {
			return
		}
	}
}

// each calls do concurrently for the servers that selects accepts.
func (f Fence) each(ctx context.Context, do func(*FencedServer, context.Context), selects func(*FencedServer) bool) {
	var wg sync.WaitGroup
	for i := range f {
		if s := &f[i]; selects(s) {
			wg.Go(func() { do(s, ctx) })
		}
	}
	wg.Wait()
}

// Fence returns the state of the fence.
func (f Fleet) Fence(ctx context.Context) (Fence, error) {
	fence, err := f.servers(ctx)
	fence.each(ctx, (*FencedServer).inspect, func(*FencedServer) bool { return true })
	if err != nil || fence.Unknown() != nil {
		f.c.missedAt = time.Now()
	}
	return fence, err
}

// Enforce reloads all servers, which also shows that a restart would keep their fence. The leader is last, and is left alone
// unless all others are fenced and sealed, because Consul serves until then. If the fence is enforced, Enforce returns once every
// write that it let through is applied.
func (f Fleet) Enforce(ctx context.Context) (Fence, error) {
	fence, err := f.Fence(ctx)
	if err != nil || fence.Unknown() != nil {
		return fence, err
	}
	fence.each(ctx, (*FencedServer).reload, func(s *FencedServer) bool { return !s.Leader })
	if slices.ContainsFunc(fence, func(s FencedServer) bool { return !s.Leader && !s.enforces() }) {
		return fence, nil
	}
	fence.each(ctx, (*FencedServer).reload, func(s *FencedServer) bool { return s.Leader })
	if !fence.Enforced() {
		return fence, nil
	}
	return fence, fence.awaitApplied(ctx)
}

// awaitApplied waits until the leader has applied its whole log. Even a consistent read does not wait for an entry that is not
// committed yet, and its client would be told of a success after the copy.
func (f Fence) awaitApplied(ctx context.Context) error {
	i := slices.IndexFunc(f, func(s FencedServer) bool { return s.Leader })
	if i < 0 {
		return transientError{errors.New("there is no leader in Consul")}
	}
	for end := time.Now().Add(reloadDelay); time.Now().Before(end); {
		self, err := f[i].client.agentSelf(ctx)
		if raft := &self.Stats.Raft; err != nil || raft.Last == raft.Applied && raft.Pending == "0" {
			return err
		}
		if !retry.Sleep(ctx, fencePoll) {
			return ctx.Err()
		}
	}
	return transientError{errors.New("the leader of Consul has not applied its log")}
}

// Lift reloads the servers that are fenced, the leader first. If none remains fenced, it returns once a write and a read succeed.
func (f Fleet) Lift(ctx context.Context) (Fence, error) {
	fence, err := f.Fence(ctx)
	if err != nil {
		return fence, err
	}
	fence.each(ctx, (*FencedServer).reload, func(s *FencedServer) bool { return s.Restricts() && s.Leader })
	if slices.ContainsFunc(fence, func(s FencedServer) bool { return s.Restricts() && s.Leader }) {
		return fence, nil
	}
	fence.each(ctx, (*FencedServer).reload, (*FencedServer).Restricts)
	for _, leader := range []bool{true, false} { // a follower would retry for seconds at a leader that still refuses
		fence.each(ctx, (*FencedServer).awaitOpen, func(s *FencedServer) bool { return s.Leader == leader && s.Err == nil && !s.Restricts() })
	}
	return fence, nil
}

// awaitOpen waits until a server whose limits were removed has stopped enforcing them.
func (s *FencedServer) awaitOpen(ctx context.Context) {
	for end := time.Now().Add(reloadDelay); ; {
		s.Fenced, s.Err = s.refusesWrites(ctx)
		if s.Err == nil {
			s.Sealed, s.Err = s.refusesReads(ctx)
		}
		if !s.Restricts() || time.Now().After(end) || !retry.Sleep(ctx, fencePoll) {
			return
		}
	}
}

// Uncover finds a fence that waits in a server's files. Consul shows them only by applying them, so Uncover reloads one server at
// a time, and stops at the first that is then fenced. The others keep serving, because a leader hands
// over before its turn. unchecked names the servers that do not respond or reload, and a leader that cannot hand over.
func (f Fleet) Uncover(ctx context.Context) (fence Fence, unchecked []string, err error) {
	fence, err = f.Lift(ctx)
	if err != nil {
		return nil, nil, err
	}
	order := make([]*FencedServer, 0, len(fence)) // the leader is last
	for i := range fence {
		if fence[i].Leader {
			order = append(order, &fence[i])
		} else {
			order = slices.Insert(order, 0, &fence[i])
		}
	}
	for _, s := range order {
		if fence.Any() {
			break
		}
		reloadable := s.Err == nil && !s.reloaded
		if reloadable && s.Leader {
			reloadable, err = f.transferLeadership(ctx, fence, s)
			if err != nil {
				return nil, nil, err
			}
		}
		if reloadable {
			s.reload(ctx)
		}
		if !s.reloaded {
			unchecked = append(unchecked, s.Node)
		}
	}
	return fence, unchecked, nil
}

// transferLeadership makes another server the leader, and reports false if there is none.
func (f Fleet) transferLeadership(ctx context.Context, fence Fence, leader *FencedServer) (bool, error) {
	if !slices.ContainsFunc(fence, func(s FencedServer) bool { return s.reloaded }) {
		return false, nil
	}
	_, err := leader.client.do(ctx, request{method: http.MethodPost, path: "/v1/operator/raft/transfer-leader"}, nil)
	if err != nil {
		return false, fmt.Errorf("transferring the leadership of Consul's server %s: %w", leader.Node, err)
	}
	now, err := f.servers(ctx)
	return slices.ContainsFunc(now, func(s FencedServer) bool { return s.Leader && s.Node != leader.Node }), err
}
