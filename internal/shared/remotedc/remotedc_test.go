// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package remotedc

import (
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	local := []string{"localhost:1", "127.0.0.2:1", "[::1]:1"}
	for _, tc := range []struct {
		second   Datacenter
		key, why string
	}{
		{Datacenter{"north", []string{"192.0.2.1:1"}, true}, "", ""},
		{Datacenter{"", local, false}, Name, "empty"},
		{Datacenter{"EAST", local, false}, Name, "two datacenters"},
		{Datacenter{"west", local, false}, Name, "two datacenters"},
		{Datacenter{"north", nil, true}, Addresses, "no address"},
		{Datacenter{"north", []string{"127.0.0.1"}, true}, Addresses, "not host:port"},
		{Datacenter{"north", []string{"127.0.0.1:1", "192.0.2.1:1"}, false}, Addresses, "requires TLS"},
		{Datacenter{"north", []string{"example.com:1"}, false}, Addresses, "requires TLS"},
	} {
		got := Check("East", []Datacenter{{"West", local, false}, tc.second})
		if (len(got) == 0) != (tc.key == "") || len(got) > 0 && (got[0].Index != 1 || got[0].Key != tc.key || !strings.Contains(got[0].Why, tc.why)) {
			t.Errorf("%+v: got %+v, want %s: %s", tc.second, got, tc.key, tc.why)
		}
	}
}
