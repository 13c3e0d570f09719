// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/knownvalue"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/statecheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
	"github.com/hashicorp/terraform-plugin-testing/tfjsonpath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// TestAccSideDisk disables and re-enables side-disk failover in a cluster that holds data. Nodes restart one at a time,
// no data is lost, the user never has to set prev_path, and the plan after every apply is empty. As root, the test uses
// separate loop devices.
func TestAccSideDisk(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	const keys = 64
	with := func(mode string) string { return s.config(fmt.Sprintf(`wal_failover = { mode = %q }`, mode)) }
	offNote, offCheck := s.rollingRestart()
	onNote, onCheck := s.rollingRestart()
	side := func(node string) string { return filepath.Join(s.dir, "nodes", node, "side", "store") }

	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		CheckDestroy:             func(*terraform.State) error { return s.goneWithoutTrace() },
		Steps: []resource.TestStep{{
			Config: with("side-disk") + fmt.Sprintf(keyAndDataSources, "hello"),
			Check: resource.ComposeAggregateTestCheckFunc(s.armed,
				s.failsOverTo("side-disk", map[string][]string{"a": {side("a")}, "b": {side("b")}, "c": {side("c")}}),
				resource.TestCheckResourceAttrSet("data.holdfast_cluster_status.s", "on_secondary.#"),
				resource.TestCheckResourceAttr("data.holdfast_stores.s", "stores.0.failover.mode", "side-disk"),
				resource.TestMatchResourceAttr("data.holdfast_stores.s", "stores.0.failover.active", regexp.MustCompile("^(primary|secondary)$")),
				resource.TestCheckResourceAttr("data.holdfast_stores.s", "stores.0.failover.sides.0.path", side("a")),
				resource.TestCheckResourceAttrSet("data.holdfast_stores.s", "stores.0.failover.switch_count"),
			),
			ConfigStateChecks: []statecheck.StateCheck{
				statecheck.ExpectKnownValue(address, tfjsonpath.New("effective").AtMapKey("a").AtMapKey("wal_failover").AtMapKey("sides"),
					knownvalue.ListExact([]knownvalue.Check{knownvalue.StringExact(side("a"))})),
				statecheck.ExpectKnownValue(address, tfjsonpath.New("effective").AtMapKey("a").AtMapKey("side_disk").AtMapKey("path"), knownvalue.StringExact(side("a"))),
			},
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionCreate)),
		}, {
			// Disabling and enabling failover through settings restarts no engine.
			PreConfig: s.recordPIDs,
			Config: s.config(`
				wal_failover = { mode = "side-disk" }
				settings     = { "storage.wal_failover.unhealthy_op_threshold" = "41s" }`),
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionUpdate)),
			Check:            resource.ComposeAggregateTestCheckFunc(s.sameEngines, s.setting("storage.wal_failover.unhealthy_op_threshold", "41s"), s.turnedOff),
		}, {
			Config:           with("side-disk"),
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionUpdate)),
			Check:            resource.ComposeAggregateTestCheckFunc(s.sameEngines, s.setting("storage.wal_failover.unhealthy_op_threshold", ""), s.armed),
		}, {
			// Disable failover while the cluster holds data.
			PreConfig: func() { s.write(keys); offNote() },
			Config:    with("disabled"),
			ConfigPlanChecks: before(
				expectEffectiveChange("a", "wal_failover", "side-disk", "disabled", "mode"),
				expectEffectiveChange("c", "wal_failover", "["+side("c")+"]", "[]", "sides"),
			),
			Check: resource.ComposeAggregateTestCheckFunc(offCheck, s.failsOverTo("disabled", nil), s.hasKeys(keys)),
		}, {
			// Enable it again.
			PreConfig: onNote,
			Config:    with("side-disk"),
			ConfigPlanChecks: before(
				expectEffectiveChange("b", "wal_failover", "disabled", "side-disk", "mode"),
				expectEffectiveChange("b", "wal_failover", "[]", "["+side("b")+"]", "sides"),
			),
			Check: resource.ComposeAggregateTestCheckFunc(onCheck, s.armed,
				s.failsOverTo("side-disk", map[string][]string{"a": {side("a")}, "b": {side("b")}, "c": {side("c")}}), s.hasKeys(keys)),
		}, {
			// An operator disables failover on one node without restarting it. The plan shows both values.
			PreConfig: func() {
				s.putSpec("b", func(spec *agentapi.Spec) { spec.WALFailover.Mode = "disabled" })
				if got, want := s.engineFile("b"), "disabled,prev_path="+side("b"); got != want {
					t.Errorf("the next engine of b would start with %q, not %q", got, want)
				}
			},
			Config: with("side-disk"),
			ConfigPlanChecks: before(
				expectEffectiveChange("b", "wal_failover", "disabled", "side-disk", "mode"),
				expectEffectiveChange("b", "wal_failover", "[]", "["+side("b")+"]", "sides"),
			),
			Check: s.hasKeys(keys),
		}, {
			// The side disk is moved to a path that the configuration does not specify.
			PreConfig: func() {
				s.putSpec("c", func(spec *agentapi.Spec) {
					spec.SideDisk.Path, spec.SideDisk.Device = filepath.Join(s.dir, "nodes", "c", "elsewhere"), ""
				})
				if _, err := s.Node("c").Agent().Restart(t.Context()); err != nil {
					t.Fatal(err)
				}
				s.serves(20 * time.Second)
			},
			Config:           with("side-disk"),
			ConfigPlanChecks: before(expectEffectiveChange("c", "wal_failover", "["+filepath.Join(s.dir, "nodes", "c", "elsewhere")+"]", "["+side("c")+"]", "sides")),
			Check: resource.ComposeAggregateTestCheckFunc(s.hasKeys(keys),
				s.failsOverTo("side-disk", map[string][]string{"a": {side("a")}, "b": {side("b")}, "c": {side("c")}})),
		}},
	})
}

