// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package socket

import "testing"

func TestListenNonlocal(t *testing.T) {
	ln, err := ListenNonlocal("192.0.2.200:0") // reserved for documentation; nothing is sent
	if err != nil {
		t.Fatal(err)
	}
	if err := ln.Close(); err != nil {
		t.Error(err)
	}
}
