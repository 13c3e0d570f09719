// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// stepMove takes a step, and returns the new move. fields are further fields of the step.
func (c *Cluster) stepMove(from migrateproto.Move, to migrateproto.Phase, fields string) (move migrateproto.Move) {
	c.tb.Helper()
	body := fmt.Sprintf(`{"revision": %d, "to": %q, "source": "Consul dc1" %s}`, from.Revision, to, fields)
	text := c.expectResponse(c.Node(c.Follower("default")), "PUT "+migrateproto.MovePath, body, http.StatusOK, "")
	if err := json.Unmarshal([]byte(text), &move); err != nil {
		c.tb.Fatal(err)
	}
	return move
}

func completing(run uint64) string {
	return fmt.Sprintf(`, "complete": {"run": %d, "index": 9000}`, run)
}

// The cluster accepts writes only in the phases in which Consul is fenced, and only the newest process changes the phase.
func TestMoveOpensAndClosesTheCluster(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.Put("a", "own", "v")
		leader := c.Node(c.Leader("default"))
		refuse := func(request, body, why string) {
			t.Helper()
			c.expectResponse(leader, request, body, http.StatusConflict, why)
		}
		step := func(from migrateproto.Move, to migrateproto.Phase, fields string) string {
			return fmt.Sprintf(`{"revision": %d, "to": %q %s}`, from.Revision, to, fields)
		}
		const move = "PUT " + migrateproto.MovePath
		refuse(move, step(migrateproto.Move{}, migrateproto.Preparing, ""), "has closed")
		run := c.beginMigration("a", 0).Run
		preparing := c.stepMove(migrateproto.Move{}, migrateproto.Preparing, "")
		refuse(move, step(preparing, migrateproto.Switched, completing(run)), `"preparing"`)
		refuse("PUT "+migrateproto.CompletePath, fmt.Sprintf(`{"run": %d, "receipt": {}}`, run), `"preparing"`)

		c.expectResponse(leader, "GET /v1/health/service/web", "", http.StatusServiceUnavailable, migratingText)

		woken := make(chan string, 1)
		go func() {
			_, text := c.request(c.Node("c"), http.MethodGet, fmt.Sprintf("%s?index=%d&wait=1m", migrateproto.MovePath, preparing.Revision), "")
			woken <- text
		}()
		synctest.Wait()
		overtaken := c.stepMove(preparing, migrateproto.Switching, "")
		if text := <-woken; !strings.Contains(text, `"switching"`) {
			t.Errorf("the wait returned %s", text)
		}
		refuse("PUT "+migrateproto.CompletePath, fmt.Sprintf(`{"run": %d}`, run), `"switching"`)
		switching := c.stepMove(c.stepMove(overtaken, migrateproto.Preparing, ""), migrateproto.Switching, "")
		refuse(move, step(overtaken, migrateproto.Switched, completing(run)), "another process")
		for _, request := range []string{"PUT /v1/kv/k", "GET /v1/kv/own", "PUT /v1/catalog/register", "POST /v1/query"} {
			c.expectResponse(leader, request, "", http.StatusServiceUnavailable, migratingText)
		}
		c.expectResponse(leader, "GET /v1/health/service/web", "", http.StatusOK, "[]") // for DNS

		switched := c.stepMove(switching, migrateproto.Switched, completing(run))
		refuse("PUT "+migrateproto.Path, `{"source": "Consul dc1"}`, `"switched"`)
		c.expectResponse(leader, "PUT /v1/kv/k", "v", http.StatusOK, "true")
		var session struct{ ID string }
		if err := json.Unmarshal([]byte(c.expectResponse(leader, "PUT /v1/session/create", `{"TTL": "1h"}`, http.StatusOK, "")), &session); err != nil {
			t.Fatal(err)
		}

		returning := c.stepMove(switched, migrateproto.Returning, "")
		for _, write := range []string{"PUT /v1/kv/k", "DELETE /v1/kv/k", "PUT /v1/session/create", "PUT /v1/catalog/register", "POST /v1/query"} {
			c.expectResponse(leader, write, "{}", http.StatusServiceUnavailable, "switching back")
		}
		c.expectResponse(leader, "PUT /v1/txn", `[{"KV": {"Verb": "set", "Key": "k"}}]`, http.StatusServiceUnavailable, "switching back")
		c.expectResponse(leader, "PUT /v1/txn", `[{"KV": {"Verb": "get", "Key": "k"}}]`, http.StatusOK, "dg==")
		object, _ := kv.ChangeObjects(kv.ACL.Delete("token/x"))
		external, _ := kv.Register(&api.CatalogRegistration{Node: "external", Address: "10.0.0.1"})
		lagging := c.Node(c.Follower("default")) // Apply bypasses its own check
		for _, cmd := range []kv.Command{{Op: kv.OpPut, Key: "k"}, object, external} {
			if _, err := lagging.Apply(t.Context(), "default", cmd); err == nil || !strings.Contains(err.Error(), "switching back") {
				t.Errorf("%v at the leader: %v", cmd.Op, err)
			}
		}
		c.expectResponse(leader, "PUT /v1/agent/service/register", `{"Name": "web"}`, http.StatusOK, "")
		c.awaitResponse(leader, "/v1/catalog/service/web", `"web"`)
		c.expectResponse(leader, "GET /v1/kv/k?raw", "", http.StatusOK, "v")
		c.expectResponse(leader, "PUT /v1/session/renew/"+session.ID, "", http.StatusOK, session.ID)
		if problems := fmt.Sprint(leader.Stores().Problems); !strings.Contains(problems, `"returning"`) {
			t.Errorf("status: %s", problems)
		}

		if back := c.stepMove(returning, migrateproto.Preparing, ""); !back.Returned {
			t.Errorf("the move is %+v", back)
		}
		c.expectResponse(leader, "GET /v1/kv/k", "", http.StatusServiceUnavailable, migratingText)
	})
}

