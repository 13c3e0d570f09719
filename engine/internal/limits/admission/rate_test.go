// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestClientRates(t *testing.T) {
	const slow = "0b1c2d3e-0000-4000-8000-00000000000f"
	one, two, loopback := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("127.0.0.1")
	at := func(accessor string, host budget.Client) budget.Client { return budget.Token(accessor).At(host) }
	for name, tc := range map[string]struct {
		setting       string
		first, second budget.Client
		refused       budget.Limit
	}{
		"a token at two hosts":           {settings.TokenRate + slow, at(slow, budget.Address(one)), at(slow, budget.Relayed("web", two)), TokenRate},
		"another token":                  {settings.TokenRate + slow, at(slow, budget.Address(one)), at("other", budget.Address(one)), ""},
		"an address with two tokens":     {settings.AddressRate + "10.0.0.1", at("a", budget.Address(one)), at("b", budget.Address(one)), AddressRate},
		"an address behind a node":       {settings.AddressRate + "10.0.0.1", budget.Address(one), at("a", budget.Relayed("web", one)), AddressRate},
		"another address":                {settings.AddressRate + "10.0.0.1", at("a", budget.Address(one)), at("a", budget.Address(two)), ""},
		"loopback on two machines":       {settings.AddressRate + "127.0.0.1", budget.Relayed("web", loopback), budget.Relayed("db", loopback), ""},
		"two applications behind a node": {settings.NodeRate + "Web", budget.Relayed("web", one), at("a", budget.Relayed("web", two)), NodeRate},
		"the node itself":                {settings.NodeRate + "web", budget.Relayed("web", one), budget.Node("web"), ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newController(Limits{Permissive: true}) // the mode does not apply to settings
			c.SetClientRates(map[string]string{tc.setting: "1", settings.PrefixQuota + "a/": "1"})
			send := func(client budget.Client, method string, renewal bool) budget.Limit {
				r := httptest.NewRequestWithContext(t.Context(), method, "/", nil)
				if refusal := c.limitRate(c.rates.rulesFor(r, 0), r, client, renewal); refusal != nil {
					return refusal.Limit
				}
				return ""
			}
			if got := send(tc.first, http.MethodPut, false) + send(tc.second, http.MethodPut, false); got != tc.refused {
				t.Errorf("%s: two writes exceeded %q, want %q", name, got, tc.refused)
			}
			if got := send(tc.first, http.MethodGet, false) + send(tc.first, http.MethodPut, true); got != "" {
				t.Errorf("%s: a read or a renewal after the writes exceeded %q", name, got)
			}
			c.SetClientRates(nil)
			if got := send(tc.first, http.MethodPut, false); got != "" {
				t.Errorf("%s: without the setting, a write exceeded %q", name, got)
			}
		})
	}
}
