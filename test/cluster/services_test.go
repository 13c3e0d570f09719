// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

type endpoint = interface{ HTTPAddr() string }

// A registration that a follower or a client node has acknowledged is already in the catalog, even immediately after the
// node's start.
func TestRegisterThenUse(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		leader, follower := c.Node(c.Leader("default")), c.Node(c.Follower("default"))
		for _, at := range []endpoint{c.client("web", "a"), follower} {
			for range 3 {
				c.expectResponse(at, "PUT /v1/agent/service/register", `{"Name": "shop", "Locality": {"Zone": "z"}, "Check": {"TTL": "1h"}}`, 200, "")
				c.expectResponse(leader, "GET /v1/catalog/service/shop?consistent", "", 200, `"Zone":"z"`)
				c.expectResponse(at, "PUT /v1/agent/check/pass/service:shop", "", 200, "")
				c.expectResponse(at, "PUT /v1/session/create", `{"ServiceChecks": [{"ID": "service:shop"}]}`, 200, "ID")
				c.expectResponse(at, "PUT /v1/agent/service/deregister/shop", "", 200, "")
				if text := c.expectResponse(leader, "GET /v1/catalog/services?consistent", "", 200, ""); strings.Contains(text, "shop") {
					t.Errorf("after the deregistration: %s", text)
				}
			}
		}
	})
}

// Two nodes must not use the same name. The test fails without claimName.
func TestDuplicateNodeName(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: gossiping})
		a, first := c.Node("a"), c.client("web", "a")
		c.expectResponse(first, "PUT /v1/agent/service/register", `{"Name": "shop", "Check": {"TTL": "1h", "Status": "passing"}}`, 200, "")
		c.expectResponse(first, "PUT /v1/session/create", `{"Name": "held", "ServiceChecks": [{"ID": "service:shop"}]}`, 200, "")

		clone, named := c.client("web", "a"), c.clientOn(c.net.base, "a", "a")
		for _, at := range []endpoint{clone, named} {
			c.awaitResponse(at, "/_status/stores", "duplicate_name")
			c.expectResponse(at, "PUT /v1/agent/service/register", `{"Name": "other"}`, http.StatusConflict, "in use by the live node")
			c.expectResponse(at, "GET /_status/ready", "", http.StatusServiceUnavailable, "its name")
		}
		if err := clone.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.expectResponse(a, "GET /v1/health/service/shop?passing", "", 200, `"web"`)
		c.expectResponse(a, "GET /v1/session/list", "", 200, "held")

		c.stopClient(first)
		c.awaitResponse(clone, "/_status/ready", "ready")
		c.expectResponse(clone, "PUT /v1/agent/service/register", `{"Name": "other"}`, 200, "")
		c.awaitResponse(a, "/v1/health/service/other?passing", `"web"`)
	})
}

func TestConfiguredServices(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		defined := func(name string) node.Definitions {
			return node.Definitions{Services: []json.RawMessage{fmt.Appendf(nil, `{"name": %q}`, name)}, NodeMeta: map[string]string{"rack": name}}
		}
		configure := func(cfg *node.Config) { cfg.Definitions = defined("old") }
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) { gossiping(cfg); configure(cfg) }})
		a, cl := c.Node("a"), c.clientOn(c.net.base, "web", "a", configure)
		const path = "/v1/catalog/service/%[1]s?node-meta=rack:%[1]s"
		c.awaitResponse(a, fmt.Sprintf(path, "old"), `"Node":"a"`)
		c.awaitResponse(a, fmt.Sprintf(path, "old"), `"Node":"web"`)
		for _, err := range []error{a.SetDefinitions(t.Context(), defined("new")), cl.SetDefinitions(t.Context(), defined("new"))} {
			if err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(3 * time.Second) // virtual: the leader reconciles its nodes, and must keep their metadata
		for _, name := range []string{"a", "web"} {
			c.expectResponse(a, "GET "+fmt.Sprintf(path, "new"), "", 200, `"Node":"`+name+`"`)
		}
		if text := c.expectResponse(a, "GET /v1/catalog/services", "", 200, ""); strings.Contains(text, "old") {
			t.Errorf("after the reload: %s", text)
		}
	})
}

func TestRegisterWhileTheDiskHangs(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Side: true})
		a := c.Node(c.Leader("default"))
		c.expectResponse(a, "PUT /v1/agent/service/register", `{"Name": "before"}`, 200, "")
		c.awaitResponse(a, "/_status/stores", `"armed":true`)
		c.Data("a").Freeze()
		defer c.Thaw()
		c.expectResponse(a, "PUT /v1/agent/service/register", `{"Name": "web"}`, 200, "")
		c.expectResponse(a, "PUT /v1/agent/maintenance?enable=true", "", 200, "")
		c.expectResponse(a, "GET /v1/health/service/web", "", 200, "_node_maintenance")
		names, _ := filepath.Glob(filepath.Join(c.Config("a").Failover.Path, "side", "*", "services.json"))
		if len(names) != 1 {
			t.Fatalf("the side disk has %v", names)
		}
		if saved, err := os.ReadFile(names[0]); err != nil || !strings.Contains(string(saved), `"web"`) {
			t.Errorf("the side disk has %s: %v", saved, err)
		}
	})
}
