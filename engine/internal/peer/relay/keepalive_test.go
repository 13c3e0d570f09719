// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"testing"
	"time"
)

func TestReceipts(t *testing.T) {
	type counts struct{ received, written uint64 }
	for _, tc := range []struct {
		name     string
		interval time.Duration
		receipts []counts
		unheard  bool // after the last one, and not before
	}{
		{"an idle node", KeepAliveInterval, []counts{{9, 9}, {9, 9}, {9, 9}}, false},
		{"a request on its way", KeepAliveInterval, []counts{{9, 9}, {9, 20}, {20, 20}}, false},
		{"a slow upload", KeepAliveInterval, []counts{{9, 900}, {20, 900}, {30, 900}}, false},
		{"a lost request", KeepAliveInterval, []counts{{9, 9}, {9, 20}, {9, 20}}, true},
		{"an upload that stops", KeepAliveInterval, []counts{{9, 900}, {20, 900}, {20, 900}}, true},
		{"keep-alives that arrive together", time.Millisecond, []counts{{9, 20}, {9, 20}, {9, 20}}, false},
		{"short intervals that add up", time.Second, []counts{{9, 20}, {9, 20}, {9, 20}}, true},
	} {
		var last receipt
		for i, c := range tc.receipts {
			got := last.advance(receipt{c.received, c.written, time.Time{}.Add(time.Duration(i) * tc.interval)})
			if want := tc.unheard && i == len(tc.receipts)-1; got != want {
				t.Errorf("%s: receipt %d gives %v", tc.name, i, got)
			}
		}
	}
}
