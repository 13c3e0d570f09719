// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

import "testing"

func TestClientIsATokenAtAHost(t *testing.T) {
	host := Remote("192.0.2.1:1")
	relayed := Relayed("web-1", host.Addr())
	for _, tc := range []struct {
		client, group, host Client
		text, via           string
	}{
		{Client{}, Client{}, Client{}, "address local", ""},
		{host, host, host, "address 192.0.2.1", ""},
		{Node("web-1"), Node("web-1"), Node("web-1"), "node web-1", ""},
		{relayed, relayed, relayed, "relayed 192.0.2.1 via web-1", "web-1"},
		{Token("a"), Token("a"), Client{}, "token a", ""},
		{Token("a").At(host), Token("a"), host, "token a at 192.0.2.1", ""},
		{Token("a").At(Token("b").At(host)), Token("a"), host, "token a at 192.0.2.1", ""},
		{Token("a").At(relayed), Token("a"), relayed, "token a at 192.0.2.1 via web-1", "web-1"},
	} {
		c := tc.client
		if c.Group() != tc.group || c.Host() != tc.host || c.String() != tc.text || c.Via() != tc.via {
			t.Errorf("%s, of group %s at %s via %q: want %+v", c, c.Group(), c.Host(), c.Via(), tc)
		}
		if c.Kind() != tc.group.Kind() || c.Name() != tc.group.Name() || c.Addr() != tc.host.Addr() {
			t.Errorf("%s has kind %s, name %s and address %s", c, c.Kind(), c.Name(), c.Addr())
		}
	}
}
