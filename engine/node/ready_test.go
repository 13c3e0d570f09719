// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

const (
	ownerSecret = "owner"
	rootSecret  = "11111111-1111-4111-8111-111111111111"
	appSecret   = "22222222-2222-4222-8222-222222222222"
	appAccessor = "33333333-3333-4333-8333-333333333333"

	registerOrders = `PUT /v1/catalog/register {"Node":"db","Address":"127.0.0.99","Service":{"Service":"orders"}}`
	denyByDefault  = `PUT /v1/operator/settings {"settings":{"acl.enabled":"true","acl.default_policy":"deny"}}`
)

// steadyTiming keeps a leader in place on a busy machine.
func steadyTiming(cfg *node.Config) {
	timeout := max(cfg.Timing.HeartbeatTimeout, 600*time.Millisecond)
	cfg.Timing = node.Timing{HeartbeatTimeout: timeout, LeaderLeaseTimeout: timeout}
}

// clientOf returns an HTTP client for a node's network. It keeps no idle connections.
func clientOf(n *node.Node) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: n.Dial, DisableKeepAlives: true}}
}

// checkResponse sends "METHOD PATH [BODY]", and compares the start of "STATUS BODY" with want.
func checkResponse(ctx context.Context, n *node.Node, token, request, want string) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	parts := append(strings.SplitN(request, " ", 3), "")
	r, err := http.NewRequestWithContext(ctx, parts[0], "http://"+n.HTTPAddr()+parts[1], strings.NewReader(parts[2]))
	if err != nil {
		return err
	}
	r.Header.Set("X-Consul-Token", token)
	resp, err := clientOf(n).Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if got := fmt.Sprintf("%d %s", resp.StatusCode, body); !strings.HasPrefix(got, want) {
		return fmt.Errorf("%s: got %.150q, want %q", request, got, want)
	}
	return err
}

