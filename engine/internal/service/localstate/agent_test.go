// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// memory is an in-process catalog that contains the node "n".
type memory struct {
	m    *kv.StateMachine
	turn sync.Mutex  // serializes Apply
	away atomic.Bool // the catalog is unavailable
	// fail, if set, may return an error for a registration, or delay it.
	fail atomic.Pointer[func(*api.CatalogRegistration) error]
}

var errAway = errors.New("away")

func newMemory(t *testing.T) *memory {
	t.Helper()
	c := &memory{m: kv.New()}
	if err := c.Register(t.Context(), api.CatalogRegistration{Node: "n", Address: "127.0.0.1"}, ""); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *memory) apply(cmd kv.Command, err error) error {
	if err != nil {
		return &Rejection{err}
	}
	if c.away.Load() {
		return errAway
	}
	c.turn.Lock()
	defer c.turn.Unlock()
	res, err := c.m.Apply(kv.AppendBatch(nil, cmd))
	if err != nil {
		return err
	}
	return res[0].Refused()
}

func (c *memory) Register(_ context.Context, r api.CatalogRegistration, _ string) error {
	if fail := c.fail.Load(); fail != nil {
		if err := (*fail)(&r); err != nil {
			return err
		}
	}
	return c.apply(kv.Register(&r))
}

func (c *memory) Deregister(_ context.Context, d api.CatalogDeregistration, _ string) error {
	return c.apply(kv.Deregister(&d))
}

func (c *memory) Own(ctx context.Context) (Listing, error) { return c.lookup(ctx, "n") }

func (c *memory) lookup(_ context.Context, name string) (Listing, error) {
	if c.away.Load() {
		return Listing{}, errAway
	}
	all := c.m.Catalog()
	node, _ := all.Node(name)
	return Listing{node, all.ServicesOf(name), all.ChecksOf(name)}, nil
}

// String lists every service, and every check with its status.
func (c *memory) String() string {
	var services []string
	for _, s := range c.m.Catalog().ServicesOf("n") {
		services = append(services, s.ID)
	}
	for _, h := range c.m.Catalog().ChecksOf("n") {
		services = append(services, h.CheckID+"="+h.Status)
	}
	return strings.Join(services, " ")
}

