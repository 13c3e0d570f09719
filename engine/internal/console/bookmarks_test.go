// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"net/http"
	"testing"
)

func TestBookmarks(t *testing.T) {
	c := Start(Config{Source: find(t, "healthy-follower"), Datacenter: "eu"})
	defer c.Close()
	for path, want := range map[string]string{
		"eu":                               "#/",
		"eu/overview/server-status":        "#/",
		"eu/unknown":                       "#/",
		"settings":                         "#/",
		"EU/services/":                     "#/services",
		"_default/~default/eu/services":    "#/services",
		"eu/services?filter=a%26b":         "#/services?find=a%26b",
		"eu/intentions/create":             "#/services",
		"eu/services/web":                  "#/service?name=web",
		"eu/services/a%2Fb%23/instances":   "#/service?name=a%2Fb%23",
		"eu/services/web/instances/n/w1/x": "#/instance?id=w1&node=n",
		"eu/nodes":                         "#/nodes",
		"eu/nodes/n+1/health-checks":       "#/catalog-node?name=n%2B1",
		"eu/nodes/n/lock-sessions":         "#/sessions?node=n",
		"eu/kv":                            "#/keys",
		"eu/kv/create":                     "#/keys",
		"eu/kv/a/b":                        "#/keys?prefix=a%2Fb%2F",
		"eu/kv/a/edit/":                    "#/keys?prefix=a%2Fedit%2F",
		"eu/kv/a/create":                   "#/keys?prefix=a%2F",
		"eu/kv/a//create":                  "#/keys?prefix=a%2F",
		"eu/kv/a//100%25/edit":             "#/key?key=a%2F%2F100%25",
		"eu/acls/tokens/id":                "#/acls",
		"eu/acls/policies/create":          "#/acls",
		"eu/acls/policies/id":              "#/policy?id=id",
		"us/kv/a/edit":                     "#/elsewhere?local=eu&page=%23%2Fkey%3Fkey%3Da&place=us",
		"~team/eu/nodes":                   "#/elsewhere?local=eu&page=%23%2Fnodes&place=~team%2Feu",
	} {
		w := get(c, "GET", "/ui/"+path)
		if got := w.Header().Get("Location"); w.Code != http.StatusFound || got != "/ui"+want {
			t.Errorf("%s: %d to %s, want %s", path, w.Code, got, want)
		}
	}
}
