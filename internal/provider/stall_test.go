// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// TestAccStall freezes the leader's data disk in a cluster that Terraform created. Writes continue, the data sources
// and the agent identify the node and its disk, and the plan stays empty, because a transient condition is not drift.
// The test then disables failover on a node and kills its engine while the newest writes exist only on the side disk.
// The agent adds prev_path automatically, so the next engine recovers those writes.
//
// If withPrevious returns the spec unchanged, the last engine fails to start ("an armed side is not configured"). With
// failover disabled, writes block until the engine abandons its disk, and no log is reported as failed over.
func TestAccStall(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root to freeze a file system")
	}
	t.Parallel()
	s := newSite(t, false)
	const keys = 64
	const node = "b"
	// The disk stays frozen during several Terraform commands. However long they take, the engine must not exit meanwhile.
	cfg := s.config(`wal_failover = { mode = "side-disk" }
		settings = { "storage.max_sync_duration" = "10m" }`) + fmt.Sprintf(keyAndDataSources, "hello")
	log := func(node string) (f api.Failover) {
		s.eventually(30*time.Second, func() error {
			stores := s.status(node).Engine.Stores
			if stores == nil {
				return fmt.Errorf("the engine of %s does not respond", node)
			}
			f = stores.Stores[0].Failover
			return nil
		})
		return f
	}
	var leader string // the node whose disk is frozen
	var thaw func()

	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		CheckDestroy:             func(*terraform.State) error { return s.goneWithoutTrace() },
		Steps: []resource.TestStep{{
			Config: cfg,
			Check:  s.armed,
		}, {
			PreConfig: func() {
				leader, _ = s.leader()
				thaw = s.freeze(leader)
				s.write(keys)
				s.eventually(30*time.Second, func() error {
					st := s.status(leader)
					if !slices.ContainsFunc(st.Problems, func(p agentapi.Problem) bool { return p.Kind == string(health.FailedOver) }) {
						return fmt.Errorf("the agent reports no failover: %+v", st.Problems)
					}
					return nil
				})
			},
			Config:           cfg,
			ConfigPlanChecks: before(plancheck.ExpectEmptyPlan()),
			Check: resource.ComposeAggregateTestCheckFunc(
				func(st *terraform.State) error { // on a busy machine, other nodes may fail over too
					return resource.TestCheckTypeSetElemAttr("data.holdfast_cluster_status.s", "on_secondary.*", leader)(st)
				},
				func(st *terraform.State) error {
					i := strings.Index("abc", leader) // stores are in the nodes' order
					at := fmt.Sprintf("stores.%d.failover.", i)
					return errors.Join(
						resource.TestCheckResourceAttr("data.holdfast_stores.s", at+"active", "secondary")(st),
						resource.TestMatchResourceAttr("data.holdfast_stores.s", at+"switch_count", regexp.MustCompile("^[1-9]"))(st),
						resource.TestCheckResourceAttrSet("data.holdfast_stores.s", at+"last_switch.reason")(st),
					)
				},
			),
		}, {
			PreConfig: func() {
				thaw()
				s.eventually(30*time.Second, func() error {
					if f := log(leader); f.Active != "primary" || f.Pending > 0 {
						return fmt.Errorf("%+v", f)
					}
					return nil
				})
			},
			Config:           cfg,
			ConfigPlanChecks: before(plancheck.ExpectEmptyPlan()),
			Check:            s.hasKeys(keys),
		}, {
			PreConfig: func() {
				s.putSpec(node, func(spec *agentapi.Spec) { spec.WALFailover.Mode = "disabled" })
				thaw := s.freeze(node)
				s.write(keys) // the same values as before, but new log entries
				pid := s.status(node).Engine.PID
				s.eventually(30*time.Second, func() error {
					if f := log(node); f.Pending < 2 {
						return fmt.Errorf("too few operations exist only on the side disk: %+v", f)
					}
					return nil
				})
				if err := unix.Kill(pid, unix.SIGKILL); err != nil { // it cannot exit until its disk is thawed
					t.Fatal(err)
				}
				thaw()
				s.eventually(30*time.Second, func() error {
					st := s.status(node)
					switch {
					case st.Engine.State != agentapi.EngineRunning || st.Engine.PID == pid:
						return fmt.Errorf("the engine is %s: %s", st.Engine.State, st.Engine.LastExit)
					case s.engineFile(node) != "disabled":
						return errors.New("the next engine would start with " + s.engineFile(node))
					}
					return nil
				})
				if f := log(node); f.Mode != "disabled" || f.Replayed == 0 {
					t.Errorf("nothing was replayed from the side disk: %+v", f)
				}
			},
			Config:           cfg,
			ConfigPlanChecks: before(expectEffectiveChange(node, "wal_failover", "disabled", "side-disk", "mode")),
			Check:            resource.ComposeAggregateTestCheckFunc(s.hasKeys(keys), s.armed),
		}},
	})
}

// armed waits until every log of the cluster is ready to fail over.
func (s *site) armed(*terraform.State) error {
	s.eventually(30*time.Second, func() error {
		for name, n := range s.nodes() {
			for _, st := range n.Status.Engine.Stores.Stores {
				if f := st.Failover; f.Off != "" || len(f.Sides) != 1 || !f.Sides[0].Armed || !f.Sides[0].Healthy {
					return fmt.Errorf("node %s: %+v", name, f)
				}
			}
		}
		return nil
	})
	return nil
}

// freeze makes a node's first data disk hang until the function that it returns is
// called, or the test ends. It freezes a loop device of this test and nothing else.
func (s *site) freeze(node string) (thaw func()) {
	s.t.Helper()
	return s.freezeAt(s.status(node).Stores[0])
}

// freezeAt is freeze for any directory of a node.
func (s *site) freezeAt(st agentapi.StoreStatus) (thaw func()) {
	s.t.Helper()
	if !strings.HasPrefix(st.Mountpoint, s.dir+"/") || !strings.HasPrefix(st.Device, "/dev/loop") {
		s.t.Fatalf("%s is not on a disk of this test: %s at %s", st.Path, st.Device, st.Mountpoint)
	}
	// No descriptor stays open: it would keep a destroy from unmounting.
	call := func(request uint) error {
		f, err := os.Open(st.Mountpoint)
		if err != nil {
			return err
		}
		return errors.Join(unix.IoctlSetInt(int(f.Fd()), request, 0), f.Close())
	}
	const fiFreeze, fiThaw = 0xc0045877, 0xc0045878 // linux/fs.h, on amd64 and arm64
	if err := call(fiFreeze); err != nil {
		s.t.Fatalf("freeze %s: %v", st.Mountpoint, err)
	}
	thaw = sync.OnceFunc(func() {
		err := call(fiThaw)
		if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, os.ErrNotExist) { // a destroy thaws, too
			s.t.Errorf("thaw %s: %v", st.Mountpoint, err)
		}
	})
	s.t.Cleanup(thaw)
	return thaw
}
