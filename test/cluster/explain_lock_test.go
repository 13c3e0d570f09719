// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// The explanation of a lock follows its holders through a client node, and shows only what the token may read.
func TestExplainLock(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
			gossiping(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		c.createAppToken(c.Node(c.Leader("default")), `key "jobs/report/.lock" { policy = "read" } key "jobs/open" { policy = "read" }`)
		web := c.clientOn(c.net.base, "web", "a", withACLBlock(node.ACLConfig{}))
		c.awaitResponse(web, "/v1/health/node/web"+asRoot, "passing")
		client, err := c.newAPI(api.Config{Addresses: []string{web.HTTPAddr()}, Header: http.Header{"X-Consul-Token": {"root"}}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		explain := func(key string) api.LockExplanation {
			t.Helper()
			e, err := client.ExplainLock(t.Context(), key, api.Read{})
			if err != nil {
				t.Fatal(err)
			}
			return e
		}
		restricted := func(key string, status int) string {
			t.Helper()
			return c.expectResponse(web, "GET /v1/session/explain?token="+appToken+"&key="+key, "", status, "")
		}
		open, secret := restricted("jobs/open", http.StatusOK), restricted("jobs/secret", http.StatusForbidden)

		session := c.putJSON(web, "PUT /v1/session/create", map[string]string{"Name": "reporter", "TTL": "10s", "LockDelay": "50s"})
		before := time.Now().Truncate(time.Microsecond)
		for _, key := range []string{"jobs/report/.lock", "jobs/open/.lock", "jobs/secret"} {
			c.expectResponse(web, "PUT /v1/kv/"+key+asRoot+"&acquire="+session, "", http.StatusOK, "true")
		}
		e := explain("jobs/report")
		if e.Key != "jobs/report/.lock" || len(e.Holders) != 1 || e.Holders[0].Session.Name != "reporter" || e.Holders[0].Session.Node != "web" || e.Delay != 0 {
			t.Errorf("a held lock: %+v", e)
		}
		if text := restricted("jobs/report", http.StatusOK); !strings.Contains(text, session) || strings.Contains(text, "reporter") {
			t.Errorf("without permission for the session: %s", text)
		}
		since := e.Holders[0].Since
		if since.Before(before) || since.After(time.Now()) {
			t.Errorf("the lock is held since %v, but was requested at %v", since, before)
		}
		sinceMember := `"since":"` + since.Format(time.RFC3339Nano) + `"`
		if text := restricted("jobs/report", http.StatusOK); !strings.Contains(text, sinceMember) {
			t.Errorf("a reader of the key lacks the time: %s", text)
		}
		readable := `[{"key":"jobs/report/.lock","session":"` + session + `",` + sinceMember + `}]`
		if text := restricted("jobs/&recurse", http.StatusOK); strings.TrimSpace(text) != readable {
			t.Errorf("the list of locks is %s", text)
		}
		unchanged := func() {
			t.Helper()
			if restricted("jobs/open", http.StatusOK) != open || restricted("jobs/secret", http.StatusForbidden) != secret {
				t.Error("a hidden lock changes a response")
			}
		}
		unchanged()

		time.Sleep(30 * time.Second) // virtual: the session expires
		e = explain("jobs/report")
		if len(e.Holders) != 0 || e.Delay != 50*time.Second {
			t.Errorf("during the lock delay: %+v", e)
		}
		if e.LastLoss == nil || *e.LastLoss.Lock != (api.LostLock{Session: session, SessionName: "reporter", Reason: api.LockTTLExpired}) {
			t.Errorf("the last loss is %+v", e.LastLoss)
		}
		if text := restricted("jobs/report", http.StatusOK); strings.Contains(text, "last_loss") {
			t.Errorf("without permission for the session: %s", text)
		}
		unchanged()
		time.Sleep(time.Minute)
		e = explain("jobs/report")
		if e.Delay != 0 || e.LockIndex != 1 {
			t.Errorf("after the lock delay: %+v", e)
		}

		acquired := make(chan *api.Lock, 3)
		for range cap(acquired) {
			go func() {
				l, err := client.Lock(t.Context(), "pool/.lock", api.LockOptions{Limit: 2, Name: "worker"})
				if err != nil {
					t.Error(err)
				}
				acquired <- l
			}()
			time.Sleep(time.Second) // virtual: it holds a slot, or waits
		}
		e = explain("pool")
		if e.Limit != 2 || len(e.Holders) != 2 || e.Waiting != 1 || e.Holders[1].Session.Name != "worker" {
			t.Errorf("a semaphore: %+v", e)
		}
		for range cap(acquired) {
			if err := (<-acquired).Unlock(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}
