// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
)

// A cluster with discovery is also judged as its applications see it: each machine has one, which uses only its own node.

const (
	// watchedKey is what each application watches for as long as its node runs.
	watchedKey = "application/watched"
	// watchTime is how long a watch may take to deliver a write.
	watchTime = 2 * time.Second
)

// startApplications starts what runs next to a process, and ends with it.
func (s *machine) startApplications(p *process) {
	if !s.w.discovers() {
		return
	}
	s.w.applications.Go(func() { s.watch(p) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.scripted {
		s.w.applications.Go(func() { s.runScript(p) })
	}
}

// watch keeps s.watched current. Its queries wait longer than the judge does, so a watch that is not woken is noticed.
func (s *machine) watch(p *process) {
	local := s.w.connect(s.name, s.w.token())
	defer local.Close()
	for index := uint64(0); !p.killed(); {
		pair, meta, err := local.Get(p.life, watchedKey, api.Read{Consistency: api.Stale, Index: index, Wait: 10 * time.Minute})
		switch {
		case err != nil && !errors.Is(err, api.ErrNotFound):
			retry.Sleep(p.life, time.Second)
		case meta.Index < index:
			index = 0
		default:
			index = max(meta.Index, 1)
			s.watched.Store(new(string(pair.Value)))
		}
	}
}

// awaitApplications requires the applications to be served, and the servers not to call
// themselves healthy for long before that.
func (w *world) awaitApplications() {
	var unhealthy atomic.Pointer[time.Time]
	unhealthy.Store(new(time.Now()))
	var sampling sync.WaitGroup
	defer sampling.Wait()
	end := make(chan struct{})
	defer close(end)
	sampling.Go(func() {
		judge.Every(time.Second, end, func() {
			if health.Judge(w.Observe(), time.Now()).Status != health.Healthy {
				unhealthy.Store(new(time.Now()))
			}
		})
	})
	w.await("applications are served", convergeTime, func(ctx context.Context) error {
		healthyFor := time.Since(*unhealthy.Load())
		err := w.serveApplications(ctx)
		if err != nil && healthyFor > judge.ClaimTime {
			w.Fail("the cluster has been healthy for %v, and applications are not served: %v", healthyFor, err)
			return nil
		}
		return err
	})
}

// serveApplications uses DNS, a lock and a watch through each of the nodes.
func (w *world) serveApplications(ctx context.Context) error {
	nodes := w.nodes()
	for _, s := range nodes {
		err := w.resolves(ctx, s, appService, nodes)
		if err == nil {
			err = w.resolves(ctx, s, "consul", w.members())
		}
		if err == nil {
			err = s.lock(ctx)
		}
		if err != nil {
			return fmt.Errorf("on %s: %w", s.name, err)
		}
	}
	value := time.Now().Format(time.StampMicro)
	if err := nodes[0].api.Put(ctx, watchedKey, []byte(value), api.Write{}); err != nil {
		return err
	}
	for _, s := range nodes {
		if !poll(watchTime, func() bool { return s.watched.Load() != nil && *s.watched.Load() == value }) {
			return fmt.Errorf("the watch on %s has not delivered a write", s.name)
		}
	}
	return nil
}

// resolves requires the DNS of a node to return exactly the current addresses of a service's machines.
func (w *world) resolves(ctx context.Context, s *machine, service string, machines []*machine) error {
	reply, err := w.lookUp(ctx, s, service)
	if err != nil {
		return err
	}
	var got, want []string
	for _, record := range reply.Answer {
		if a, ok := record.(*dns.A); ok {
			got = append(got, a.A.String())
		}
	}
	for _, m := range machines {
		want = append(want, w.net.IP(m.name))
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		return fmt.Errorf("DNS has the service %s at %v, and it runs at %v", service, got, want)
	}
	return nil
}

// lock acquires a new key with a session of the node, which needs the node's health check to pass.
func (s *machine) lock(ctx context.Context) error {
	session, err := s.api.SessionCreate(ctx, api.SessionOptions{})
	if err != nil {
		return fmt.Errorf("creating a session: %w", err)
	}
	held, err := s.api.Acquire(ctx, "application/lock/"+session, nil, session, api.Write{})
	if err == nil && !held {
		err = errors.New("a free lock was not acquired")
	}
	return errors.Join(err, s.api.SessionDestroy(ctx, session, ""))
}

// judgeSessions requires each server's session to exist, unless the server had more than an interruption since the cluster last
// settled. The sessions have no checks, and the longest TTL. The other servers get new ones.
func (w *world) judgeSessions() {
	if !w.discovers() || w.load.Load().Restores() {
		return
	}
	sessions := map[*machine]string{}
	for _, s := range w.members() {
		w.await(s.name+" has a long session", convergeTime, func(ctx context.Context) (err error) {
			if id := w.sessions[s]; id != "" && !w.excused(s) {
				_, err := s.api.SessionRenew(ctx, id, "")
				if errors.Is(err, api.ErrNoSession) {
					w.Fail("the session of %s has ended before its TTL, although the server has only failed", s.name)
					return nil
				}
				sessions[s] = id
				return err
			}
			sessions[s], err = s.api.SessionCreate(ctx, api.SessionOptions{TTL: 24 * time.Hour, NodeChecks: []string{}})
			return err
		})
	}
	w.sessions = sessions
}

// awaitAutopilot requires autopilot to be healthy, and to have exactly the members, at their addresses and versions.
func (w *world) awaitAutopilot() {
	w.await("autopilot is healthy", convergeTime, func(ctx context.Context) error {
		state, err := w.members()[0].api.AutopilotState(ctx, "")
		if err != nil {
			return err
		}
		var got, want []string
		for _, s := range state.Servers {
			got = append(got, fmt.Sprint(s.Name, " ", s.Address, " ", s.Version, " ", s.Status != "non-voter"))
		}
		for _, s := range w.members() {
			want = append(want, fmt.Sprint(s.name, " ", s.address(), " ", s.version(), " ", true))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("its servers are %q, want %q", got, want)
		}
		return w.members()[0].autopilotHealth(ctx)
	})
}

// autopilotHealth returns an error unless the route that scripts wait for responds with status 200.
func (s *machine) autopilotHealth(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:8500/v1/operator/autopilot/health", nil)
	if err != nil {
		return err
	}
	req.Header.Set("X-Consul-Token", s.w.token())
	resp, err := (&http.Transport{DialContext: s.w.endpoint(s.name).DialContext, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New("its health has the status " + resp.Status)
	}
	return nil
}

// judgeRejoins requires a client node that has started to find a healthy majority, whichever other servers are down.
func (w *world) judgeRejoins() {
	since := time.Now().Add(-judge.ClaimTime)
	healthy := w.healthySince(since)
	if !w.discovers() || w.Failed() || 2*len(healthy) <= len(w.members()) {
		return
	}
	for _, x := range w.clients() {
		if !x.healthySince(since) || !w.connectedSince(append(slices.Clone(healthy), x), since) {
			continue
		}
		x.mu.Lock()
		client, _ := x.mu.now.program.(*node.Client)
		x.mu.Unlock()
		if client != nil && client.Gossip() == nil {
			w.Fail("%s has been running for %v, and has not found the servers %v", x.name, judge.ClaimTime, namesOf(healthy))
		}
	}
}