// expectResponses sends the requests concurrently, once each.
func expectResponses(t *testing.T, n *node.Node, token, want string, requests ...string) {
	var wg sync.WaitGroup
	for _, request := range requests {
		wg.Go(func() {
			if err := checkResponse(t.Context(), n, token, request, want); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
}

// awaitResponses repeats each request in turn until it gets the response.
func awaitResponses(t *testing.T, n *node.Node, token, want string, requests ...string) {
	t.Helper()
	for _, request := range requests {
		cluster.Eventually(t, "a response", func() error { return checkResponse(t.Context(), n, token, request, want) })
	}
}

func TestRestartedServerServesNoEmptyState(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startSettled(t, cluster.Options{})
		awaitResponses(t, c.Node("a"), "", "200", registerOrders, "PUT /v1/kv/k v", "GET /v1/kv/k?stale")
		c.Stop("a")
		c.Isolate("a", true)
		c.Config("a").RetryWindow = 500 * time.Millisecond
		n := c.Start("a")

		local := []string{"GET /_status/ready", "GET /v1/kv/k?stale", "GET /v1/kv/?keys&stale", "GET /v1/session/list?stale", "GET /v1/query?stale",
			"GET /v1/health/service/orders?stale", "GET /v1/operator/settings", `PUT /v1/txn?stale [{"KV":{"Verb":"get","Key":"k"}}]`}
		expectResponses(t, n, "", "503", local...)
		expectResponses(t, n, "", "200", "GET /_status/stores", "GET /v1/agent/metrics", "GET /v1/operator/raft/configuration?stale", "GET /v1/snapshot?stale")
		expectResponses(t, n, "", `200 {"level":0,`, "GET /v1/operator/level")
		c.Isolate("a", false)
		awaitResponses(t, n, "", "200", local...)
	})
}

func TestRestartedServerResolvesNoEmptyCatalog(t *testing.T) {
	t.Parallel() // in real time: DNS needs a real socket
	c := startSettled(t, cluster.Options{Configure: steadyTiming})
	awaitResponses(t, c.Node("a"), "", "200", registerOrders)
	c.Stop("a")
	c.Isolate("a", true)
	cfg := c.Config("a")
	cfg.RetryWindow, cfg.DNSAddress = 500*time.Millisecond, fmt.Sprintf("127.0.0.1:%d", freeport.GetOne(t))
	c.Start("a")
	m, _, err := (&dns.Client{Timeout: 20 * time.Second}).Exchange(new(dns.Msg).SetQuestion("orders.service.consul.", dns.TypeA), cfg.DNSAddress)
	if err != nil || m.Rcode != dns.RcodeServerFailure {
		t.Errorf("DNS: %v, %v; want SERVFAIL", m, err)
	}
}

func TestRestartedServerKeepsACLs(t *testing.T) {
	for _, snapshot := range []string{"before ACLs", "before ACLs, no cache", "before the deletion", "current"} {
		t.Run(snapshot, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := startSettled(t, cluster.Options{Configure: func(cfg *node.Config) {
					cfg.OwnerToken = func(s string) bool { return s == ownerSecret }
				}})
				n := c.Node("a")
				snapshotAt := func(step string) {
					if strings.HasPrefix(snapshot, step) {
						if err := n.Raft("default").Snapshot().Error(); err != nil {
							t.Fatal(err)
						}
					}
				}
				awaitResponses(t, n, "", "200", `PUT /v1/operator/settings {"settings":{"storage.max_sync_duration":"40s"}}`, "PUT /v1/kv/k v", "GET /v1/kv/k?stale")
				snapshotAt("before ACLs")
				awaitResponses(t, n, ownerSecret, "200", denyByDefault,
					`PUT /v1/acl/bootstrap {"BootstrapSecret":"`+rootSecret+`"}`,
					`PUT /v1/acl/token {"AccessorID":"`+appAccessor+`","SecretID":"`+appSecret+`","Policies":[{"Name":"global-management"}]}`)
				awaitResponses(t, n, appSecret, "200", "GET /v1/kv/k?stale")
				snapshotAt("before the deletion")
				awaitResponses(t, n, rootSecret, "200", "DELETE /v1/acl/token/"+appAccessor)
				awaitResponses(t, n, appSecret, "403", "GET /v1/kv/k?stale")
				snapshotAt("current")
				dir := c.Config("a").Stores[0].Path
				cluster.Eventually(t, "the cached settings", func() error {
					if id, err := store.Read(dir); err != nil || id.Settings[settings.ACL] == "true" {
						return err
					}
					return errors.New("ACLs are disabled")
				})
				c.Kill("a")
				if snapshot == "before ACLs, no cache" { // the power failed before the cache was written
					if err := store.CacheSettings(dir, nil); err != nil {
						t.Fatal(err)
					}
				}
				c.Isolate("a", true)
				c.Config("a").RetryWindow = 500 * time.Millisecond
				n = c.Start("a")

				operator := []string{"GET /v1/snapshot?stale", "GET /v1/agent/self", "GET /v1/operator/raft/configuration?stale", "GET /v1/operator/level"}
				register := `PUT /v1/agent/service/register {"Name":"web"}`
				expectResponses(t, n, "", "403", operator...)
				expectResponses(t, n, "", "503", "GET /v1/kv/k?stale")
				expectResponses(t, n, appSecret, "50", append(operator, "GET /v1/kv/k?stale", "GET /v1/acl/token/self", register)...)
				expectResponses(t, n, ownerSecret, "200", operator...)
				expectResponses(t, n, "", "200", "GET /_status/stores", "GET /v1/status/peers")
				if snapshot == "current" {
					expectResponses(t, n, rootSecret, "200", operator...)
				} else {
					expectResponses(t, n, "", "503", register)
				}
				if id, err := store.Read(dir); err != nil || id.Settings != nil && id.Settings[settings.ACL] != "true" {
					t.Errorf("the snapshot replaced the cached settings: %v, %v", id.Settings, err)
				}
				c.Isolate("a", false)
				awaitResponses(t, n, rootSecret, "200", "GET /v1/kv/k?stale")
				awaitResponses(t, n, appSecret, "403", "GET /v1/kv/k?stale")
			})
		})
	}
}

// A leader applies most entries as soon as its followers have them. An ACL change must also wait for the leader's own
// disk, because a power failure must not erase an applied ACL change.
func TestACLChangeWaitsForLeadersDisk(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startSettled(t, cluster.Options{})
		name := c.Leader("default")
		n := c.Node(name)
		awaitResponses(t, n, "", "200", "GET /v1/session/list")
		c.Data(name).Freeze()
		n.Raft("default").Apply(kv.AppendBatch(nil, kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.ACL: new("true")}}), 0)
		c.Put(c.LeaderOther("default", name), "k", "v")
		if n.Settings().Settings[settings.ACL] == "true" {
			t.Error("the leader applied an ACL change that its disk does not have")
		}
	})
}

