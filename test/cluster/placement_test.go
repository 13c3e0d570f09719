// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// regional is a cluster with the default timing and round trips of 26 ms between a and b, 40 ms between b and c, and 62 ms
// between a and c. So a and b reach a majority in 26 ms, and c in 40 ms. Each server's region is its name.
type regional struct {
	*Cluster
	t     *testing.T
	links *virtual.Network
}

// newRegional starts the cluster.
func newRegional(t *testing.T, policy options.LeaderPlacement) *regional {
	t.Helper()
	ips := map[string]string{"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3"}
	r := &regional{t: t, links: virtual.NewNetwork(0, ips)}
	r.links.Delay(wanDelay)
	r.Cluster = New(t, Options{Side: true, Configure: func(c *node.Config) {
		c.Timing, c.Locality, c.LeaderPlacement = node.Timing{}, "region="+c.Node+",zone=1", policy
		c.Network = &wanPort{r.links.Attach(c.Node), ips, c.Servers}
	}})
	return r
}

func (r *regional) status(name string) api.Partition {
	return r.Node(name).Stores().Stores[0].Partitions[0]
}

// choose transfers leadership to a server manually, in one attempt.
func (r *regional) choose(to string) {
	r.t.Helper()
	from := r.Leader("default")
	if from == to {
		r.choose(r.Follower("default"))
		from = r.Leader("default")
	}
	r.Put(from, "k", "v") // ensures that the leader is ready
	if err := r.Node(from).TransferLeader(r.t.Context(), "default", to); err != nil {
		r.t.Fatalf("transfer from %s to %s: %v", from, to, err)
	}
	if now := r.Leader("default"); now != to {
		r.t.Fatalf("%s leads after a transfer to %s", now, to)
	}
}

func (r *regional) setPolicy(policy options.LeaderPlacement) {
	for _, name := range r.Names() {
		if err := r.Node(name).SetLeaderPlacement(policy); err != nil {
			r.t.Fatal(err)
		}
	}
}

// stays checks that there is no election for a while, and that the leader's decision contains why.
func (r *regional) stays(leader string, d time.Duration, why string) {
	r.t.Helper()
	before := r.status(leader)
	time.Sleep(d)
	if now := r.status(leader); now.State != "Leader" || now.Term != before.Term || !strings.Contains(now.Placement.Decision, why) {
		r.t.Fatalf("%s is %s in term %d, and was in term %d: %+v", leader, now.State, now.Term, before.Term, now.Placement)
	}
}

// moves checks that placement moves leadership to one of some servers in time, and returns that server.
func (r *regional) moves(to []string, reason string, within time.Duration) string {
	r.t.Helper()
	for start := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		for _, name := range to {
			if s := r.status(name); s.State == "Leader" {
				if m := s.Placement.LastMove; m == nil || m.To != name || m.Reason != reason {
					r.t.Fatalf("%s leads after %+v, want the reason %s", name, m, reason)
				}
				r.t.Logf("moved to %s after %v", name, time.Since(start))
				return name
			}
		}
		if time.Since(start) > within {
			r.t.Fatalf("none of %v leads after %v: %+v", to, within, r.status(r.Leader("default")).Placement)
		}
	}
}

// load writes through all servers at a fixed rate. stop returns the latency of the slowest write.
func (r *regional) load(perSecond int) (stop func() time.Duration) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	var slowest time.Duration
	done := make(chan struct{})
	nodes := []*node.Node{r.Node("a"), r.Node("b"), r.Node("c")}
	wg.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-time.After(time.Second / time.Duration(perSecond)):
			case <-done:
				return
			}
			wg.Go(func() {
				start := time.Now()
				if _, err := nodes[i%3].Apply(context.Background(), "default", kv.Command{Op: kv.OpPut, Key: fmt.Sprint("load/", i%100)}); err != nil {
					r.t.Errorf("write %d: %v", i, err)
				}
				mu.Lock()
				defer mu.Unlock()
				slowest = max(slowest, time.Since(start))
			})
		}
	})
	stop = sync.OnceValue(func() time.Duration {
		close(done)
		wg.Wait()
		return slowest
	})
	r.t.Cleanup(func() { stop() })
	return stop
}

func TestTransferToFarFollowerUnderLoad(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for _, perSecond := range []int{200, 2000} {
		t.Run(fmt.Sprint(perSecond), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				r := newRegional(t, options.LeaderPlacement{})
				r.choose("a")
				stop := r.load(perSecond)
				for _, to := range []string{"c", "a"} {
					time.Sleep(300 * time.Millisecond)
					r.choose(to)
				}
				slowest := stop()
				if t.Logf("the slowest write took %v", slowest); slowest > time.Second {
					t.Error("writes waited as long as for an election")
				}
			})
		})
	}
}

