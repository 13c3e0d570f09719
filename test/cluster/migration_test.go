// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

const migratingText = "accepts no clients until the migration"

// beginMigration starts or resumes a migration, and returns its run.
func (c *Cluster) beginMigration(at string, run uint64) migrateproto.Pending {
	c.tb.Helper()
	var p migrateproto.Pending
	text := c.expectResponse(c.Node(at), "PUT "+migrateproto.Path, fmt.Sprintf(`{"source": "Consul dc1", "run": %d}`, run), http.StatusOK, "")
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		c.tb.Fatal(err)
	}
	return p
}

// putK is the body of a request that writes the key "k".
func putK(run uint64) string {
	return fmt.Sprintf(`{"run": %d, "keys": [{"name": "aw==", "value": "dg==", "modify_index": 5000}]}`, run)
}

func TestMigrationClosesTheCluster(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		c.Put("a", "own", "v")
		cl := c.client("x", "a")
		c.awaitResponse(cl, "/v1/catalog/nodes", `"x"`)
		first := c.beginMigration(c.Follower("default"), 0)
		closed := func() {
			t.Helper()
			for _, at := range []interface{ HTTPAddr() string }{c.Node("a"), c.Node("b"), c.Node("c"), cl} {
				Eventually(t, "the node knows of the migration", func() error {
					if _, text := c.request(at, http.MethodGet, "/v1/kv/missing?stale", ""); !strings.Contains(text, migratingText) {
						return errors.New(text)
					}
					return nil
				})
				for _, request := range []string{
					"GET /v1/kv/missing", "GET /v1/kv/missing?stale", "GET /v1/kv/?keys", "PUT /v1/kv/k", "PUT /v1/txn", "GET /v1/health/service/web?stale",
					"GET /v1/query/missing/execute", "PUT /v1/session/create", "PUT /v1/catalog/register", "GET /v1/acl/policy/name/missing", "GET /v1/snapshot",
				} {
					c.expectResponse(at, request, "{}", http.StatusServiceUnavailable, migratingText)
				}
			}
			if problems := fmt.Sprint(c.Node("c").Stores().Problems); !strings.Contains(problems, "a migration from Consul dc1") {
				t.Errorf("status: %s", problems)
			}
		}
		closed()
		c.expectResponse(cl, "PUT "+migrateproto.ChangesPath, putK(first.Run), http.StatusOK, "")
		c.expectResponse(cl, "PUT /v1/agent/service/register", `{"Name": "web"}`, http.StatusOK, "")

		for _, name := range c.Names() { // one of them leads
			c.Kill(name)
			c.Start(name)
			if status, text := c.request(c.Node(name), http.MethodGet, "/v1/kv/missing", ""); status < 500 {
				t.Errorf("%s after its restart: %d %s", name, status, text)
			}
			c.Leader("default")
		}
		closed()

		// A second process cannot start another migration, and one that resumes it fences the first.
		c.expectResponse(c.Node("a"), "PUT "+migrateproto.Path, `{"source": "Consul dc2"}`, http.StatusConflict, "another process")
		second := c.beginMigration("a", first.Run)
		if second.KeyIndex != first.KeyIndex || second.ObjectIndex != first.ObjectIndex {
			t.Errorf("resumed as %+v, started as %+v", second, first)
		}
		c.expectResponse(c.Node("b"), "PUT "+migrateproto.ChangesPath, putK(first.Run), http.StatusConflict, "another process")
		c.expectResponse(c.Node("b"), "PUT "+migrateproto.CompletePath, fmt.Sprintf(`{"run": %d}`, first.Run), http.StatusConflict, "another process")
		c.expectResponse(c.Node("b"), "PUT "+migrateproto.CompletePath, fmt.Sprintf(`{"run": %d, "index": 9000}`, second.Run), http.StatusOK, "")
		for _, at := range []interface{ HTTPAddr() string }{c.Node("a"), c.Node("b"), c.Node("c"), cl} {
			c.expectResponse(at, "GET /v1/kv/k?raw", "", http.StatusOK, "v")
			c.expectResponse(at, "GET /v1/kv/missing", "", http.StatusNotFound, "")
			c.expectResponse(at, "GET /v1/catalog/service/web", "", http.StatusOK, `"x"`)
		}
		c.expectResponse(c.Node("b"), "PUT "+migrateproto.ChangesPath, putK(second.Run), http.StatusConflict, "another process")
		if res := c.Put("a", "next", "v"); res.Index <= 9000 {
			t.Errorf("the next write has index %d", res.Index)
		}
	})
}

// The leader refuses reads and writes during a migration, even if the server that receives them does not. The test fails
// without Migration.admit and Migration.admitRead.
func TestMigrationIsEnforcedByTheLeader(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.Put("a", "k", "v")
		c.beginMigration("a", 0)
		follower := c.Node(c.Follower("default")) // Apply and Read bypass its own check, like a server that lags
		if _, err := follower.Apply(t.Context(), "default", kv.Command{Op: kv.OpPut, Key: "k"}); err == nil || !strings.Contains(err.Error(), migratingText) {
			t.Errorf("a write: %v", err)
		}
		if _, _, err := follower.Read(t.Context(), "default", kv.Query{Kind: kv.QueryGet, Key: "missing"}, node.Default); err == nil || !strings.Contains(err.Error(), migratingText) {
			t.Errorf("a read: %v", err)
		}
	})
}

// A backup that was taken during a migration is incomplete, so restoring it closes the cluster. The restored keys must not
// count as copied by the migration, which could otherwise delete them.
func TestRestoredMigrationStaysClosed(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1})
		c.Put("a", "own", "v")
		p := c.beginMigration("a", 0)
		archive, _, err := c.Node("a").Archive(t.Context(), "", node.Default)
		if err != nil {
			t.Fatal(err)
		}
		var saved bytes.Buffer
		if _, err := archive.WriteTo(&saved); errors.Join(err, archive.Close()) != nil {
			t.Fatal(err)
		}
		c.expectResponse(c.Node("a"), "PUT "+migrateproto.CompletePath, fmt.Sprintf(`{"run": %d}`, p.Run), http.StatusOK, "")
		restored := c.Put("a", "k", "v").Index
		c.expectResponse(c.Node("a"), "PUT /v1/snapshot", saved.String(), http.StatusOK, "")
		c.expectResponse(c.Node("a"), "GET /v1/kv/own", "", http.StatusServiceUnavailable, migratingText)
		state, err := c.Node("a").Migration().State(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if p = c.beginMigration("a", state.Pending.Run); p.KeyIndex <= restored+1 {
			t.Errorf("keys above index %d count as copied, and the restore followed index %d", p.KeyIndex, restored)
		}
	})
}

func TestMigrationClosesDNS(t *testing.T) {
	t.Parallel() // in real time: DNS needs a real socket
	address := fmt.Sprintf("127.0.0.1:%d", freeport.GetOne(t))
	c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) { cfg.DNSAddress = address }})
	c.Put("a", "k", "v")
	expect := func(rcode int) {
		t.Helper()
		m, _, err := (&dns.Client{Timeout: time.Minute}).Exchange(new(dns.Msg).SetQuestion("missing.service.consul.", dns.TypeA), address)
		if err != nil || m.Rcode != rcode {
			t.Fatal(m, err)
		}
	}
	p := c.beginMigration("a", 0)
	expect(dns.RcodeServerFailure)
	c.expectResponse(c.Node("a"), "PUT "+migrateproto.CompletePath, fmt.Sprintf(`{"run": %d}`, p.Run), http.StatusOK, "")
	expect(dns.RcodeNameError)
}
