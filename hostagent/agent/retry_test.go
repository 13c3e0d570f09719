// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
)

// fakeSupervisor is a fake supervisor that records its calls.
type fakeSupervisor struct {
	state  supervise.State
	said   []string
	hangup error
}

func (h *fakeSupervisor) Run(context.Context)    {}
func (h *fakeSupervisor) State() supervise.State { return h.state }
func (h *fakeSupervisor) Until(context.Context, func(supervise.State) bool) error {
	return nil
}
func (h *fakeSupervisor) SetReady(ready bool) {
	h.state.Ready = ready
	h.said = append(h.said, "ready "+strconv.FormatBool(ready))
}
func (h *fakeSupervisor) Retry()                     { h.said = append(h.said, "retry") }
func (h *fakeSupervisor) Start() error               { return nil }
func (h *fakeSupervisor) Stop(context.Context) error { return nil }
func (h *fakeSupervisor) Restart() error             { return nil }
func (h *fakeSupervisor) Hangup() error              { h.said = append(h.said, "hangup"); return h.hangup }

// The engine is signaled to reload only when the spec is fully applied and the engine responds, because an earlier
// signal would kill it. The test fails if Hangup is sent immediately, or if a convergence that installs nothing clears
// the reload flag.
func TestReload(t *testing.T) {
	dir := t.TempDir()
	a := newAgent(Options{Dir: dir, Logger: hclog.NewNullLogger()})
	sup := &fakeSupervisor{state: supervise.State{Process: &supervise.Info{}}}
	a.sup = sup
	answers := false
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !answers {
			http.Error(w, "it starts", http.StatusServiceUnavailable)
			return
		}
		if err := json.NewEncoder(w).Encode(api.NodeStores{}); err != nil {
			t.Error(err)
		}
	}))
	defer engine.Close()
	_, port, err := net.SplitHostPort(engine.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	spec := machineSpec()
	spec.SideDisk, spec.WALFailover = nil, agentapi.WALFailover{Mode: options.Disabled}
	spec.Stores = []agentapi.StoreSpec{{Path: filepath.Join(dir, "missing", "data")}}
	if spec.Ports.HTTP, err = strconv.Atoi(port); err != nil {
		t.Fatal(err)
	}
	a.mu.spec, a.mu.reload, a.mu.changed = spec, true, true
	step := func(name string, reload bool, want ...string) {
		t.Helper()
		sup.said = nil
		a.converge(true)
		if !a.convergeOnce(t.Context()) {
			t.Fatal("convergeOnce returned false")
		}
		if diff := gocmp.Diff(want, sup.said); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		if a.mu.reload != reload {
			t.Errorf("%s: reload is %v", name, a.mu.reload)
		}
	}
	wrong := *spec
	wrong.Stores = []agentapi.StoreSpec{{Path: "/proc/holdfast"}}
	a.mu.spec = &wrong
	step("it cannot be installed", true, "ready false")
	a.mu.spec = spec
	step("the engine starts", true, "ready true", "retry")
	if !a.mu.retryPending {
		t.Error("no retry is scheduled")
	}
	answers, sup.hangup = true, errors.New("no such signal")
	step("the signal fails", true, "hangup", "ready true")
	if p := a.problemsNow(); len(p) != 1 || p[0].What != "the reload signal was not sent to the engine" {
		t.Errorf("%+v", p)
	}
	sup.hangup = nil
	step("the engine responds", false, "hangup", "ready true")
	if len(a.problemsNow()) > 0 || a.mu.retryPending {
		t.Errorf("%+v", a.problemsNow())
	}
	step("once", false, "ready true")
}

