// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// The configuration keys in these tests normally take minutes or hours to show their effect. The tests shorten the durations
// that a file sets before they pass them to the node, but do not shorten the defaults. A key that does not reach the node
// therefore shows no effect before the test times out.

// A hastyCluster has four servers, which is one more than a cluster must keep when it demotes a voter.
type hastyCluster struct {
	*testing.T

	hcl, dir string
	ports    []int
	nodes    [4]*node.Node
	lookups  atomic.Int64
	log      *os.File // of all servers
}

func startHasty(t *testing.T, hcl string) *hastyCluster {
	c := &hastyCluster{T: t, hcl: hcl, dir: t.TempDir(), ports: freeport.GetN(t, 2)}
	log, err := os.Create(filepath.Join(c.dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	c.log = log
	t.Cleanup(func() {
		_ = log.Close()
		if text, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("the servers' log:\n%s", text)
		}
	})
	for i := range c.nodes {
		c.hcl += fmt.Sprintf("\n"+`servers { name = "s%d" address = "127.86.0.%d:%d" }`, i, i+1, c.ports[0])
	}
	for i := range c.nodes {
		c.start(i)
	}
	// A bootstrap needs all servers until each has a log, so none may be stopped before that.
	c.await("four voters with a log in the gossip pool", func() bool {
		return !slices.ContainsFunc(c.nodes[:], func(n *node.Node) bool { return votersAt(n) != 4 }) && c.members() == 4
	})
	return c
}

func (c *hastyCluster) start(i int) {
	own := fmt.Sprintf(`bind_addr = "127.86.0.%d" data_dir = "%s/%[1]d" ports { server = %[3]d http = %d }`, i+1, c.dir, c.ports[0], c.ports[1])
	source, err := engineconfig.Input{Fragments: []string{c.hcl, own}}.Load()
	if err != nil {
		c.Fatal(err)
	}
	read, err := complete(source.File)
	log := hclog.New(&hclog.LoggerOptions{Name: fmt.Sprint("s", i), Output: c.log})
	if err != nil || initStores(read, log) != nil {
		c.Fatalf("creating server %d: %v", i, err)
	}
	cfg := nodeConfig(read, "test", log)
	cfg.Timing.HeartbeatTimeout = time.Second // an election needs several syncs within this time, also on a busy disk
	cfg.Timing.DemoteAfter = time.Second
	cfg.Timing.SettleFor = cmp.Or(cfg.Timing.SettleFor, time.Hour)
	cfg.Gossip.Probe = 50 * time.Millisecond
	cfg.Gossip.JoinEvery /= 20
	cfg.Gossip.ReconnectTimeout /= 4 * 3600
	if i == 0 {
		cfg.Gossip.Lookup = func(context.Context) []string { c.lookups.Add(1); return nil }
	}
	n, err := node.Start(c.Context(), cfg)
	if err != nil {
		c.Fatal(err)
	}
	c.nodes[i] = n
	c.Cleanup(func() { _ = n.Shutdown(context.Background()) })
}

func (c *hastyCluster) stopLast() {
	if err := c.nodes[3].Shutdown(c.Context()); err != nil {
		c.Fatal(err)
	}
}

func (c *hastyCluster) voters() int { return votersAt(c.nodes[0]) }

// votersAt returns the number of voters in a server's raft configuration, which is 0 until it has a log.
func votersAt(n *node.Node) int {
	raft, _ := n.RaftConfiguration("default")
	return len(slices.DeleteFunc(raft.Servers, func(s api.RaftServer) bool { return !s.Voter }))
}

func (c *hastyCluster) members() int { return len(c.nodes[0].Gossip().Members()) }

func (c *hastyCluster) await(what string, met func() bool) {
	c.Helper()
	if !wait.Until(10*time.Millisecond, time.Minute, met) {
		c.Fatalf("still waiting for %s: %d voters, %d members", what, c.voters(), c.members())
	}
}

func TestFailedServerIsForgottenButKeepsItsVote(t *testing.T) {
	t.Parallel()
	c := startHasty(t, `reconnect_timeout = "8h" retry_interval = "1s" autopilot { cleanup_dead_servers = false }`)
	c.stopLast()
	c.await("the pool to forget the server", func() bool { return c.members() == 3 })
	if got := c.voters(); got != 4 {
		t.Errorf("%d voters are left", got)
	}
	c.await("more attempts to join than the default interval allows", func() bool { return c.lookups.Load() > 40 })
}

func TestMinQuorumKeepsVoters(t *testing.T) {
	t.Parallel()
	c := startHasty(t, `reconnect_timeout = "16h" autopilot { min_quorum = 4 }`)
	c.stopLast()
	c.await("the pool to forget the server", func() bool { return c.members() == 3 })
	if got := c.voters(); got != 4 {
		t.Errorf("%d voters are left", got)
	}
}

func TestDemotedServerVotesAgainAfterStabilizing(t *testing.T) {
	t.Parallel()
	c := startHasty(t, `autopilot { server_stabilization_time = "100ms" }`)
	c.stopLast()
	c.await("the demotion", func() bool { return c.voters() == 3 })
	c.start(3)
	c.await("the promotion", func() bool { return c.voters() == 4 })
}
