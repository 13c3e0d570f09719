// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

func (c *Cluster) reportsPartialPartition(name string) bool {
	return slices.ContainsFunc(c.Node(name).Stores().Problems, func(p api.Problem) bool { return p.Kind == string(health.PartialPartition) })
}

// Packets between the leader and one follower are dropped silently, and later arrive again.
func TestPartialPartition(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWAN(t, 3)
		w.lead("a")
		w.Put("b", "k", "v")
		work := func(d time.Duration) (longest time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); {
				start := time.Now()
				w.Put("b", "k", "v")
				longest = max(longest, time.Since(start))
				for _, consistency := range []node.Consistency{node.Default, node.Consistent} {
					want := fmt.Sprint(start, consistency)
					if w.Put("c", "k", want); w.Get("b", "k", consistency) != want {
						t.Fatalf("a read at b with consistency %v missed an acknowledged write", consistency)
					}
				}
			}
			return longest
		}
		heal := w.drop("a", "b")
		t.Logf("the slowest write after the cut took %v", work(8*time.Second))
		if !w.reportsPartialPartition("a") || !w.reportsPartialPartition("b") || w.reportsPartialPartition("c") {
			t.Error("the status of a and b, and only theirs, must report the partition")
		}
		if err := w.Node("b").Ready(); err != nil {
			t.Error(err)
		}
		heal()
		t.Logf("the slowest write after the repair took %v", work(6*time.Second))
		if w.reportsPartialPartition("a") || w.reportsPartialPartition("b") {
			t.Error("the status still reports the partition")
		}
	})
}

// The follower keeps receiving the log, so tokens, sessions and blocking queries work there, also for a client node.
func TestPartialPartitionWithACLs(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const root, id, secret = "token=root", "6f1b0c52-0000-4000-8000-000000000001", "6f1b0c52-0000-4000-8000-000000000002"
		c := New(t, Options{Configure: func(cfg *node.Config) {
			gossiping(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		leader, follower := c.Leader("default"), c.Follower("default")
		at := c.Node(leader)
		c.awaitResponse(at, "/v1/acl/token/self?"+root, "global-management")
		for _, name := range c.Names() {
			c.Cut("x", name, name != follower)
		}
		client := c.client("x", follower)
		c.awaitResponse(client, "/_status/ready", "ready")
		index := c.Put(follower, "watched", "old").Index
		watched := make(chan string, 1)
		go func() {
			_, body := c.request(client, http.MethodGet, fmt.Sprintf("/v1/kv/watched?raw&index=%d&%s", index, root), "")
			watched <- body
		}()
		time.Sleep(time.Second)

		c.Cut(leader, follower, true)
		for end := time.Now().Add(8 * time.Second); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
			c.expectResponse(client, "PUT /v1/kv/k?"+root, "v", http.StatusOK, "true")
			c.expectResponse(client, "GET /v1/kv/?keys&consistent&"+root, "", http.StatusOK, "watched")
		}
		if !c.reportsPartialPartition(follower) {
			t.Error("the follower reports no partition")
		}
		c.Put(leader, "watched", "new")
		if got := <-watched; got != "new" {
			t.Errorf("the blocking query returned %q", got)
		}
		c.expectResponse(client, "PUT /v1/session/create?"+root, `{"Node": "`+leader+`", "TTL": "15s", "Checks": []}`, http.StatusOK, "ID")

		c.expectResponse(at, "PUT /v1/acl/token?"+root, `{"AccessorID": "`+id+`", "SecretID": "`+secret+`", "Policies": [{"Name": "global-management"}]}`, http.StatusOK, "")
		c.expectResponse(client, "PUT /v1/kv/k?token="+secret, "v", http.StatusOK, "true")
		c.expectResponse(at, "DELETE /v1/acl/token/"+id+"?"+root, "", http.StatusOK, "")
		time.Sleep(time.Second)
		c.expectResponse(client, "PUT /v1/kv/k?token="+secret, "v", http.StatusForbidden, "")
	})
}
