// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// openPassive opens a passive agent, which is closed when the test ends.
func openPassive(t *testing.T, c *memory, cfg Config) *Agent {
	t.Helper()
	cfg.Node, cfg.Catalog, cfg.Logger, cfg.Passive = "n", c, hclog.NewNullLogger(), true
	a, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close(context.Background()) })
	return a
}

// webWith returns the service "web" with checks that have one status.
func webWith(status string, checks ...servicedef.Check) Entries {
	all := NewEntries()
	all.Services["web"] = ServiceEntry{Definition: api.NodeService{ID: "web", Service: "web", Tags: []string{"a"}, EnableTagOverride: true}}
	for _, d := range checks {
		d.Name, d.ServiceID = d.CheckID, "web"
		all.Checks[d.CheckID] = CheckEntry{Definition: d, Status: status, Output: "mirrored"}
	}
	return all
}

func mustMirror(t *testing.T, a *Agent, all Entries) {
	t.Helper()
	if err := a.Mirror(t.Context(), all); err != nil {
		t.Fatal(err)
	}
}

const tenSeconds = servicedef.Duration(10 * time.Second)

func TestPassiveRunsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var probes atomic.Int64
		c := newMemory(t)
		a := openPassive(t, c, Config{Probe: func(context.Context, *servicedef.Check) (string, string) {
			probes.Add(1)
			return api.HealthWarning, ""
		}})
		mustMirror(t, a, webWith(api.HealthPassing,
			servicedef.Check{CheckID: "alias", AliasService: "absent"},
			servicedef.Check{CheckID: "script", Args: []string{"true"}, Interval: tenSeconds},
			servicedef.Check{CheckID: "tcp", TCP: "127.0.0.1:1", Interval: tenSeconds},
			servicedef.Check{CheckID: "ttl", TTL: tenSeconds},
		))
		time.Sleep(time.Hour)
		want(t, c, "passive", "web alias=passing script=passing tcp=passing ttl=passing")
		if n := probes.Load(); n != 0 {
			t.Errorf("%d probes ran", n)
		}

		a.SetPassive(false)
		synctest.Wait()
		if err := a.Mirror(t.Context(), NewEntries()); !errors.Is(err, ErrActive) {
			t.Errorf("an active agent mirrors: %v", err)
		}
		time.Sleep(10*time.Second - time.Nanosecond)
		want(t, c, "within the TTL", "web alias=critical script=critical tcp=warning ttl=passing")
		time.Sleep(time.Second)
		want(t, c, "after the TTL", "web alias=critical script=critical tcp=warning ttl=critical")

		a.SetPassive(true)
		before := probes.Load()
		time.Sleep(time.Hour)
		if n := probes.Load() - before; n != 0 {
			t.Errorf("%d probes ran after the agent became passive again", n)
		}
	})
}

func TestPassiveReapsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		a := openPassive(t, c, Config{})
		mustMirror(t, a, webWith(api.HealthCritical, servicedef.Check{CheckID: "ttl", TTL: tenSeconds, DeregisterCriticalServiceAfter: 12 * tenSeconds}))
		time.Sleep(time.Hour)
		want(t, c, "passive", "web ttl=critical")
		a.SetPassive(false)
		time.Sleep(time.Minute)
		want(t, c, "active for half the limit", "web ttl=critical")
		time.Sleep(2 * time.Minute)
		want(t, c, "active for longer", "")
	})
}

// renameCounter counts the files that are replaced.
type renameCounter struct {
	vfs.OS
	n *atomic.Int64
}

func (f renameCounter) Rename(from, to string) error {
	f.n.Add(1)
	return f.OS.Rename(from, to)
}

func TestMirrorWritesOnlyChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var files atomic.Int64
		c := newMemory(t)
		cfg := Config{Dir: t.TempDir() + "/services", FS: renameCounter{n: &files}}
		a := openPassive(t, c, cfg)
		ttl := servicedef.Check{CheckID: "ttl", TTL: tenSeconds}
		mustMirror(t, a, webWith(api.HealthPassing, ttl))
		want(t, c, "at first", "web ttl=passing")
		if err := a.Close(t.Context()); err != nil {
			t.Fatal(err)
		}

		a = openPassive(t, c, cfg)
		written, index := files.Load(), c.m.Catalog().Index(kv.Query{Kind: kv.QueryCatalog})
		for range 300 {
			mustMirror(t, a, webWith(api.HealthPassing, ttl))
			time.Sleep(2 * time.Second)
		}
		synctest.Wait()
		if n, now := files.Load()-written, c.m.Catalog().Index(kv.Query{Kind: kv.QueryCatalog}); n != 0 || now != index {
			t.Errorf("without a change, %d files were written and the index went from %d to %d", n, index, now)
		}
		mustMirror(t, a, webWith(api.HealthWarning, ttl))
		if n := files.Load() - written; n != 1 {
			t.Errorf("a new status wrote %d files", n)
		}
		want(t, c, "with a new status", "web ttl=warning")
		mustMirror(t, a, webWith(api.HealthWarning))
		want(t, c, "without the check", "web")
		mustMirror(t, a, NewEntries())
		want(t, c, "without the service", "")
	})
}

func TestPassiveIgnoresTheTagsOfTheCatalog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		a := openPassive(t, c, Config{})
		mustMirror(t, a, webWith(api.HealthPassing))
		synctest.Wait()
		other := webWith(api.HealthPassing).Services["web"].Definition
		other.Tags = []string{"outdated"}
		if err := c.Register(t.Context(), api.CatalogRegistration{Node: "n", SkipNodeUpdate: true, Service: &other}, ""); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(2 * compareEvery)
		if tags := c.m.Catalog().ServicesOf("n")[0].Tags; !slices.Equal(tags, []string{"a"}) {
			t.Errorf("the catalog has the tags %q", tags)
		}
	})
}

func TestRejectedEntryStaysUntilActive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		c.fail.Store(new(func(*api.CatalogRegistration) error { return &Rejection{acl.ErrUnknown} }))
		a := openPassive(t, c, Config{})
		mustMirror(t, a, webWith(api.HealthPassing, servicedef.Check{CheckID: "ttl", TTL: tenSeconds}))
		time.Sleep(time.Hour + time.Second)
		want(t, c, "rejected", "")
		c.fail.Store(nil)
		a.SetPassive(false)
		want(t, c, "active", "web ttl=passing")
	})
}

func TestReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		a := openPassive(t, c, Config{Definitions: servicedef.Definitions{NodeMeta: map[string]string{"rack": "1"}}})
		for _, report := range []map[string]string{{"a": "1", "b": "2"}, {"a": "3"}, nil} {
			a.Report(report)
			synctest.Wait()
			expected := map[string]string{"rack": "1"}
			maps.Copy(expected, report)
			if node, _ := c.m.Catalog().Node("n"); !maps.Equal(node.Meta, expected) {
				t.Errorf("the catalog has the metadata %v, want %v", node.Meta, expected)
			}
		}
	})
}

// A deregistration that nobody has authorized must not reach another agent.
func TestEntriesAwaitVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openPassive(t, newMemory(t), Config{})
		mustMirror(t, a, webWith(api.HealthPassing))
		a.SetPassive(false)
		claims := &Claims{}
		claims.Add(aclrules.Service, "web", aclrules.Write)
		if err := a.RemoveService(t.Context(), "web", &Caller{Claims: claims}); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Entries(t.Context()); !errors.Is(err, errUnverified) {
			t.Errorf("Entries returned %v", err)
		}
	})
}