func open(t *testing.T, dir string, c *memory, probe func(context.Context, *servicedef.Check) (string, string)) *Agent {
	t.Helper()
	a, err := Open(Config{Node: "n", Dir: dir, Catalog: c, Logger: hclog.NewNullLogger(), Probe: probe})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// want waits for pending work and compares the catalog with the expected text.
func want(t *testing.T, c *memory, when, want string) {
	t.Helper()
	synctest.Wait()
	if got := c.String(); got != want {
		t.Errorf("%s: the catalog has %q, want %q", when, got, want)
	}
}

// An expired TTL makes its check critical, and the service is eventually deregistered.
func TestTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		dir := t.TempDir() + "/services"
		a := open(t, dir, c, nil)
		ttl := servicedef.Check{TTL: servicedef.Duration(10 * time.Second), DeregisterCriticalServiceAfter: servicedef.Duration(time.Second)}
		if err := a.AddService(t.Context(), servicedef.Service{NodeService: api.NodeService{Service: "web"}, Checks: []servicedef.Check{ttl}}, false, nil); err != nil {
			t.Fatal(err)
		}
		want(t, c, "at first", "web service:web=critical")
		if err := a.Update(t.Context(), "service:web", "passing", "fine", nil); err != nil {
			t.Fatal(err)
		}
		want(t, c, "renewed", "web service:web=passing")
		time.Sleep(9 * time.Second)
		if err := a.Update(t.Context(), "service:web", "warning", "slow", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(9 * time.Second)
		want(t, c, "renewed again", "web service:web=warning")
		if err := a.Close(t.Context()); err != nil {
			t.Fatal(err)
		}

		a = open(t, dir, c, nil) // the TTL restarts
		time.Sleep(9 * time.Second)
		want(t, c, "after a restart", "web service:web=warning")
		time.Sleep(2 * time.Second)
		want(t, c, "without a renewal", "web service:web=critical")
		if out := a.Checks(nil)["service:web"].Output; out != "Check TTL expired (last output before timeout follows): slow" {
			t.Errorf("the output is %q", out)
		}
		time.Sleep(servicedef.MinDeregister + reapEvery)
		want(t, c, "critical for long", "")
		if err := a.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		a = open(t, dir, c, nil)
		if all := a.Services(nil); len(all) > 0 {
			t.Errorf("deregistered services reappeared after a restart: %v", all)
		}
		if err := a.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

// The catalog converges to the node's state after external changes and outages.
func TestCompare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		a := open(t, t.TempDir()+"/services", c, nil)
		add := func(id string) {
			if err := a.AddService(t.Context(), servicedef.Service{NodeService: api.NodeService{ID: id, Service: "web"}}, false, nil); err != nil {
				t.Fatal(err)
			}
		}
		add("one")
		if err := a.AddCheck(t.Context(), servicedef.Check{Name: "disk", Status: "passing"}, nil); err != nil {
			t.Fatal(err)
		}
		want(t, c, "at first", "one disk=passing")
		at := c.m.Catalog().Index(kv.Query{Kind: kv.QueryCatalog})
		synctest.Sleep(3 * compareEvery) // a comparison is due at this instant
		if now := c.m.Catalog().Index(kv.Query{Kind: kv.QueryCatalog}); now != at {
			t.Errorf("the index went from %d to %d without a change", at, now)
		}
		_ = c.Deregister(t.Context(), api.CatalogDeregistration{Node: "n", ServiceID: "one"}, "")
		_ = c.Register(t.Context(), api.CatalogRegistration{Node: "n", SkipNodeUpdate: true, Service: &api.NodeService{ID: "foreign", Service: "x"}}, "")
		time.Sleep(compareEvery)
		want(t, c, "changed by others", "one disk=passing")
		c.away.Store(true)
		add("two")
		if err := a.RemoveService(t.Context(), "one", nil); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c.away.Store(false)
		time.Sleep(retryAfter)
		want(t, c, "back again", "two disk=passing")
		if err := a.Maintain(t.Context(), "two", true, "why", nil); err != nil {
			t.Fatal(err)
		}
		want(t, c, "in maintenance", "two _service_maintenance:two=critical disk=passing")
		if got := Worst(slices.Collect(maps.Values(a.Checks(nil)))); got != Maintenance {
			t.Errorf("in maintenance: %s", got)
		}
		if err := a.Maintain(t.Context(), "two", false, "", nil); err != nil {
			t.Fatal(err)
		}
		want(t, c, "after it", "two disk=passing")
		if err := a.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

// A status changes only after the configured number of consecutive results.
func TestIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		results := []string{"passing", "passing", "critical", "critical", "critical", "passing", "critical", "passing", "passing"}
		states := []string{"critical", "passing", "passing", "warning", "critical", "critical", "critical", "critical", "passing"}
		n := 0
		a := open(t, t.TempDir()+"/services", c, func(context.Context, *servicedef.Check) (string, string) {
			n++
			return results[n-1], fmt.Sprint(n)
		})
		if err := a.AddCheck(t.Context(), servicedef.Check{Name: "c", HTTP: "http://127.0.0.1", Interval: servicedef.Duration(10 * time.Second),
			SuccessBeforePassing: 2, FailuresBeforeWarning: 2, FailuresBeforeCritical: 3}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		for i, state := range states {
			synctest.Wait()
			if got := a.Checks(nil)["c"]; got.Status != state || got.Output != fmt.Sprint(i+1) {
				t.Errorf("after result %d it is %s (%s), want %s", i+1, got.Status, got.Output, state)
			}
			if i < len(states)-1 {
				time.Sleep(10 * time.Second)
			}
		}
		if err := a.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

func TestRefusals(t *testing.T) {
	c := newMemory(t)
	a := open(t, t.TempDir()+"/services", c, nil)
	defer func() { _ = a.Close(t.Context()) }()
	for name, err := range map[string]error{
		"no name":                           a.AddCheck(t.Context(), servicedef.Check{TTL: 1}, nil),
		"no interval":                       a.AddCheck(t.Context(), servicedef.Check{Name: "x", HTTP: "http://127.0.0.1"}, nil),
		"two check types":                   a.AddCheck(t.Context(), servicedef.Check{Name: "x", TTL: 1, TCP: "127.0.0.1:1", Interval: 1}, nil),
		"invalid status":                    a.AddCheck(t.Context(), servicedef.Check{Name: "x", Status: "fine"}, nil),
		"no such service":                   a.AddCheck(t.Context(), servicedef.Check{Name: "x", ServiceID: "none", TTL: 1}, nil),
		"service, no name":                  a.AddService(t.Context(), servicedef.Service{NodeService: api.NodeService{ID: "x"}}, false, nil),
		"remove an unknown service":         a.RemoveService(t.Context(), "none", nil),
		"remove an unknown check":           a.RemoveCheck(t.Context(), "none", nil),
		"renew an unknown check":            a.Update(t.Context(), "none", "passing", "", nil),
		"maintenance of an unknown service": a.Maintain(t.Context(), "none", true, "", nil),
	} {
		if _, ok := errors.AsType[*Refusal](err); !ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// An entry that the catalog would never accept is refused and not stored. If an older version stored one, it does not
// block other services.
func TestOversizedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dir, long := newMemory(t), t.TempDir(), strings.Repeat("a", 256)
		large := strings.Repeat("x", 64<<10)
		a := open(t, dir, c, nil)
		for name, err := range map[string]error{
			"long ID":       a.AddService(t.Context(), servicedef.Service{NodeService: api.NodeService{ID: long, Service: "web"}}, false, nil),
			"large service": a.AddService(t.Context(), servicedef.Service{NodeService: api.NodeService{Service: "web", Tags: []string{large}}}, false, nil),
			"large check":   a.AddService(t.Context(), servicedef.Service{NodeService: api.NodeService{Service: "web"}, Checks: []servicedef.Check{{Notes: large, TTL: 1}}}, false, nil),
			"long check ID": a.AddCheck(t.Context(), servicedef.Check{Name: long, TTL: 1}, nil),
			"not permitted": a.AddService(t.Context(), servicedef.Service{NodeService: api.NodeService{Service: "web"}}, false, &Caller{Permit: func(Owners) error { return refuse("denied") }}),
		} {
			if _, ok := errors.AsType[*Refusal](err); !ok {
				t.Errorf("%s: %v", name, err)
			}
		}
		files, _ := os.ReadDir(dir)
		if services := a.Services(nil); len(services)+len(a.Checks(nil))+len(files) > 0 {
			t.Errorf("the node has %d services, %d checks and %d files", len(services), len(a.Checks(nil)), len(files))
		}

		old := fmt.Sprintf(`{"Version": 1, "Service": {"ID": %q, "Service": "old"}}`, long)
		if err := errors.Join(a.Close(t.Context()), os.WriteFile(a.fileOf(long), []byte(old), 0o600)); err != nil {
			t.Fatal(err)
		}
		a = open(t, dir, c, nil)
		if err := a.AddService(t.Context(), servicedef.Service{NodeService: api.NodeService{Service: "web"}}, false, nil); err != nil {
			t.Fatal(err)
		}
		want(t, c, "after an invalid service", "web")
		if found := a.Problems(); len(found) != 1 || !strings.Contains(found[0].Why, `service "aaa`) {
			t.Errorf("problems: %v", found)
		}
		if err := a.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

// The time of a status change survives a new output, a new registration and a restart.
func TestStatusChangedAt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dir := newMemory(t), t.TempDir()+"/services"
		a := open(t, dir, c, nil)
		register := func() error {
			return a.AddCheck(t.Context(), servicedef.Check{CheckID: "c", Name: "c", TTL: servicedef.Duration(time.Hour)}, nil)
		}
		pass := func() error { return a.Update(t.Context(), "c", api.HealthPassing, time.Now().String(), nil) }
		restart := func() error {
			err := a.Close(t.Context())
			a = open(t, dir, c, nil)
			return err
		}
		var changed time.Time
		for i, step := range []func() error{register, pass, pass, register, restart} {
			if time.Sleep(time.Minute); i < 2 {
				changed = time.Now().Truncate(time.Second)
			}
			if err := step(); err != nil || !a.Checks(nil)["c"].StatusChangedAt.Equal(changed) {
				t.Errorf("step %d: %v, %+v, want the time %v", i, err, a.Checks(nil)["c"], changed)
			}
		}
		if err := a.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