func awaitWatches(t *testing.T, n *node.Node, want int) {
	t.Helper()
	cluster.Eventually(t, "blocking queries", func() error {
		if got := n.Waiting(); got < want {
			return fmt.Errorf("%d of %d", got, want)
		}
		return nil
	})
}

func TestBlockingQueriesFailWithoutLeader(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startSettled(t, cluster.Options{})
		index := c.Put("a", "k", "old").Index
		var failing, stale sync.WaitGroup
		for _, name := range c.Names() { // the leader and its followers
			n := c.Node(name)
			awaitResponses(t, n, "", "200", "GET /_status/ready")
			paths := []string{"kv/k?", "kv/k?consistent&", "kv/?recurse&", "session/list?", "health/service/orders?", "catalog/nodes?", "query?"}
			for _, path := range paths {
				failing.Go(func() { expectResponses(t, n, "", "500 "+node.ErrNoLeader.Error(), "GET /v1/"+path+"index=1000000") })
			}
			stale.Go(func() { expectResponses(t, n, "", "200 new", fmt.Sprint("GET /v1/kv/k?stale&raw&index=", index)) })
			awaitWatches(t, n, len(paths)+1)
		}
		c.Isolate("a", true)
		c.Isolate("b", true)
		failing.Wait()
		for _, name := range c.Names() {
			expectResponses(t, c.Node(name), "", "503", "GET /_status/ready")
		}
		c.Isolate("a", false)
		c.Isolate("b", false)
		index = c.Put(c.Leader("default"), "k", "new").Index
		stale.Wait()

		// An ordinary election does not disturb them.
		leader := c.Leader("default")
		follower := map[bool]string{true: "b", false: "a"}[leader == "a"]
		n := c.Node(follower)
		awaitResponses(t, n, "", "200", "GET /_status/ready")
		var watch sync.WaitGroup
		watch.Go(func() { expectResponses(t, n, "", "200 last", fmt.Sprint("GET /v1/kv/k?consistent&raw&index=", index)) })
		awaitWatches(t, n, 1)
		c.Kill(leader)
		c.Put(follower, "k", "last")
		watch.Wait()
	})
}

type observedDisks struct {
	node.Disks
	opening func()
}

func (d observedDisks) OpenLog(dir string, o logstore.Options) (logstore.Store, string, error) {
	d.opening()
	return d.Disks.OpenLog(dir, o)
}

func TestPortsOpenAfterTheLogs(t *testing.T) {
	t.Parallel() // in real time: the ports are those of the operating system
	c := startSettled(t, cluster.Options{Servers: 1})
	c.Stop("a")
	cfg := c.Config("a")
	cfg.HTTPAddress = fmt.Sprintf("127.0.0.1:%d", freeport.GetOne(t))
	opened := 0
	cfg.Disks = observedDisks{cfg.Disks, func() {
		opened++
		for _, address := range []string{cfg.HTTPAddress, fmt.Sprintf("127.0.0.1:%d", cfg.ServerPort)} {
			if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("connecting to %s while the log is opened: %v", address, err)
			}
		}
	}}
	taken, err := net.Listen("tcp", cfg.HTTPAddress)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.TryStart("a"); !errors.Is(err, syscall.EADDRINUSE) || opened > 0 {
		t.Errorf("with the port in use: %v, after opening %d logs", err, opened)
	}
	_ = taken.Close()
	c.Start("a")
	if opened == 0 {
		t.Error("the node started without opening a log")
	}
}

func TestAPIOpensAfterCatchingUp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startSettled(t, cluster.Options{})
		c.Put("a", "k", "v")
		c.Stop("a")
		index := c.Put("b", "k", "while a was down").Index
		c.Config("a").Timing = node.Timing{HeartbeatTimeout: 3 * time.Second} // the server then waits longer for a leader
		if got := c.Start("a").Stores().Stores[0].Partitions[0].Index; got < index {
			t.Errorf("the API opened at index %d of %d", got, index)
		}
	})
}

func TestCanceledStartUnlocksTheStores(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startSettled(t, cluster.Options{})
		c.Stop("a")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := node.Start(ctx, *c.Config("a")); !errors.Is(err, context.Canceled) {
			t.Fatalf("start with a canceled context: %v", err)
		}
		if _, err := c.TryStart("a"); err != nil {
			t.Errorf("the next start: %v", err)
		}
	})
}
