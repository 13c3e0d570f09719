// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import "testing"

// A node accepts an event if the filters match its name, one of its services, and one of that service's tags.
func TestEventFilters(t *testing.T) {
	web := &Config{Node: "web-1", Services: func(yield func(string, []string) bool) {
		_ = yield("cache", []string{"v1"}) && yield("web", []string{"v2", "blue"})
	}}
	for _, test := range []struct {
		node, service, tag string
		want               bool
	}{
		{"", "", "", true}, {"^web-", "", "", true}, {"^db-", "", "", false}, {"(", "", "", false},
		{"", "^web$", "", true}, {"", "db", "", false}, {"^db-", "web", "", false},
		{"", "web", "blue", true}, {"", "web", "v1", false}, {"", "", "v1", true}, {"", "", "v3", false},
	} {
		e := Event{NodeFilter: test.node, ServiceFilter: test.service, TagFilter: test.tag}
		if got := e.isFor(web); got != test.want {
			t.Errorf("node %q, service %q, tag %q: %t", test.node, test.service, test.tag, got)
		}
		if e.isFor(&Config{Node: "web-1"}) && test.service+test.tag != "" {
			t.Errorf("service %q, tag %q: matched a node without services", test.service, test.tag)
		}
	}
}
