// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

var heavy, light = budget.Token("heavy"), budget.Address(netip.MustParseAddr("127.0.0.2"))

const (
	hangingCheck = `{"HTTP": "http://127.0.0.1:1/hang", "Interval": "1s", "Timeout": "1h", "Status": "passing"}`
	healthyCheck = `{"HTTP": "http://127.0.0.1:1/", "Interval": "1s", "DeregisterCriticalServiceAfter": "1m"}`
)

// registerAs registers a service with n equal checks.
func registerAs(t *testing.T, a *Agent, client budget.Client, name string, n int, check string) error {
	t.Helper()
	s, err := servicedef.ParseService(fmt.Appendf(nil, `{"Name": %q, "Checks": [%s]}`, name, strings.TrimSuffix(strings.Repeat(check+",", n), ",")))
	must(t, err)
	return a.AddService(t.Context(), s, true, &Caller{Client: client})
}

// prober fails the checks whose URL ends in "hang" when they are canceled, and passes all others.
type prober struct {
	mu            sync.Mutex
	running, most int
	passed        atomic.Int64
}

func (p *prober) run(ctx context.Context, c *servicedef.Check) (status, output string) {
	if !strings.HasSuffix(c.HTTP, "hang") {
		p.passed.Add(1)
		return api.HealthPassing, ""
	}
	p.add(1)
	defer p.add(-1)
	<-ctx.Done()
	return api.HealthCritical, ctx.Err().Error()
}

func (p *prober) add(n int) (most int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running += n
	p.most = max(p.most, p.running)
	return p.most
}

func countStatus(a *Agent, status string) (n int) {
	for _, c := range a.Checks(nil) {
		if c.Status == status {
			n++
		}
	}
	return n
}

// Checks that hang neither exceed the ledger nor keep a healthy check from running, whoever registered them.
func TestHangingChecks(t *testing.T) {
	const descriptors, checks = 64, 120
	for name, tc := range map[string]struct {
		services int
		client   func(service int) budget.Client
	}{
		"another client":              {1, func(int) budget.Client { return heavy }},
		"the same client":             {1, func(int) budget.Client { return light }},
		"many services of the client": {checks, func(int) budget.Client { return light }},
		"many other clients":          {10, func(i int) budget.Client { return budget.Token(fmt.Sprint(i)) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, ledger := &prober{}, budget.New(budget.Cost{Bytes: 256 << 20, Descriptors: descriptors}, nil)
				a := start(t, newMemory(t), Config{Ledger: ledger, Probe: p.run})
				for i := range tc.services {
					must(t, registerAs(t, a, tc.client(i), fmt.Sprint("hung", i), checks/tc.services, hangingCheck))
				}
				time.Sleep(time.Minute)
				must(t, registerAs(t, a, light, "web", 1, healthyCheck))
				time.Sleep(20 * time.Second)
				if n := p.passed.Load(); n < 19 {
					t.Errorf("the healthy check ran %d times in 20 intervals", n)
				}
				if n := countStatus(a, api.HealthPassing); n != checks+1 {
					t.Errorf("%d checks are passing: an interrupted run has changed a status", n)
				}
				if most := p.add(0); 2*most > descriptors+descriptors/4 { // an evicted run ends just after the next has started
					t.Errorf("%d checks ran concurrently", most)
				}
				if found := a.Problems(); len(found) != 1 {
					t.Errorf("problems: %v", found)
				}
				time.Sleep(maxTimeout)
				if countStatus(a, api.HealthCritical) == 0 {
					t.Error("no check has timed out")
				}
				must(t, a.Close(t.Context()))
				if used := ledger.Usage(0).Used; used != (budget.Cost{}) {
					t.Errorf("a closed agent holds %+v", used)
				}
			})
		})
	}
}

