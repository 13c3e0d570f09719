// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

var updateGolden = flag.Bool("update", false, "rewrite golden files")

// TestRouteResponses records the status and the error of every route on a server and on a client node.
func TestRouteResponses(t *testing.T) {
	t.Parallel()
	configure := func(cfg *node.Config) {
		withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		cfg.Stop = func() {}
	}
	start := func(t *testing.T) *Cluster {
		c := New(t, Options{Servers: 1, ID: clusterID, Configure: func(cfg *node.Config) {
			gossiping(cfg)
			configure(cfg)
		}})
		c.awaitLevel("a", kv.LatestLevel())
		c.awaitResponse(c.Node("a"), "/v1/catalog/node/a"+asRoot, `"Node":"a"`)
		return c
	}
	for name, open := range map[string]func(*testing.T) (address string, send sendFunc){
		"server": func(t *testing.T) (string, sendFunc) {
			c := start(t)
			return c.Node("a").HTTPAddr(), c.http().Do
		},
		"client": func(t *testing.T) (string, sendFunc) {
			c := start(t)
			web := c.clientOn(c.net.base, "web", "a", configure, withACLBlock(node.ACLConfig{}))
			c.awaitResponse(web, "/v1/catalog/node/web"+asRoot, `"Node":"web"`)
			c.awaitResponse(web, "/v1/agent/members"+asRoot, `"Name":"a"`) // it has joined the gossip
			return web.HTTPAddr(), c.http().Do
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				address, send := open(t)
				var got strings.Builder
				for _, request := range routeRequests() {
					fmt.Fprintf(&got, "%s: %s\n", request, send.describe(t, address, request))
				}
				compareGolden(t, "testdata/responses_"+name+".golden", got.String())
			})
		})
	}
}

// routeRequests returns a request for each route and method, and those that reach a method of the backend only with a parameter.
func routeRequests() []string {
	all := []string{
		"GET /v1/kv/?recurse", "GET /v1/kv/?keys&limit=1", "GET /v1/kv/k?stale", "GET /v1/kv/k?index=1000000&wait=1s",
		"POST /v1/snapshot?dry-run", "DELETE /v1/operator/raft/peer?id=none", "POST /v1/operator/raft/transfer-leader?id=none",
	}
	for _, route := range node.Routes() {
		path := route.Path
		if strings.HasSuffix(path, "/") && path != "/v1/agent/join/" { // a join would look the name up
			path += unknownID
		}
		for _, method := range route.Methods {
			all = append(all, method+" "+path)
		}
	}
	// These come last, because they would change the responses of the other routes.
	last := []string{"PUT /v1/operator/migration", "PUT /v1/agent/leave"}
	all = slices.DeleteFunc(all, func(request string) bool { return slices.Contains(last, request) })
	return append(all, last...)
}

// resetIndex depends on the order of the first writes of a cluster.
var resetIndex = regexp.MustCompile(`reset index: \d+`)

type sendFunc func(*http.Request) (*http.Response, error)

// describe sends a request with an empty object as its body. It returns the status, and the text of an error.
func (send sendFunc) describe(t *testing.T, address, request string) string {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // ends streams
	defer cancel()
	method, path, _ := strings.Cut(request, " ")
	body := "{}"
	if method == http.MethodGet {
		body = ""
	}
	r, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("X-Consul-Token", "root")
	resp, err := send(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode < http.StatusBadRequest {
		return fmt.Sprint(resp.StatusCode)
	}
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	text = resetIndex.ReplaceAll(text, []byte("reset index: N"))
	return fmt.Sprintf("%d %q", resp.StatusCode, text)
}

func compareGolden(t *testing.T, path, got string) {
	t.Helper()
	if *updateGolden {
		if err := os.WriteFile(path, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s differs (-update rewrites it):\n%s", path, diff)
	}
}