// TestAccAmongStores uses two stores per node, with one partition each, whose logs fail over to each other. It disables
// and re-enables failover without specifying any paths.
func TestAccAmongStores(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	const stores = `stores = [{ disk = { size_gb = 1 }, attrs = ["fast"] }, { disk = { size_gb = 2 } }]`
	with := func(mode string) string {
		return s.config(stores + "\n" + fmt.Sprintf(`wal_failover = { mode = %q }`, mode))
	}
	dirs := func(node string) []string {
		return []string{filepath.Join(s.dir, "nodes", node, "data1", "store"), filepath.Join(s.dir, "nodes", node, "data2", "store")}
	}
	offNote, offCheck := s.rollingRestart()
	onNote, onCheck := s.rollingRestart()
	among := s.failsOverTo("among-stores", map[string][]string{"a": dirs("a"), "b": dirs("b"), "c": dirs("c")})
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		CheckDestroy:             func(*terraform.State) error { return s.goneWithoutTrace() },
		Steps: []resource.TestStep{{
			Config: with("among-stores") + fmt.Sprintf(keyAndDataSources, "hello"),
			Check: resource.ComposeAggregateTestCheckFunc(among, s.armed, s.writePartitions,
				resource.TestCheckResourceAttr("data.holdfast_stores.s", "stores.#", "6"),
				resource.TestCheckResourceAttr("data.holdfast_stores.s", "stores.1.partitions.0.name", "p2"),
				resource.TestCheckResourceAttr("data.holdfast_stores.s", "stores.1.failover.mode", "among-stores"),
				resource.TestCheckResourceAttr(address, "effective.a.stores.#", "2"),
			),
			ConfigPlanChecks: before(plancheck.ExpectResourceAction(address, plancheck.ResourceActionCreate)),
		}, {
			PreConfig:        offNote,
			Config:           with("disabled"),
			ConfigPlanChecks: before(expectEffectiveChange("a", "wal_failover", "among-stores", "disabled", "mode")),
			Check:            resource.ComposeAggregateTestCheckFunc(offCheck, s.failsOverTo("disabled", nil), s.readPartitions),
		}, {
			PreConfig:        onNote,
			Config:           with("among-stores"),
			ConfigPlanChecks: before(expectEffectiveChange("c", "wal_failover", "[]", fmt.Sprint(dirs("c")), "sides")),
			Check:            resource.ComposeAggregateTestCheckFunc(onCheck, among, s.armed, s.readPartitions),
		}, {
			// A side disk requires a single store, and this cluster has two.
			Config:      with("side-disk"),
			ExpectError: regexp.MustCompile(`A side disk requires a single store`),
		}, {
			Config:   with("among-stores"),
			PlanOnly: true,
		}},
	})
}

