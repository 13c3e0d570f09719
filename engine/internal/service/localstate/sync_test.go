// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// start opens an agent that has a leader unless the catalog is away, and closes it when the test ends.
func start(t *testing.T, c *memory, cfg Config) *Agent {
	t.Helper()
	cfg.Node, cfg.Catalog, cfg.Lookup, cfg.Logger = "n", c, c.lookup, hclog.NewNullLogger()
	cfg.HasLeader = func() bool { return !c.away.Load() }
	a, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close(context.Background()) })
	return a
}

func register(t *testing.T, a *Agent, body string) error {
	t.Helper()
	s, err := servicedef.ParseService([]byte(body))
	must(t, err)
	return a.AddService(t.Context(), s, true, nil)
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// crashed starts a second agent from a copy of the files, as they are now.
func crashed(t *testing.T, root string, cfg Config) *memory {
	t.Helper()
	clone, c := t.TempDir(), newMemory(t)
	must(t, os.CopyFS(clone, os.DirFS(root)))
	cfg.Dir, cfg.SideFile = filepath.Join(clone, DirName), filepath.Join(clone, SideFileName)
	start(t, c, cfg)
	return c
}

const web = `{"Name": "web", "Check": {"TTL": "1h", "Status": "passing"}}`

// The test fails without the wait in await.
func TestAcknowledgedIsInTheCatalog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		c.fail.Store(new(func(*api.CatalogRegistration) error { time.Sleep(2 * leaderWait); return nil }))
		a := start(t, c, Config{})
		expect := func(err error, want string) {
			t.Helper()
			if got := c.String(); err != nil || got != want {
				t.Errorf("the catalog has %q, want %q: %v", got, want, err)
			}
		}
		expect(register(t, a, web), "web service:web=passing")
		go func() { _ = a.Update(t.Context(), "service:web", "warning", "", nil) }()
		synctest.Wait()
		expect(a.Update(t.Context(), "service:web", "warning", "", nil), "web service:web=warning")
		expect(a.RemoveService(t.Context(), "web", nil), "")
	})
}

// The catalog has the check under its former service, so the removal of the new one does not cover it. The test fails without
// record.moved.
func TestMovedCheckIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		a := start(t, c, Config{})
		must(t, register(t, a, web), register(t, a, `{"Name": "db"}`))
		c.away.Store(true)
		must(t, register(t, a, `{"Name": "db", "Check": {"CheckID": "service:web", "TTL": "1h"}}`), a.RemoveService(t.Context(), "db", nil))
		a.mu.Lock()
		steps := a.planLocked(false, &api.Node{}) // without the full comparison, which would hide the fault
		a.mu.Unlock()
		c.away.Store(false)
		for _, writes := range steps {
			must(t, errors.Join(a.sendAll(writes)))
		}
		if got := c.String(); got != "web" {
			t.Errorf("the catalog has %q", got)
		}
	})
}

func TestFailingEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		c.fail.Store(new(func(r *api.CatalogRegistration) error {
			switch {
			case r.Service != nil && r.Service.ID == "broken":
				return errors.New("internal error")
			case r.Service != nil && len(r.Service.Tags) > 0:
				return &Rejection{errors.New("too large")}
			}
			return nil
		}))
		a := start(t, c, Config{})
		if err := register(t, a, `{"Name": "broken"}`); !errors.Is(err, ErrUnconfirmed) {
			t.Errorf("a write that keeps failing: %v", err)
		}
		must(t, register(t, a, web))
		for _, name := range []string{"web", "new"} {
			if err := register(t, a, `{"Name": "`+name+`", "Tags": ["x"], "Check": {"ID": "other", "TTL": "1h"}}`); !rejected(err) {
				t.Errorf("%s: %v", name, err)
			}
		}
		time.Sleep(patience)
		want(t, c, "after the rejections", "web service:web=passing")
		if found := a.Problems(); len(found) != 1 || found[0].Why != `service "broken": internal error` {
			t.Errorf("problems: %v", found)
		}
		must(t, a.RemoveService(t.Context(), "broken", nil))
		synctest.Wait()
		if found := a.Problems(); len(found) > 0 {
			t.Errorf("problems without the entry: %v", found)
		}
	})
}

func TestBacklogIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		c.away.Store(true)
		a := start(t, c, Config{})
		many := `{"Name": "many", "Checks": [` + strings.Repeat(`{"Status": "passing"}, `, maxOffline-2) + `{"Status": "passing"}]}`
		must(t, register(t, a, many), register(t, a, many))
		if err := register(t, a, web); !errors.Is(err, ErrBacklog) {
			t.Errorf("without a server: %v", err)
		}
		c.away.Store(false)
		time.Sleep(2 * retryAfter)
		must(t, register(t, a, web))
	})
}

