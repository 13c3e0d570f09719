// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func FuzzStatuses(f *testing.F) {
	f.Add([]byte(`{"ready":true,"has_leader":true,"peers":["a:1"],"policy":"deny","later":1}` + "\n" + `{"stopping":true}` + "\n"))
	f.Add([]byte("null\n{"))
	f.Fuzz(func(t *testing.T, stream []byte) {
		_ = readStatuses(bytes.NewReader(stream), func(s *Status) {
			line, _ := json.Marshal(s)
			_ = readStatuses(bytes.NewReader(line), func(again *Status) { // escapes can make the line too long
				if diff := cmp.Diff(s, again, cmpopts.EquateEmpty()); diff != "" {
					t.Error(diff)
				}
			})
		})
	})
}
