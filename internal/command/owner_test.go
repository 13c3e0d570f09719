// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"strings"
	"testing"
)

func TestOwnerTokenStaysOnTheMachine(t *testing.T) {
	for addrs, want := range map[string]bool{
		DefaultHTTPAddr:                true,
		defaultHTTPSAddr:               true,
		socketAddress:                  true,
		"localhost:8500,[::1]:8500":    true,
		"10.0.0.1:8500":                false,
		"127.0.0.1:8500,10.0.0.1:8500": false,
		"https://localhost.example":    false,
		"http://127.0.0.1@10.0.0.1":    false,
		"%":                            false,
	} {
		if got := allLocal(strings.Split(addrs, ",")); got != want {
			t.Errorf("allLocal(%s) = %t, want %t", addrs, got, want)
		}
	}
}