func TestTagOverride(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		a := start(t, c, Config{})
		for id, wanted := range map[string]string{"true": "standby", "false": "primary"} {
			must(t, register(t, a, fmt.Sprintf(`{"Name": %q, "Tags": ["primary"], "EnableTagOverride": %s, "Check": {"TTL": "1h"}}`, id, id)))
			s, _ := c.m.Catalog().ServiceOf("n", id)
			s.Tags = []string{"standby"}
			must(t, c.Register(t.Context(), api.CatalogRegistration{Node: "n", SkipNodeUpdate: true, Service: &s}, ""), a.Update(t.Context(), "service:"+id, "passing", "", nil))
			time.Sleep(2 * compareEvery)
			local := a.Services(nil)
			if s, _ = c.m.Catalog().ServiceOf("n", id); s.Tags[0] != wanted || local[id].Tags[0] != wanted {
				t.Errorf("override %s: the catalog has %v, and the node %v", id, s.Tags, local[id].Tags)
			}
		}
	})
}

// The test fails without the side file.
func TestCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, stall := t.TempDir(), vfstest.NewStall(vfs.OS{})
		cfg := Config{Dir: filepath.Join(root, DirName), SideFile: filepath.Join(root, SideFileName), FS: stall}
		a := start(t, newMemory(t), cfg)
		must(t, register(t, a, web), register(t, a, `{"Name": "old"}`), a.Update(t.Context(), "service:web", "critical", "", nil))
		want(t, crashed(t, root, Config{}), "after an update", "old web service:web=critical")

		hang := stall.Hang(vfstest.Match{Kind: vfstest.Disk, Under: root}, vfstest.Before)
		defer hang.Release()
		must(t, a.Update(t.Context(), "service:web", "warning", "", nil), register(t, a, `{"Name": "new"}`), a.RemoveService(t.Context(), "old", nil))
		want(t, crashed(t, root, Config{}), "while the disk hangs", "new web service:web=warning")

		stale, err := os.ReadFile(cfg.SideFile)
		must(t, err)
		hang.Release()
		synctest.Wait()
		if _, err := os.Stat(cfg.SideFile); err == nil {
			t.Error("the side file remains after the hang")
		}
		must(t, a.Update(t.Context(), "service:web", "passing", "", nil), os.WriteFile(cfg.SideFile, stale, 0o600))
		want(t, crashed(t, root, Config{}), "with an outdated side file", "new web service:web=passing")
	})
}

// The test fails without readSideLate, and if a file with the side copy's serial is not written again.
func TestSideFileIsKeptUntilSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, data := t.TempDir(), vfstest.NewStall(vfs.OS{})
		defer synctest.Wait() // Close does not wait for the side disk, whose writes would race with the removal of root
		defer data.Release()
		in := func(root string) Config {
			return Config{Dir: filepath.Join(root, DirName), SideFile: filepath.Join(root, SideFileName)}
		}
		cfg := in(root)
		cfg.FS = data
		a := start(t, newMemory(t), cfg)
		must(t, register(t, a, `{"Name": "old"}`))
		data.Hang(vfstest.Match{Kind: vfstest.Disk, Under: root}, vfstest.Before)
		must(t, register(t, a, web), register(t, a, `{"Name": "db", "Check": {"TTL": "1h"}}`), a.RemoveService(t.Context(), "old", nil))

		clone, c, side := t.TempDir(), newMemory(t), vfstest.NewStall(vfs.OS{})
		must(t, os.CopyFS(clone, os.DirFS(root)))
		cfg = in(clone)
		cfg.SideFS = side
		defer side.Release()
		side.Hang(vfstest.Match{Under: clone}, vfstest.Before)
		must(t, register(t, start(t, c, cfg), `{"Name": "db"}`))
		want(t, c, "while the side disk hangs", "db old")
		side.Release()
		time.Sleep(2 * retryAfter)
		want(t, c, "after its hang", "db web service:web=passing")
		want(t, crashed(t, clone, Config{}), "after another restart", "db web service:web=passing")

		copied := &file{Version: fileVersion, Serial: 1, ID: "x", Service: &api.NodeService{ID: "x", Service: "x"}}
		cfg = in(t.TempDir())
		b, err := encodeSideFile([]*file{copied})
		must(t, err, os.WriteFile(cfg.SideFile, b, 0o600), (&Agent{cfg: Config{Dir: cfg.Dir, FS: vfs.OS{}}}).writeFile(copied, false))
		cfg.FS = data
		data.Hang(vfstest.Match{Kind: vfstest.Disk, Under: cfg.Dir}, vfstest.Before)
		start(t, newMemory(t), cfg)
		synctest.Wait()
		if _, err := os.Stat(cfg.SideFile); err != nil {
			t.Errorf("before the data disk has synced its copy: %v", err)
		}
	})
}

