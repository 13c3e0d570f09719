// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// TestServicesSurviveAStall registers a service while disks hang, and kills the process before they recover.
func TestServicesSurviveAStall(t *testing.T) {
	for name, tc := range map[string]struct {
		sideHangs bool
		end       func(*server)
	}{
		"data disk, kill":       {false, (*server).crash},
		"data disk, power cut":  {false, powerCut(vfstest.LoseAll())},
		"both disks, power cut": {true, powerCut(vfstest.LoseAll())},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, shape{servers: minServers, partitions: 1, side: true, hop: virtual.LocalHop}, func(t *testing.T, w *world) {
				s := w.leader("default")
				hung := s.dataDir()
				if tc.sideHangs {
					hung = s.dir
				}
				release := s.addCondition(disables, func(ds *disks) func() { return ds.hang(hung, vfstest.Before) })
				err := s.api.RegisterService(t.Context(), api.ServiceRegistration{Name: "web"})
				tc.end(s)
				time.Sleep(5 * time.Second)
				release()
				w.awaitWrites(w.nodes())
				if err != nil {
					if !tc.sideHangs {
						t.Errorf("the side disk works, but the registration failed: %v", err)
					}
					return
				}
				time.Sleep(5 * time.Second) // let anti-entropy remove a service that the node has forgotten
				if found, _, err := s.api.Service(t.Context(), "web", false, api.Read{}); len(found) != 1 {
					t.Errorf("the registration was acknowledged, but the catalog has %v, %v", found, err)
				}
			})
		})
	}
}

// inWorld runs a test on a cluster that is set up. A finding fails it.
func inWorld(t *testing.T, sh shape, test func(*testing.T, *world)) {
	dir := t.TempDir()
	virtual.Test(t, func(t *testing.T) {
		w, err := newWorld(dir, sh)
		if err != nil {
			t.Fatal(err)
		}
		var running sync.WaitGroup
		defer running.Wait()
		end := make(chan struct{})
		defer close(end)
		for _, s := range w.nodes() {
			running.Go(func() { s.supervise(end) })
		}
		w.setUp()
		if !w.failed() {
			test(t, w)
		}
		if found := w.found(); found != "" {
			t.Error(found)
		}
	})
}
