// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"fmt"
	"net/http"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// pileUpWrites sends a write to every server once per second, without waiting for earlier ones, until stop is called.
func (c *Cluster) pileUpWrites() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	value := make([]byte, 4<<10)
	for _, name := range c.Names() {
		n := c.Node(name)
		writers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Second) {
				writers.Go(func() { _, _ = n.Apply(ctx, "default", kv.Command{Op: kv.OpPut, Key: "pile", Value: value}) }) // most fail
			}
		})
	}
	return sync.OnceFunc(func() {
		cancel()
		writers.Wait()
	})
}

// goroutinesWith counts the goroutines that have a profiler label, which they inherit from the one that started them.
func goroutinesWith(t *testing.T, label string) (count int, stacks string) {
	var profile strings.Builder
	if err := pprof.Lookup("goroutine").WriteTo(&profile, 1); err != nil {
		t.Fatal(err)
	}
	for group := range strings.SplitSeq(profile.String(), "\n\n") {
		var n int
		if _, err := fmt.Sscanf(group, "%d @", &n); err == nil && strings.Contains(group, label) {
			count += n
			stacks += group + "\n\n"
		}
	}
	return count, stacks
}

// All data disks stall in a cluster without side disks or settings.
// All nodes keep answering DNS and stale reads with TLS and default deny, writes leave nothing behind, and the servers resume
// although their disks recover one after another.
//
// It fails if health.Stall.Exits ignores that the others need the server, or that they have only just recovered, and without
// the limit of Replica.WaitFor.
func TestAllServersBlocked(t *testing.T) {
	tier.Need(t, tier.Long) // sim.TestKept has a shorter stall of all servers
	t.Parallel()
	pprof.Do(t.Context(), pprof.Labels("test", t.Name()), func(context.Context) { virtual.Test(t, blockAllServers) })
}

func blockAllServers(t *testing.T) {
	issue := ownCA(t)
	names := map[string]string{"a": "127.0.0.1:8601", "b": "127.0.0.1:8602", "c": "127.0.0.1:8603", "web": "127.0.0.1:8604"}
	serveDNS := func(cfg *node.Config) { cfg.DNSAddress, cfg.ListenDNS = names[cfg.Node], cfg.ListenHTTP }
	c := New(t, Options{ID: clusterID, Configure: func(cfg *node.Config) {
		secured(issue)(cfg)
		withACLBlock(node.ACLConfig{InitialManagementToken: "root", DNSToken: appToken})(cfg)
		serveDNS(cfg)
		cfg.Timing = node.Timing{}
		cfg.Gossip.Probe = 5 * time.Second
	}})
	leader := c.Node(c.Leader("default"))
	c.createAppToken(leader, `service "shop" { policy = "read" } node "x" { policy = "read" } key "k" { policy = "read" }`)
	c.registerInstance(leader, "x", "passing")
	c.expectResponse(leader, "PUT /v1/kv/k?token=root", "before", http.StatusOK, "true")
	web := c.clientOn(&view{net: c.net, node: "web"}, "web", "a", withACLBlock(node.ACLConfig{DNSToken: appToken}), serveDNS, func(cfg *node.Config) {
		cfg.Security, cfg.HTTPSAddress = issue(clientNodeRole, "web"), "127.0.0.1:0"
	})
	c.awaitResponse(web, "/_status/ready", "") // it first sees the service, the key and the token during the stall
	nodes := map[string]endpoint{"web": web}
	for _, name := range c.Names() {
		c.awaitResponse(c.Node(name), "/v1/kv/k?stale&raw&token=root", "before")
		nodes[name] = c.Node(name)
	}
	serveFor := func(long time.Duration) {
		t.Helper()
		for end := time.Now().Add(long); time.Now().Before(end); {
			time.Sleep(10 * time.Second)
			for _, name := range c.Names() {
				if err := c.exited(name); err != nil {
					t.Fatalf("node %s has exited: %v", name, err)
				}
			}
			for name, at := range nodes {
				began := time.Now()
				if got := c.lookUpOverTCP(names[name], "shop.service.consul.", dns.TypeA); got != "NOERROR 192.0.2.120" {
					t.Fatalf("node %s resolves the service to %s", name, got)
				}
				c.expectResponse(at, "GET /v1/kv/k?stale&raw&token="+appToken, "", http.StatusOK, "before")
				c.expectResponse(at, "GET /v1/health/service/shop?stale&token="+appToken, "", http.StatusOK, "192.0.2.120")
				c.expectResponse(at, "GET /v1/kv/k?stale", "", http.StatusForbidden, "")
				if took := time.Since(began); took > 2*time.Second {
					t.Fatalf("the reads at node %s took %v", name, took)
				}
			}
		}
	}

	for _, name := range c.Names() {
		c.Data(name).Freeze()
	}
	stop := c.pileUpWrites()
	defer stop()
	serveFor(90 * time.Second)
	early, _ := goroutinesWith(t, t.Name())
	serveFor(2 * *stallTime)
	if late, stacks := goroutinesWith(t, t.Name()); early == 0 || late > early+15 {
		t.Errorf("the number of goroutines has grown from %d to %d:\n%s", early, late, stacks)
	}
	for _, name := range c.Names() {
		found := c.diskFindings(name)
		if len(found) == 0 || found[0].Kind != health.DiskHung || c.failoverOf(name).Outlasting {
			t.Errorf("node %s reports %+v", name, found)
		}
		c.expectResponse(c.Node(name), "GET /_status/cluster?token=root", "", http.StatusOK, `"kind":"disk_hung"`)
		c.expectResponse(c.Node(name), "GET "+timelinePath+"&token=root", "", http.StatusOK, "hangs")
	}
	stop()

	for _, name := range c.Names() {
		c.Data(name).Thaw()
		serveFor(10 * time.Second)
	}
	for _, name := range c.Names() {
		c.Put(name, "after", name)
	}
}

// All data disks stall, and so does one side disk. The other two servers commit, so the blocked one exits instead of serving ever
// older data. It fails if health.Dispensable counts only servers with working data disks.
func TestBlockedServerAmongBridgedOnes(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true, Configure: func(cfg *node.Config) { cfg.Timing = node.Timing{} }})
		leader, blocked := c.Leader("default"), c.Follower("default")
		c.writeFor(leader, 20*time.Second) // the side disks are armed by then
		for _, name := range c.Names() {
			c.Data(name).Freeze()
		}
		c.Side(blocked).Freeze()
		c.writeFor(leader, time.Minute)
		for _, name := range c.Names() {
			if err := c.exited(name); (err != nil) != (name == blocked) {
				t.Errorf("node %s is blocked, and node %s has exited with %v", blocked, name, err)
			}
		}
		c.Thaw()
	})
}
