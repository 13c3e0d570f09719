// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// hashEvery sets the interval of the comparison.
func (c *Cluster) hashEvery(interval string) {
	c.tb.Helper()
	cmd := kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.HashInterval: &interval}}
	if res, err := c.Node(c.Leader("default")).Apply(c.tb.Context(), "default", cmd); err != nil || !res.OK {
		c.tb.Fatalf("setting the hash interval: %+v, %v", res, err)
	}
}

// corruptMemory writes k=good and turns it into k=food on one server, as a bit flip would:
// the value of a stale read is the replica's own memory. It leaves the comparison disabled.
func (c *Cluster) corruptMemory(name, partition string) {
	c.tb.Helper()
	c.hashEvery("0s")
	if _, err := c.Node(name).Apply(c.tb.Context(), partition, kv.Command{Op: kv.OpPut, Key: "k", Value: []byte("good")}); err != nil {
		c.tb.Fatal(err)
	}
	Eventually(c.tb, "the key on "+name, func() error {
		a, _, err := c.Node(name).Read(c.tb.Context(), partition, kv.Query{Kind: kv.QueryGet, Key: "k"}, node.Stale)
		if err != nil || !a.Found {
			return errors.Join(errors.New("not found"), err)
		}
		a.Entries[0].Value[0] ^= 1
		return nil
	})
}

// awaitHash waits for a condition on the state hash of a node's i-th partition.
func (c *Cluster) awaitHash(name string, i int, what string, ok func(*api.StateHash) bool) {
	c.tb.Helper()
	Eventually(c.tb, name+" to report "+what, func() error {
		if h := c.Node(name).Stores().Stores[i].Partitions[0].StateHash; h == nil || !ok(h) {
			return fmt.Errorf("state hash %+v", h)
		}
		return nil
	})
}

func isQuarantined(h *api.StateHash) bool { return h.Quarantined }

// awaitEqualHashes waits until every server has found its current state equal to that of all others.
func (c *Cluster) awaitEqualHashes() {
	c.tb.Helper()
	for _, name := range c.names {
		c.awaitHash(name, 0, "equal replicas", func(h *api.StateHash) bool {
			return h.Current && !h.Mismatch() && len(h.Matching) == len(c.names)-1
		})
	}
}

func frequentSnapshots(cfg *node.Config) {
	cfg.Timing.SnapshotInterval, cfg.Timing.SnapshotThreshold, cfg.Timing.TrailingLogs = 200*time.Millisecond, 1, 1
}

func TestDivergedServer(t *testing.T) {
	tier.Costly(t)
	t.Parallel() // in real time: DNS needs a real socket
	for role, pick := range map[string]func(*Cluster, string) string{"leader": (*Cluster).Leader, "follower": (*Cluster).Follower} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			dnsAddress := map[string]string{}
			c := New(t, Options{Configure: func(cfg *node.Config) {
				fastReplacement(cfg)
				gossiping(cfg)
				cfg.DNSAddress = fmt.Sprintf("127.0.0.1:%d", freeport.GetOne(t))
				dnsAddress[cfg.Node] = cfg.DNSAddress
			}})
			bad := pick(c, "default")
			client := c.client("x", bad)
			c.corruptMemory(bad, "default")
			c.hashEvery("10ms")
			c.awaitHash(bad, 0, "its quarantine", isQuarantined)
			checkQuarantined(t, c, bad, dnsAddress[bad])

			good := c.LeaderOther("default", bad)
			last := c.partition(bad).LastIndex
			c.Put(good, "later", "v")
			if got := c.Get(good, "k", node.Consistent); got != "good" {
				t.Errorf("the cluster serves %q", got)
			}
			if status, body := c.request(client, "GET", "/v1/kv/k?stale&raw", ""); body != "good" {
				t.Errorf("the client node serves %d %s", status, body)
			}
			reportsBad := func(h *api.StateHash) bool { return h.Current && slices.Equal(h.Diverged, []string{bad}) }
			c.awaitHash(good, 0, "the diverged server", reportsBad)
			Eventually(t, "autopilot to report the cluster unhealthy", func() error { // the leader may have changed
				if status, body := c.request(c.Node(good), "GET", "/v1/operator/autopilot/health", ""); status != http.StatusTooManyRequests {
					return fmt.Errorf("%d %s", status, body)
				}
				return nil
			})
			var saved []byte
			Eventually(t, "the saved state", func() (err error) {
				saved, err = os.ReadFile(filepath.Join(c.Config(bad).Stores[0].Path, "raft", "default", "diverged.snap"))
				return err
			})
			if _, keys := keysOf(t, saved); len(keys) == 0 {
				t.Error("the saved state has no keys")
			}
			if now := c.partition(bad).LastIndex; now != last {
				t.Errorf("the quarantined log grew from index %d to %d", last, now)
			}

			for _, name := range []string{bad, good} {
				c.Stop(name)
				c.Start(name)
			}
			c.awaitHash(good, 0, "the diverged server after a restart", reportsBad)
			checkQuarantined(t, c, bad, dnsAddress[bad])

			c.Stop(bad)
			c.blank(bad)
			c.Start(bad)
			c.awaitEqualHashes()
			Eventually(t, "the repaired server to serve", func() error {
				if _, body := c.request(c.Node(bad), "GET", "/v1/kv/k?stale&raw", ""); body != "good" {
					return errors.New(body)
				}
				return nil
			})
		})
	}
}

