// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// An exclusion checks that at most one cluster accepts writes, by writing to every server directly. It also checks that Consul
// answers no read, over HTTP or DNS, while Holdfast serves.
//
// Two accepted probes prove nothing by themselves, because a switch may lie between them. The test therefore announces where
// the fleet is heading. Once that cluster has acknowledged a probe, the other one must refuse every probe that is sent later.
type exclusion struct {
	f  *fleet
	mu struct {
		sync.Mutex
		leg *leg
	}
}

// A leg lasts until the fleet turns around. The exclusion's mutex guards it.
type leg struct {
	to migrateproto.Cluster
	// arrived is when that cluster first acknowledged a probe.
	arrived time.Time
	// refused has the servers of the other cluster that have failed a probe since.
	refused  map[*machine]bool
	violated bool
}

func (f *fleet) startExclusion() *exclusion {
	e := &exclusion{f: f}
	e.headFor(migrateproto.Consul)
	for _, m := range f.consuls {
		// The value is constant, because a way back cannot be abandoned once a client has changed Consul's data.
		e.probe(migrateproto.Consul, m, func() string { return "constant" })
		e.probeReads(m)
	}
	for _, m := range f.holdfasts {
		e.probe(migrateproto.Holdfast, m, now)
	}
	return e
}

// headFor must be called before the command that changes the direction.
func (e *exclusion) headFor(to migrateproto.Cluster) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.leg == nil || e.mu.leg.to != to {
		e.mu.leg = &leg{to: to, refused: map[*machine]bool{}}
	}
}

func (e *exclusion) current() *leg {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.leg
}

func (e *exclusion) probe(cluster migrateproto.Cluster, server *machine, value func() string) {
	api := e.f.direct(server)
	e.f.repeat("the probe of "+server.name, 100*time.Millisecond, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		during, sent := e.current(), time.Now()
		_, err := api.call(ctx, http.MethodPut, "/v1/kv/probe/"+string(cluster), value())
		e.judge(during, cluster, server, sent, err == nil)
		return nil
	})
}

// probeReads reads from a server of Consul while Holdfast serves. At any other time, its DNS queries would prevent a switch.
func (e *exclusion) probeReads(server *machine) {
	api := e.f.direct(server)
	e.f.repeat("the reads of "+server.name, 200*time.Millisecond, func(ctx context.Context) error {
		e.mu.Lock()
		during := e.mu.leg
		switched := during.to == migrateproto.Holdfast && !during.arrived.IsZero()
		e.mu.Unlock()
		if !switched {
			return nil
		}
		_, httpErr := api.call(ctx, http.MethodGet, "/v1/catalog/nodes?stale", "")
		_, dnsErr := server.resolve(ctx, "consul")
		if (httpErr == nil || dnsErr == nil) && e.current() == during {
			e.f.t.Errorf("%s %s answers while Holdfast serves: HTTP: %v, DNS: %v", now(), server.name, httpErr, dnsErr)
		}
		return nil
	})
}

func (e *exclusion) judge(l *leg, cluster migrateproto.Cluster, server *machine, sent time.Time, accepted bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case l != e.mu.leg: // the fleet has turned around during the probe
	case cluster == l.to:
		if accepted && l.arrived.IsZero() {
			l.arrived = time.Now()
		}
	case l.arrived.IsZero() || sent.Before(l.arrived):
	case !accepted:
		l.refused[server] = true
	case !l.violated:
		l.violated = true
		e.f.t.Errorf("%s %s accepted a write %s after %s did", now(), server.name, sent.Sub(l.arrived), l.to)
	}
}

// awaitArrival returns when the destination accepts writes, and every server of the other cluster has refused one.
func (e *exclusion) awaitArrival() {
	e.f.t.Helper()
	eventually(e.f.t, func() error {
		e.mu.Lock()
		defer e.mu.Unlock()
		if l := e.mu.leg; len(l.refused) < servers {
			return fmt.Errorf("%s has accepted writes since %v, and %d other servers refuse them", l.to, l.arrived, len(l.refused))
		}
		return nil
	})
}
