// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"strings"
	"testing"
)

func TestRecoveryAdvice(t *testing.T) {
	const lossless, lossy = "No acknowledged write is lost", "only the damaged servers have are lost"
	for _, tc := range []struct{ voters, damaged, want string }{
		{"", "b", ""},
		{"a b", "c", ""},
		{"a b", "b", lossless},
		{"a b c", "b", ""},
		{"a b c", "b c", lossy},
		{"a b c d", "b c", lossless},
		{"a", "a", lossy},
	} {
		damaged := map[string]rejoinReport{}
		for node := range strings.FieldsSeq(tc.damaged) {
			damaged[node] = rejoinReport{}
		}
		got := recoveryAdvice(strings.Fields(tc.voters), damaged)
		if !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}