// failsOverTo checks the failover mode and targets of every node in its spec and in the running engine. It also checks that
// the next engine's configuration has no prev_path left.
func (s *site) failsOverTo(mode string, sides map[string][]string) resource.TestCheckFunc {
	return func(*terraform.State) error {
		var errs []error
		for name, n := range s.nodes() {
			bad := func(format string, args ...any) {
				errs = append(errs, fmt.Errorf("node %s: "+format, append([]any{name}, args...)...))
			}
			spec := n.Status.Spec
			if got := spec.Sides(); spec.WALFailover.Mode != mode || !slices.Equal(got, sides[name]) {
				bad("its spec fails over %s to %q, not %s to %q", spec.WALFailover.Mode, got, mode, sides[name])
			}
			if got := s.engineFile(name); strings.Contains(got, "prev_path") {
				bad("the next engine would start with %q", got)
			}
			for _, st := range n.Status.Engine.Stores.Stores {
				f := st.Failover
				if f.Mode != mode {
					bad("the log of %s fails over %s", st.Path, f.Mode)
				}
				for _, side := range f.Sides {
					if !slices.Contains(sides[name], side.Path) {
						bad("the log of %s fails over to %s", st.Path, side.Path)
					}
				}
			}
		}
		return errors.Join(errs...)
	}
}

// turnedOff waits until the settings have disabled failover for every log.
func (s *site) turnedOff(*terraform.State) error {
	s.eventually(10*time.Second, func() error {
		for name, n := range s.nodes() {
			for _, st := range n.Status.Engine.Stores.Stores {
				if !strings.Contains(st.Failover.Off, "storage.wal_failover.unhealthy_op_threshold") {
					return fmt.Errorf("node %s: %+v", name, st.Failover)
				}
			}
		}
		return nil
	})
	return nil
}

// engineFile returns the wal_failover value that the node's next engine will start with.
func (s *site) engineFile(node string) string {
	s.t.Helper()
	b, err := os.ReadFile(filepath.Join(s.dir, "nodes", node, "engine.json"))
	var f struct {
		WALFailover string `json:"wal_failover"`
	}
	if err = cmp.Or(err, json.Unmarshal(b, &f)); err != nil {
		s.t.Fatal(err)
	}
	return f.WALFailover
}

// hasKeys checks that every node returns the first n keys that site.write wrote.
func (s *site) hasKeys(n int) resource.TestCheckFunc {
	return func(*terraform.State) error {
		for name := range s.nodes() {
			s.read(name, n)
		}
		return nil
	}
}

// rollingRestart returns a function that records the engines before an apply, and a check that each engine has since restarted,
// with the leader of the most partitions last. The rollout's gate ensures that no two engines are down simultaneously,
// and has its own test.
func (s *site) rollingRestart() (note func(), check resource.TestCheckFunc) {
	var leader string // of the most partitions
	note = func() {
		s.recordPIDs()
		nodes := s.nodes()
		led := map[string]int{}
		for _, p := range nodes.Partitions() {
			led[nodes.LeaderOf(p)]++
		}
		names := nodes.Names()
		slices.SortStableFunc(names, func(a, b string) int { return led[a] - led[b] })
		leader = names[len(names)-1]
	}
	check = func(*terraform.State) error {
		last, began := "", time.Time{}
		for name, n := range s.nodes() {
			e := n.Status.Engine
			if e.PID == s.pids[name] || e.Restarts > 0 {
				return fmt.Errorf("node %s: pid %d, was %d; %d unwanted restarts", name, e.PID, s.pids[name], e.Restarts)
			}
			if e.StartedAt.After(began) {
				last, began = name, e.StartedAt
			}
		}
		if last != leader {
			return fmt.Errorf("%s was restarted last, and %s led", last, leader)
		}
		return nil
	}
	return note, check
}

// writePartitions writes a key of the same name to each partition.
func (s *site) writePartitions(*terraform.State) error {
	for partition, value := range partitions {
		if err := s.client().Put(s.t.Context(), "k", []byte(value), api.Write{Partition: partition}); err != nil {
			return fmt.Errorf("partition %s: %w", partition, err)
		}
	}
	return nil
}

var partitions = map[string]string{"default": "in the first", "p2": "in the second"}

// readPartitions reads the keys of writePartitions.
func (s *site) readPartitions(*terraform.State) error {
	for partition, want := range partitions {
		got, err := s.client().GetValue(s.t.Context(), "k", api.Read{Partition: partition, Consistency: api.Consistent})
		if err != nil {
			return fmt.Errorf("partition %s: %w", partition, err)
		}
		if string(got) != want {
			return fmt.Errorf("partition %s: %q, want %q", partition, got, want)
		}
	}
	return nil
}

// goneWithoutTrace checks that a destroy left nothing behind.
func (s *site) goneWithoutTrace() error {
	if left := leftovers(s.dir); len(left) > 0 {
		return errors.New("left behind:\n" + strings.Join(left, "\n"))
	}
	return nil
}
