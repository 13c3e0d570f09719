// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestBrowserServices checks that a service on a critical node ranks first, and that its page explains DNS. Names, tags and
// output contain markup.
func TestBrowserServices(t *testing.T) {
	ctx := browser(t)
	c := cluster.New(t, cluster.Options{Servers: 1, Configure: func(cfg *node.Config) {
		cfg.Timing, cfg.DNSAddress = node.Timing{HandOverAfter: time.Hour}, fmt.Sprint("127.0.0.1:", freeport.GetOne(t))
	}})
	s := &site{Cluster: c, t: t, client: "http://" + c.Node(c.Leader("default")).HTTPAddr()}
	register := func(node, service, status string) {
		s.call("PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node": %s, "Address": "192.0.2.1", "Service": {"ID": %s, "Service": %s, "Tags": [%[4]s]},
			"Check": {"CheckID": %[4]s, "Status": %[5]q, "Output": %[4]s}}`, quote(node), quote(service+markup), quote(service), quote(markup), status))
	}
	register("up", "web", "passing")
	register("up", markup, "passing")
	register("down"+markup, "web", "critical")

	p := open(t, ctx, s.client+"/ui#/services", 375, 812, "light")
	inspect := func(name string) {
		t.Helper()
		if eval[bool](p, `document.querySelector("img, #hit") !== null`) {
			t.Errorf("%s: text became markup", name)
		}
		p.check(s.client)
		p.keep(name)
	}
	p.until(`/^web.*1 critical.*1 passing/s.test(document.querySelector("tbody tr")?.textContent)`)
	inspect("services-ranked")
	p.press("web")
	p.shows(`check "` + markup + `" of the node is critical since`)
	p.until(`/critical since [\d-]+T[\d:]+(Z|[+-]\d)/.test(document.querySelector("tbody").textContent)`)
	p.until(`/omitted.*included/s.test(document.querySelector("tbody").textContent)`)
	p.shows("DNS is explained for web.service.consul. on node a.")
	inspect("service-explained")
	p.press("Services")
	p.press(markup)
	p.shows("DNS is explained for " + markup)
	p.shows("not a single DNS label")
	inspect("service-unresolvable")
}
