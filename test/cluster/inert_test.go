// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const (
	unknownID      = "7d0b5bb4-0000-4000-8000-000000000000"
	externalNode   = `{"Node": "db", "Address": "10.0.0.1", "Service": {"Service": "web"}}`
	deleteNothing  = `{"Service": {"Verb": "delete", "Node": "none", "Service": {"ID": "none"}}}`
	externalHolder = `{"Node": "db", "NodeChecks": []}`
)

// appends reports whether send appends to a server's log. The cluster also appends entries of its own, but not during each of
// five attempts.
func (c *Cluster) appends(server string, send func()) bool {
	last := func() uint64 {
		status := c.Node(server).Stores()
		return status.Partitions()[0].LastIndex
	}
	for range 5 {
		before := last()
		if send(); last() == before {
			return false
		}
	}
	return true
}

// TestAnonymousRequestsStayOutOfLog sends every route the bodies that name nothing, or repeat what exists.
func TestAnonymousRequestsStayOutOfLog(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	bodies := []string{
		"", "{}", externalNode, externalHolder,
		`{"Node": "none", "ServiceID": "none"}`, `{"Node": "db", "CheckID": "none"}`,
		`{"Node": "DB", "Address": "10.0.0.1"}`, `{"Node": "db", "SkipNodeUpdate": true}`,
		`{"Session": "` + unknownID + `", "Service": {"Service": "web"}}`,
		`[` + deleteNothing + `, {"KV": {"Verb": "get-tree"}}]`,
		`[{"Node": {"Verb": "cas", "Node": {"Node": "db", "Address": "10.0.0.1", "ModifyIndex": 1}}}]`,
		`[{"Check": {"Verb": "delete-cas", "Check": {"Node": "db", "CheckID": "none"}}}]`,
	}
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{ID: clusterID, Configure: withACLBlock(node.ACLConfig{InitialManagementToken: "root"})})
		follower := c.Node(c.Follower("default"))
		c.createServiceToken(follower, appToken, "web")
		c.expectResponse(follower, "PUT /v1/catalog/register"+asRoot, externalNode, http.StatusOK, "true")
		leader := c.Leader("default")
		if !c.appends(leader, func() { c.request(follower, http.MethodPut, "/v1/kv/k"+asRoot, "v") }) {
			t.Fatal("the test does not notice a write")
		}
		for _, route := range node.Routes() {
			path := route.Path
			if strings.HasSuffix(path, "/") {
				path += unknownID
			}
			for _, method := range route.Methods {
				for _, body := range bodies {
					status := 0
					if c.appends(leader, func() { status, _ = c.request(follower, method, path, body) }) {
						t.Errorf("%s %s %s reaches the log, with status %d", method, path, body, status)
					}
					if method == http.MethodGet {
						break
					}
				}
			}
		}
		c.expectResponse(follower, "GET /v1/catalog/node/db"+asRoot, "", http.StatusOK, `"Node":"db"`)

		for _, r := range [][2]string{{"/v1/catalog/register", externalNode}, {"/v1/catalog/deregister", `{"Node": "none"}`}, {"/v1/session/destroy/" + unknownID, ""}} {
			if c.appends(c.Leader("default"), func() { c.expectResponse(follower, "PUT "+r[0]+asRoot, r[1], http.StatusOK, "true") }) {
				t.Errorf("%s %s reaches the log with a management token", r[0], r[1])
			}
		}
	})
}

// In the state of a follower with a slow disk, each of these writes would change nothing.
func TestLaggingFollowerDoesNotDropWrites(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{ID: clusterID, Configure: withACLBlock(node.ACLConfig{InitialManagementToken: "root"})})
		name := c.Follower("default")
		leader, follower := c.Node(c.Leader("default")), c.Node(name)
		c.createServiceToken(follower, appToken, "web")
		c.Data(name).Slow(100 * time.Millisecond)
		put := func(at interface{ HTTPAddr() string }, path, body string) string {
			t.Helper()
			return c.expectResponse(at, "PUT "+path, body, http.StatusOK, "")
		}
		expectEmpty := func(path string) {
			t.Helper()
			if got := c.expectResponse(leader, "GET "+path+asRoot, "", http.StatusOK, ""); strings.TrimSpace(got) != "[]" {
				t.Errorf("%s still returns %s", path, got)
			}
		}
		for _, token := range []string{asRoot, "?token=" + appToken} {
			put(leader, "/v1/catalog/register"+asRoot, externalNode)
			put(follower, "/v1/catalog/deregister"+token, `{"Node": "db", "ServiceID": "web"}`)
			expectEmpty("/v1/catalog/service/web")
		}

		create := func() string { return strings.Split(put(leader, "/v1/session/create"+asRoot, externalHolder), `"`)[3] }
		c.expectResponse(follower, "PUT /v1/session/destroy/"+create(), "", http.StatusForbidden, "")
		session := create()
		put(follower, "/v1/session/destroy/"+session+asRoot, "")
		expectEmpty("/v1/session/info/" + session)
		c.expectResponse(follower, "POST /v1/query", `{"Session": "`+create()+`", "Service": {"Service": "web"}}`, http.StatusOK, "ID")
	})
}