// A check that the ledger does not let run is not evidence that its service is down.
func TestDelayedCheckDeregistersNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ledger := newMemory(t), budget.New(budget.Cost{Descriptors: 64}, nil)
		all, err := ledger.Hold(heavy, budget.Connection, budget.Cost{Descriptors: 64}, nil)
		a := start(t, c, Config{Ledger: ledger, Probe: new(prober).run})
		must(t, err, registerAs(t, a, light, "web", 1, healthyCheck))
		time.Sleep(servicedef.MinDeregister + 2*reapEvery)
		want(t, c, "without descriptors", "web service:web=critical")
		all.Release()
		time.Sleep(2 * quickRun)
		want(t, c, "with descriptors", "web service:web=passing")
	})
}

// A client that has used its share for connections still gets results, so its checks do not keep an outdated status.
func TestChecksOfClientAtItsLimit(t *testing.T) {
	for name, connection := range map[string]budget.Cost{"descriptors": {Descriptors: 1}, "memory": {Bytes: 64 << 10}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, ledger := newMemory(t), budget.New(budget.Cost{Bytes: 16 << 20, Descriptors: 64}, nil)
				started := make(chan struct{})
				a := start(t, c, Config{Ledger: ledger, Probe: new(prober).run, Started: started})
				must(t, registerAs(t, a, light, "web", 1, healthyCheck))
				for {
					if _, err := ledger.Hold(light, budget.Connection, connection, func() {}); err != nil {
						break
					}
				}
				close(started)
				time.Sleep(3 * time.Second)
				want(t, c, "at the client's limit", "web service:web=passing")
			})
		})
	}
}

// An alias that cannot read the catalog in its turn is reported like any other delayed check.
func TestDelayedAlias(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ledger := newMemory(t), budget.New(budget.Cost{Descriptors: 64}, nil)
		all, err := ledger.Hold(heavy, budget.Connection, budget.Cost{Descriptors: 64}, nil)
		a := start(t, c, Config{Ledger: ledger})
		must(t, err, registerAs(t, a, light, "web", 1, `{"AliasNode": "n", "DeregisterCriticalServiceAfter": "1m"}`))
		time.Sleep(servicedef.MinDeregister + 2*reapEvery)
		want(t, c, "without descriptors", "web service:web=critical")
		if found := a.Problems(); len(found) != 1 {
			t.Errorf("problems without descriptors: %v", found)
		}
		all.Release()
		time.Sleep(2 * quickRun)
		want(t, c, "with descriptors", "web service:web=passing")
		if found := a.Problems(); len(found) != 0 {
			t.Errorf("problems with descriptors: %v", found)
		}
	})
}

func TestRunsPerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond = paceRuns * int(time.Second/paceWindow)
		p := &prober{}
		a := start(t, newMemory(t), Config{Probe: p.run})
		must(t, registerAs(t, a, heavy, "web", 3*perSecond/2, `{"TCP": "127.0.0.1:1", "Interval": "1ns", "Status": "passing"}`))
		time.Sleep(4 * time.Second)
		if n := int(p.passed.Load()); n < 3*perSecond || n > 4*perSecond+paceRuns {
			t.Errorf("%d runs in 4 seconds", n)
		}
	})
}

// Without a lower bound for its wait, expire wakes up every nanosecond, and the test does not finish.
func TestTinyTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		must(t, register(t, start(t, c, Config{}), `{"Name": "web", "Check": {"TTL": "1ns", "Status": "passing"}}`))
		time.Sleep(time.Minute)
		want(t, c, "after its TTL", "web service:web=critical")
	})
}

func TestRegistrationsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = `{"TTL": "1h"}`
		ledger := budget.New(budget.Cost{Bytes: 4 << 20}, nil)
		a := start(t, newMemory(t), Config{Ledger: ledger})
		refused := func(err error) bool {
			t.Helper()
			_, ok := errors.AsType[*budget.Refusal](err)
			if !ok {
				must(t, err)
			}
			return ok
		}
		if !refused(registerAs(t, a, heavy, "all", 400, ttl)) || len(a.Checks(nil)) > 0 {
			t.Fatalf("the node has %d checks after a registration that exceeds its memory", len(a.Checks(nil)))
		}
		must(t, registerAs(t, a, heavy, "many", 100, ttl))
		tagged := servicedef.Service{NodeService: api.NodeService{Service: "many", Tags: []string{strings.Repeat("x", 32<<10)}}}
		if !refused(a.AddService(t.Context(), tagged, false, &Caller{Client: heavy})) {
			t.Error("the tags that each check repeats are not charged")
		}
		for i := 0; !refused(a.AddCheck(t.Context(), servicedef.Check{Name: fmt.Sprint(i), Status: api.HealthPassing}, &Caller{Client: heavy})); i++ {
			if i > 2048 {
				t.Fatal("no check is refused")
			}
		}
		must(t, registerAs(t, a, heavy, "many", 100, ttl), registerAs(t, a, light, "web", 1, ttl))
		must(t, a.Maintain(t.Context(), "many", true, "", &Caller{Client: heavy}))
		must(t, a.RemoveService(t.Context(), "many", nil), registerAs(t, a, heavy, "again", 90, ttl))
	})
}

// What was stored without limits, and without a client, is loaded whole. It runs only after the start, and leaves memory
// for requests and for another client.
func TestStoredStateAboveTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stored = 500
		dir, checks := t.TempDir(), make([]string, stored)
		for i := range checks {
			checks[i] = fmt.Sprintf(`{"Definition": {"CheckID": "c%d", "Name": "c", "ServiceID": "old", "Interval": "1ns", "Timeout": "1h", "HTTP": "http://127.0.0.1:1/hang"}, "Status": "passing"}`, i)
		}
		text := `{"Version": 1, "Service": {"ID": "old", "Service": "old"}, "Checks": [` + strings.Join(checks, ",") + `]}`
		must(t, os.WriteFile((&Agent{cfg: Config{Dir: dir}}).fileOf("old"), []byte(text), 0o600))

		p, started, files := &prober{}, make(chan struct{}), 0
		ledger := budget.New(budget.Cost{Bytes: 4 << 20, Descriptors: 64}, nil)
		cfg := Config{Dir: dir, Ledger: ledger, Probe: p.run, Started: started, Progress: func() { files++ }}
		a := start(t, newMemory(t), cfg)
		time.Sleep(5 * time.Second)
		if n, used := countStatus(a, api.HealthPassing), ledger.Usage(0).Used; n != stored || p.add(0) > 0 || used.Bytes > 2<<20 || files != 1 {
			t.Fatalf("before the start, %d checks in %d files are passing, %d have run, and they hold %+v", n, files, p.add(0), used)
		}
		close(started)
		must(t, registerAs(t, a, light, "web", 1, healthyCheck))
		time.Sleep(5 * time.Second)
		if n := countStatus(a, api.HealthPassing); n != stored+1 || p.add(0) == 0 {
			t.Errorf("after the start, %d checks are passing, and %d have run", n, p.add(0))
		}

		must(t, a.Close(t.Context()))
		a = start(t, newMemory(t), cfg)
		a.mu.Lock()
		defer a.mu.Unlock()
		if s, c := a.mu.services["web"].charge.client, a.mu.checks["service:web"].charge.client; s != light || c != light || len(a.mu.checks) != stored+1 {
			t.Errorf("after a restart, the node has %d checks, and charges %v and %v", len(a.mu.checks), s, c)
		}
	})
}

// An alias does not count itself, and follows a chain of other aliases.
func TestAliasChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = 20
		a := start(t, newMemory(t), Config{})
		must(t, register(t, a, `{"Name": "s0", "Checks": [{"ID": "ttl", "TTL": "1h"}, {"AliasService": "s0"}]}`))
		for i := range length {
			must(t, registerAs(t, a, light, fmt.Sprint("s", i+1), 1, fmt.Sprintf(`{"AliasService": "s%d"}`, i)))
		}
		for _, status := range []string{api.HealthPassing, api.HealthWarning, api.HealthPassing} {
			must(t, a.Update(t.Context(), "ttl", status, "", nil))
			if time.Sleep(time.Second); countStatus(a, status) != length+2 {
				t.Errorf("%d checks are %s", countStatus(a, status), status)
			}
		}
	})
}