// Copied sessions keep their IDs and locks. One that is lost, or whose check is missing, leaves a lock delay.
func TestMoveCopiesSessions(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.Put("a", "own", "v")
		a, run := c.Node("a"), c.beginMigration("a", 0).Run
		const id = "6f1c7a52-0000-4000-8000-00000000000"
		change := func(fields string) {
			t.Helper()
			c.expectResponse(a, "PUT "+migrateproto.ChangesPath, fmt.Sprintf(`{"run": %d, %s}`, run, fields), http.StatusOK, "")
		}
		sessions := `"sessions": [
			{"ID": "` + id + `1", "Node": "a", "TTL": "1h", "Behavior": "delete", "locks": ["aw=="]},
			{"ID": "` + id + `2", "LockDelay": 60000000000, "Behavior": "delete", "locks": ["bG9zdA=="], "lost": true},
			{"ID": "` + id + `3", "Node": "a", "LockDelay": 60000000000, "NodeChecks": ["missing"], "locks": ["c2ljaw=="]}]`
		change(`"keys": [{"name": "aw==", "value": "dg==", "flags": 7}, {"name": "c2ljaw=="}]`)
		change(sessions)
		change(`"end_sessions": true`) // as a second attempt does; it must not delete "k"
		change(sessions)
		c.expectResponse(a, "PUT "+migrateproto.CompletePath, fmt.Sprintf(`{"run": %d}`, run), http.StatusOK, "")

		c.expectResponse(a, "GET /v1/kv/k", "", http.StatusOK, `"Flags":7,"Value":"dg==","Session":"`+id+`1"`)
		c.expectResponse(a, "PUT /v1/session/renew/"+id+"1", "", http.StatusOK, `"1h"`)
		c.expectResponse(a, "GET /v1/kv/lost", "", http.StatusNotFound, "")
		c.expectResponse(a, "PUT /v1/session/renew/"+id+"3", "", http.StatusNotFound, "")
		for key, want := range map[string]string{"lost": "false", "sick": "false", "free": "true"} {
			c.expectResponse(a, "PUT /v1/kv/"+key+"?acquire="+id+"1", "", http.StatusOK, want)
		}
	})
}
