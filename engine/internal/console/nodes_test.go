// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// inspect checks a page that shows markup and addresses, and keeps its screenshot.
func (p *tab) inspect(base, name string) {
	p.t.Helper()
	if eval[bool](p, `document.querySelector("img, #hit") !== null`) {
		p.t.Errorf("%s: text became markup", name)
	}
	const broken = `[...document.querySelectorAll(".address")].filter(e => {
		const text = new Range();
		text.selectNodeContents(e);
		return text.getClientRects().length > 1;
	}).map(e => e.textContent)`
	if addresses := eval[[]string](p, broken); len(addresses) > 0 {
		p.t.Errorf("%s: addresses break across lines: %q", name, addresses)
	}
	p.check(base)
	p.keep(name)
}

// TestBrowserNodes follows Consul's bookmarks through a client node, under default deny and with markup in every name. It fails
// without the style of addresses.
func TestBrowserNodes(t *testing.T) {
	ctx, s := browser(t), newSite(t)
	const node, service, id = "n/" + markup, "s/" + markup, "i/" + markup
	s.call("PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node": %[1]s, "Address": "192.168.100.200", "TaggedAddresses": {%[4]s: "198.51.100.1"},
		"NodeMeta": {"rack": "r1", "owner": %[4]s},
		"Service": {"ID": %[3]s, "Service": %[2]s, "Port": 18080, "Tags": ["v1", %[4]s], "Meta": {"version": "1.4", "note": %[4]s}},
		"Checks": [{"CheckID": %[4]s, "Name": %[4]s, "ServiceID": %[3]s, "Status": "critical", "Notes": %[4]s, "Output": %[4]s},
			{"CheckID": "disk", "Name": "disk", "Status": "warning", "Output": "91 percent used"}]}`, quote(node), quote(service), quote(id), quote(markup)))
	s.call("PUT", "/v1/catalog/register", `{"Node": `+quote(node)+`, "SkipNodeUpdate": true, "Service": {"Service": "db", "Address": "2001:db8::17", "Port": 5432}}`)
	s.call("PUT", "/v1/kv/"+url.PathEscape("app/"+markup), "a value")
	s.call("PUT", "/v1/acl/policy", `{"Name": "db", "Rules": "node_prefix \"n/\" { policy = \"read\" } service \"db\" { policy = \"read\" }"}`)
	var narrow struct{ SecretID string }
	if err := json.Unmarshal([]byte(s.call("PUT", "/v1/acl/token", `{"Policies": [{"Name": "db"}]}`)), &narrow); err != nil {
		t.Fatal(err)
	}
	nodePage := s.client + "/ui/dc1/nodes/" + url.PathEscape(node) + "/health-checks"
	instancePage := s.client + "/ui/dc1/services/" + url.PathEscape(service) + "/instances/" + url.PathEscape(node) + "/" + url.PathEscape(id) + "/metadata"

	for _, i := range []int{0, 3} { // a light desktop and a dark phone
		look := looks[i]
		t.Run(look.name, func(t *testing.T) {
			p := open(t, ctx, nodePage, look.width, look.height, look.scheme)
			p.shows("This node is not in the catalog, or ACLs hide it.")
			p.logIn()
			p.shows("91 percent used")
			p.shows("[2001:db8::17]:5432")
			p.shows("version=1.4")
			p.inspect(s.client, "catalog-node-"+look.name)
			p.press("Nodes")
			p.until(`/^n\/.*1 critical.*1 warning.*rack=r1/s.test(document.querySelector("tbody tr")?.textContent)`)
			p.inspect(s.client, "catalog-nodes-"+look.name)
			p.press(node)
			p.press(service)
			p.shows("192.168.100.200:18080")
			p.shows("DNS is explained")
			p.inspect(s.client, "catalog-service-"+look.name)
			p.press(id)
			p.until(`/Metadata of the instance.*version.*1\.4.*Metadata of the node.*rack.*r1/s.test(document.body.innerText)`)
			p.inspect(s.client, "catalog-instance-"+look.name)

			run(p, chromedp.Navigate(s.client+"/ui/dc2/kv/app/"+url.PathEscape(markup)+"/edit"))
			p.shows("This bookmark is for dc2")
			p.inspect(s.client, "elsewhere-"+look.name)
			p.press("Open the same page in dc1")
			p.until(`document.querySelector("textarea")?.value === "a value"`)
			run(p, chromedp.Navigate(instancePage))
			p.shows("Metadata of the instance")
		})
	}

	t.Run("narrow token", func(t *testing.T) {
		p := open(t, ctx, s.client+"/ui/dc1/nodes", 1280, 900, "light")
		p.shows("0 nodes. ACLs may hide others.")
		p.press("Log in")
		p.enter("SecretID of an ACL token", narrow.SecretID+kb.Enter)
		p.shows("1 node. ACLs may hide others.")
		p.until(`!document.body.innerText.includes("critical")`)
		p.press(node)
		p.shows("1 check. ACLs may hide others.")
		p.shows("1 instance. ACLs may hide others.")
		run(p, chromedp.Navigate(instancePage))
		p.shows("This instance is not in the catalog, or ACLs hide it.")
	})

	t.Run("similar names", func(t *testing.T) {
		for _, name := range []string{"web-1", "web-10"} {
			s.call("PUT", "/v1/catalog/register", `{"Node": "`+name+`", "Address": "192.0.2.2", "Service": {"ID": "Web", "Service": "web"}}`)
			s.call("PUT", "/v1/session/create", `{"Node": "`+name+`", "Name": "held by `+name+`", "NodeChecks": [], "Checks": []}`)
		}
		s.call("PUT", "/v1/catalog/register", `{"Node": "web-1", "SkipNodeUpdate": true,
			"Check": {"CheckID": "alive", "Name": "alive", "ServiceID": "web", "Status": "critical", "Output": "no response"}}`)
		p := open(t, ctx, s.client+"/ui/dc1/nodes/web-1/lock-sessions", 1280, 900, "light")
		p.logIn()
		p.shows("held by web-1")
		p.until(`!document.body.innerText.includes("web-10")`)
		run(p, chromedp.Navigate(s.client+"/ui/dc1/services/web/instances/web-1/WEB/health-checks"))
		p.shows("no response")
	})

	t.Run("many nodes", func(t *testing.T) {
		const nodes, batch = 10_000, 100
		for first := 0; first < nodes; first += batch {
			var ops []string
			for i := first; i < first+batch; i++ {
				ops = append(ops, fmt.Sprintf(`{"Node": {"Verb": "set", "Node": {"Node": "fleet-%05d", "Address": "192.0.2.1", "Meta": {"slot": "s%05[1]d"}}}}`, i))
			}
			s.call("PUT", "/v1/txn", "["+strings.Join(ops, ",")+"]")
		}
		p := open(t, ctx, s.client+"/ui/dc1/nodes?filter=fleet-", 1280, 900, "light")
		p.logIn()
		p.shows("1 to 100 of 10,000 nodes")
		if n := eval[int](p, `document.querySelectorAll("*").length`); n > 2000 {
			t.Errorf("the page has %d elements", n)
		}
		p.enter("Filter nodes", "09999")
		p.press("fleet-09999")
		p.shows("s09999")
	})
}