// A transfer to a server that cannot take over is refused without an election.
func TestTransferToStoppedFollower(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegional(t, options.LeaderPlacement{})
		r.choose("a")
		r.Stop("c")
		r.Put("a", "k", "v2")
		if err := r.Node("a").TransferLeader(t.Context(), "default", "c"); !errors.Is(err, node.ErrRefused) {
			t.Errorf("the transfer returned %v", err)
		}
		r.Put("b", "k", "v3")
		r.stays("a", 2*time.Second, "an operator chose")
	})
}

func TestPlacementByLatency(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegional(t, options.LeaderPlacement{Mode: options.PlacementOff})
		r.choose("c")
		r.stays("c", 50*time.Second, "is off")
		want := []api.PlacementVoter{
			{ID: "a", Locality: "region=a,zone=1", QuorumLatencyMS: 26}, {ID: "b", Locality: "region=b,zone=1", QuorumLatencyMS: 26},
			{ID: "c", Locality: "region=c,zone=1", QuorumLatencyMS: 40},
		}
		if diff := cmp.Diff(want, r.status("a").Placement.Voters); diff != "" {
			t.Error(diff)
		}
		r.setPolicy(options.LeaderPlacement{}) // this also cancels the manual choice of leader
		r.moves([]string{"a"}, "latency", 20*time.Second)

		// The new leader inherits the backoff.
		r.setPolicy(options.LeaderPlacement{PreferredLocality: "region=c"})
		r.stays("a", 55*time.Second, "moving in")
		r.moves([]string{"c"}, "locality", 10*time.Second)

		r.setPolicy(options.LeaderPlacement{PreferredLocality: "region=nowhere"})
		if found := r.Node("b").Stores().Problems; !slices.ContainsFunc(found, func(p api.Problem) bool { return p.Kind == "preferred_locality" }) {
			t.Errorf("the problems are %v", found)
		}
	})
}

// Neither a preference nor a manual choice keeps a leader whose links have become slow.
func TestPlacementLeavesSlowLeader(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegional(t, options.LeaderPlacement{PreferredLocality: "region=a"})
		r.choose("a")
		time.Sleep(5 * time.Second)
		stop := r.load(20)
		restore := r.links.Slow("a", 100*time.Millisecond, 0)
		leader := r.moves([]string{"b", "c"}, "slow_leader", 15*time.Second)
		stop()
		r.stays(leader, 70*time.Second, "no eligible voter")
		restore()
		r.moves([]string{"a"}, "locality", 20*time.Second)
	})
}

// The new leader knows of a manual transfer even if the old one stops immediately.
func TestPlacementRespectsManualTransfer(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegional(t, options.LeaderPlacement{PreferredLocality: "region=a"})
		r.choose("a")
		r.choose("c")
		r.Stop("a")
		r.Start("a")
		r.stays("c", time.Minute, "an operator chose")
		if m := r.status("a").Placement.LastMove; m == nil || m.From != "a" || m.To != "c" || m.Reason != "manual" {
			t.Errorf("the restarted server reports the move %+v", m)
		}
	})
}

// TestPlacementOfNewCluster checks that voters that were not probed yet are not reported as unreachable.
func TestPlacementOfNewCluster(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegional(t, options.LeaderPlacement{})
		for range 150 {
			for _, name := range []string{"a", "b", "c"} {
				p := r.status(name).Placement // nil until raft runs
				if p != nil && slices.ContainsFunc(p.Voters, func(v api.PlacementVoter) bool { return v.Ineligible == "it reaches too few voters" }) {
					t.Fatalf("%s reports %+v", name, p.Voters)
				}
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

func TestPlacementAvoidsUnfitServers(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegional(t, options.LeaderPlacement{Mode: options.PlacementOff})
		r.choose("a")
		r.setPolicy(options.LeaderPlacement{PreferredLocality: "region=c"})
		ineligible := func(want string) {
			t.Helper()
			if got := r.status("a").Placement.Voters[2].Ineligible; got != want {
				t.Fatalf("c is ineligible because %q, want %q", got, want)
			}
		}
		client, err := r.newAPI(api.Config{Addresses: []string{r.Node("c").HTTPAddr()}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.Maintain(t.Context(), "", true, ""); err != nil {
			t.Fatal(err)
		}
		r.stays("a", 50*time.Second, "no eligible voter")
		ineligible("it is in maintenance mode")
		if err := client.Maintain(t.Context(), "", false, ""); err != nil {
			t.Fatal(err)
		}

		r.Data("c").Freeze()
		r.Put("a", "k", "v2")
		r.stays("a", 5*time.Second, "no eligible voter")
		ineligible("its data disk hangs")
		r.Thaw()
		r.stays("a", 25*time.Second, "")
		r.moves([]string{"c"}, "locality", time.Minute)
	})
}