// TestMissing checks that the agent detects the spec's mounts that are absent from the mount table.
func TestMissing(t *testing.T) {
	mount := func(id int, point string) mountinfo.Mount {
		return mountinfo.Mount{ID: id, Parent: min(id-1, 1), Minor: uint32(id), Root: "/", Point: point}
	}
	root, data, side := mount(1, "/"), mount(2, "/srv/holdfast/data1"), mount(3, "/srv/holdfast/side")
	for _, tc := range []struct {
		table       mountinfo.Table
		store, side bool
	}{
		{mountinfo.Table{root, data, side}, false, false}, {mountinfo.Table{root, data}, false, true},
		{mountinfo.Table{root, side}, true, false}, {mountinfo.Table{root}, true, true},
	} {
		if store, side := missing(tc.table, machineSpec()); store != tc.store || side != tc.side {
			t.Errorf("%+v: %v, %v", tc.table, store, side)
		}
	}
	plain := machineSpec()
	plain.Stores, plain.SideDisk = []agentapi.StoreSpec{{Path: "/srv/a"}}, nil
	if store, side := missing(mountinfo.Table{root}, plain); store || side {
		t.Error("a plain directory is reported as a missing mount")
	}
}

// Retries back off while a machine cannot converge, but a newly received spec is retried immediately.
func TestPause(t *testing.T) {
	var got []time.Duration
	for n := range 7 {
		got = append(got, convergenceBackoff(n)/time.Second)
	}
	if diff := gocmp.Diff([]time.Duration{0, 0, 5, 10, 20, 30, 30}, got); diff != "" {
		t.Error(diff)
	}
	a := newAgent(Options{Systemd: true, Logger: hclog.NewNullLogger()})
	a.sup = &fakeSupervisor{state: supervise.State{Ready: true}}
	a.mu.spec = machineSpec()
	due := func(name string, unmounted, want bool) {
		t.Helper()
		if got := a.dueLocked(unmounted); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
	due("nothing to do", false, false)
	due("a mount went away", true, true)
	for range 3 {
		a.endedLocked(&convergence{}, true)
	}
	due("during the backoff", false, false)
	due("during the backoff, with a missing mount", true, false)
	a.mu.ended = a.mu.ended.Add(-10 * time.Second)
	due("after the backoff", false, true)
	a.endedLocked(&convergence{asked: true}, true)
	due("a spec was sent", false, true)
	a.endedLocked(&convergence{}, false)
	due("converged", false, false)
}

// A node that has converged before starts its engine without the side disk. A new node waits for the side disk.
//
// The test fails if the engine always requires all directories.
func TestSideAlone(t *testing.T) {
	for name, tc := range map[string]struct {
		known       bool
		store, side string
		want        string
	}{
		"a new node without its side disk":       {side: "/proc/holdfast", want: "ready false"},
		"a converged node without its side disk": {known: true, side: "/proc/holdfast", want: "ready true"},
		"a converged node without any disk":      {known: true, store: "/proc/holdfast", side: "/proc/holdfast", want: "ready false"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			a := newAgent(Options{Dir: dir, Logger: hclog.NewNullLogger()})
			sup := &fakeSupervisor{}
			a.sup = sup
			spec := machineSpec()
			spec.SideDisk = &agentapi.SideDisk{Path: tc.side}
			spec.Stores = []agentapi.StoreSpec{{Path: cmp.Or(tc.store, filepath.Join(dir, "data"))}}
			a.mu.spec = spec
			if tc.known {
				// A complete convergence records the stores that it created.
				whole := *spec
				whole.SideDisk, whole.WALFailover = nil, agentapi.WALFailover{Mode: options.Disabled}
				whole.Stores = []agentapi.StoreSpec{{Path: filepath.Join(dir, "data")}}
				a.mu.spec = &whole
				a.converge(true)
				a.convergeOnce(t.Context())
				a.mu.spec, sup.said = spec, nil
			}
			a.converge(true)
			a.convergeOnce(t.Context())
			if diff := gocmp.Diff([]string{tc.want}, sup.said); diff != "" {
				t.Error(diff, a.problemsNow())
			}
			if p := a.problemsNow(); len(p) == 0 || p[0].Beside {
				t.Errorf("no blocking problem is reported: %+v", p)
			}
			if !a.mu.retryPending {
				t.Error("no retry is scheduled")
			}
		})
	}
}