// The test fails if every change is acknowledged after diskWait.
func TestNoDiskResponds(t *testing.T) {
	for _, side := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			root, stall := t.TempDir(), vfstest.NewStall(vfs.OS{})
			cfg := Config{Dir: filepath.Join(root, DirName), FS: stall, SideFS: stall}
			if side {
				cfg.SideFile = filepath.Join(root, SideFileName)
			}
			a := start(t, newMemory(t), cfg)
			must(t, register(t, a, web), register(t, a, `{"Name": "old"}`), a.Maintain(t.Context(), "", true, "", nil))
			hang := stall.Hang(vfstest.Match{Kind: vfstest.Disk, Under: root}, vfstest.Before)
			defer hang.Release()
			for _, attempt := range []string{"first", "repeated"} {
				for name, err := range map[string]error{
					"registration":       register(t, a, `{"Name": "db"}`),
					"deregistration":     a.RemoveService(t.Context(), "old", nil),
					"end of maintenance": a.Maintain(t.Context(), "", false, "", nil),
				} {
					if !errors.Is(err, ErrUnsaved) {
						t.Errorf("side disk %v: the %s %s: %v", side, attempt, name, err)
					}
				}
			}
			must(t, a.Update(t.Context(), "service:web", "warning", "", nil))
			if found := a.Problems(); len(found) != 1 {
				t.Errorf("problems: %v", found)
			}
			time.AfterFunc(syncWait-time.Second, hang.Release)
			must(t, register(t, a, `{"Name": "late"}`))
			synctest.Wait()
			want(t, crashed(t, root, Config{}), "after the hang", "db late web service:web=warning")
		})
	}
}

func definitions(services ...string) (d servicedef.Definitions) {
	for _, s := range services {
		d.Services = append(d.Services, json.RawMessage(s))
	}
	return d
}

func TestDefinitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const job = `{"Name": "job", "Check": {"Args": ["true"], "Interval": "1s"}}`
		c, root := newMemory(t), t.TempDir()
		cfg := Config{Dir: filepath.Join(root, DirName), Definitions: definitions(web, job), Scripts: servicedef.ScriptsLocal}
		cfg.Probe = func(context.Context, *servicedef.Check) (string, string) { return api.HealthPassing, "" }
		a := start(t, c, cfg)
		if _, refused := errors.AsType[*Refusal](register(t, a, job)); !refused {
			t.Error("a client has registered a script")
		}
		must(t, register(t, a, `{"Name": "own"}`), a.Update(t.Context(), "service:web", "warning", "", nil))
		time.Sleep(time.Second)
		want(t, c, "at the start", "job own web service:job=passing service:web=warning")
		want(t, crashed(t, root, Config{Definitions: definitions(web)}), "after a restart with fewer", "own web service:web=warning")

		next := definitions(strings.Replace(web, "1h", "2h", 1), `{"Name": "db"}`)
		next.NodeMeta = map[string]string{"rack": "1"}
		must(t, a.SetDefinitions(t.Context(), next))
		if err := a.SetDefinitions(t.Context(), definitions(`{"Nome": "x"}`)); err == nil {
			t.Error("invalid definitions are accepted")
		}
		want(t, c, "after a reload", "db own web service:web=warning")
		if node, _ := c.m.Catalog().Node("n"); node.Meta["rack"] != "1" || node.Address == "" {
			t.Errorf("the node is %+v", node)
		}
	})
}

func TestAliases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		a := start(t, c, Config{})
		expect := func(when string, statuses ...string) {
			t.Helper()
			time.Sleep(aliasEvery + time.Millisecond)
			all := a.Checks(nil)
			if got := []string{all["local"].Status, all["remote"].Status}; !slices.Equal(got, statuses) {
				t.Errorf("%s: %v, want %v", when, got, statuses)
			}
		}
		remote := func(status string) error {
			return c.Register(t.Context(), api.CatalogRegistration{Node: "far", Service: &api.NodeService{Service: "db"}, Check: &api.HealthCheck{Name: "up", ServiceID: "db", Status: status}}, "")
		}
		must(t, register(t, a, `{"Name": "proxy", "Checks": [{"ID": "local", "AliasService": "web"}, {"ID": "remote", "AliasNode": "far", "AliasService": "db"}]}`))
		expect("without targets", "critical", "critical")
		must(t, register(t, a, web), remote("passing"))
		expect("with targets", "passing", "passing")
		must(t, a.Update(t.Context(), "service:web", "warning", "", nil), remote("warning"))
		expect("with warnings", "warning", "warning")
		c.away.Store(true)
		must(t, a.Maintain(t.Context(), "", true, "", nil))
		expect("in maintenance, without servers", "critical", "warning")
	})
}

func TestChangeWaitsForTheSearchForALeader(t *testing.T) {
	for searching, want := range map[bool]time.Duration{false: leaderWait, true: searchWait} {
		synctest.Test(t, func(t *testing.T) {
			catalog := newMemory(t)
			a := start(t, catalog, Config{Hurry: func(time.Time) bool { return searching }})
			catalog.away.Store(true)
			begin := time.Now()
			err := a.AddService(t.Context(), serviceWithCheck(t, "x", "c"), false, &Caller{})
			if err != nil || time.Since(begin) != want {
				t.Errorf("searching is %t: %v after %v", searching, err, time.Since(begin))
			}
		})
	}
}