// checkQuarantined checks that a server serves its status and no data.
func checkQuarantined(t *testing.T, c *Cluster, name, dnsAddress string) {
	t.Helper()
	for _, request := range []string{
		"GET /v1/kv/k", "GET /v1/kv/k?stale", "GET /v1/kv/?recurse&stale", "GET /v1/kv/k?stale&index=999", "PUT /v1/kv/k", "GET /v1/snapshot?stale",
		"GET /v1/catalog/nodes?stale", "GET /v1/health/service/consul?stale", "GET /v1/session/list?stale", "GET /v1/query?stale", "GET /_status/ready",
	} {
		method, path, _ := strings.Cut(request, " ")
		if status, body := c.request(c.Node(name), method, path, ""); status != http.StatusServiceUnavailable || !strings.Contains(body, "quarantined") {
			t.Errorf("%s: %d %s", request, status, body)
		}
	}
	for path, want := range map[string]string{"/_status/stores": `these tables differ: keys"`, "/v1/agent/metrics": "Gauges", "/ui/data": `"word":"quarantined"`, "/_status/cluster": `"kind":"quarantined"`} {
		if status, body := c.request(c.Node(name), "GET", path, ""); status != http.StatusOK || !strings.Contains(body, want) {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
	m, _, err := (&dns.Client{Timeout: waitTimeout}).Exchange(new(dns.Msg).SetQuestion("consul.service.consul.", dns.TypeSRV), dnsAddress)
	if err != nil || m.Rcode != dns.RcodeServerFailure {
		t.Errorf("DNS: %v, %v", m, err)
	}
	select {
	case <-c.Node(name).Done():
		t.Errorf("the engine exited: %v", c.Node(name).Wait())
	default:
	}
}

// Only the diverged partition stops. Removing the record releases a server whose log is intact.
func TestDivergedPartition(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, _, _ := secure(t, Options{Servers: 3, Stores: 2})
		c.corruptMemory("b", "p2")
		c.hashEvery("10ms")
		c.awaitHash("b", 1, "its quarantine", isQuarantined)
		c.Put("b", "other", "v")
		c.awaitEqualHashes()

		c.Stop("b")
		record := filepath.Join(c.Config("b").Stores[1].Path, "raft", "p2", "diverged.json")
		if err := os.Truncate(record, 10); err != nil {
			t.Fatal(err)
		}
		c.Start("b")
		c.awaitHash("b", 1, "its quarantine although the record is damaged", isQuarantined)

		c.Stop("b")
		if err := os.Remove(record); err != nil {
			t.Fatal(err)
		}
		c.Start("b")
		for _, name := range c.Names() {
			c.awaitHash(name, 1, "equal replicas", func(h *api.StateHash) bool { return len(h.Matching) == 2 })
		}

		// The default partition holds the ACLs of all partitions.
		c.corruptMemory("c", "default")
		c.hashEvery("10ms")
		c.awaitHash("c", 0, "its quarantine", isQuarantined)
		if _, _, err := c.Node("c").Read(t.Context(), "p2", kv.Query{Kind: kv.QueryGet, Key: "k"}, node.Stale); !errors.Is(err, node.ErrNotReady) {
			t.Errorf("reading p2 while the default partition is quarantined: %v", err)
		}
	})
}

func TestDivergedWithoutMajority(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 2})
		c.corruptMemory("b", "default")
		c.hashEvery("10ms")
		for name, want := range map[string]string{"a": "good", "b": "food"} {
			c.awaitHash(name, 0, "the difference", func(h *api.StateHash) bool { return len(h.Differing) == 1 })
			if got := c.Get(name, "k", node.Stale); got != want {
				t.Errorf("%s serves %q, want %q", name, got, want)
			}
			if problems := fmt.Sprint(c.Node(name).Stores().Problems); !strings.Contains(problems, "no majority agrees") {
				t.Errorf("problems of %s: %s", name, problems)
			}
		}
		if status, body := c.request(c.Node("a"), "GET", "/v1/operator/autopilot/health", ""); status != http.StatusTooManyRequests {
			t.Errorf("autopilot health: %d %s", status, body)
		}
		archive := mustSave(t, c, "a")
		c.setSetting(settings.History, "false") // as the remedy says
		c.restore("a", archive)
		c.setSetting(settings.History, "true")
		c.awaitKVHistory()
		c.awaitEqualHashes()
	})
}

// Equal replicas have equal hashes through a level raise, snapshots, restarts and a restore.
// A false alarm would be permanent.
func TestNoFalseDivergence(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Unused: true, Absent: "c", Configure: frequentSnapshots})
		write := func(value string) {
			for i := range 20 {
				c.Put("a", fmt.Sprint("state/", i), value)
			}
		}
		write("first")
		c.apply("a", kv.Command{Op: kv.OpDeleteTree, Key: "state/1"})
		c.Start("c")
		c.awaitEqualHashes() // with the default settings

		c.hashEvery("1ms")
		archive := mustSave(t, c, "a")
		c.Stop("b")
		write("second")
		c.Start("b")
		c.awaitEqualHashes()
		c.restore("a", archive)
		c.awaitEqualHashes()

		// The cluster is idle, and the restarted server has no marker to replay.
		follower := c.Follower("default")
		Eventually(t, "a snapshot that includes the last marker", func() error {
			dir := filepath.Join(c.Config(follower).Stores[0].Path, "raft", "default", "snapshots")
			if found, err := filepath.Glob(fmt.Sprintf("%s/*-%d-*[0-9]", dir, c.partition(follower).StateHash.Index)); len(found) == 0 {
				return errors.Join(errors.New("none"), err)
			}
			return nil
		})
		c.Stop(follower)
		c.Start(follower)
		c.awaitEqualHashes()
	})
}
