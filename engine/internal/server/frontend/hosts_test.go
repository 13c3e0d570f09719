// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestLoopbackNames(t *testing.T) {
	const hosts = `
127.0.0.1	localhost
127.0.1.1   db1.example.com db1 # this machine
::1 ip6-localhost ip6-loopback
10.0.0.7 db7 # another one
*  any
#127.0.0.1 off
127.0.0.9`
	want := []string{"localhost", "db1.example.com", "db1", "ip6-localhost", "ip6-loopback"}
	if diff := cmp.Diff(want, parseLoopbackNames(strings.NewReader(hosts))); diff != "" {
		t.Error(diff)
	}
}
