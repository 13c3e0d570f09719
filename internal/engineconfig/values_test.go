// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestFailoverVariableIsASource(t *testing.T) {
	for _, value := range []string{"among-stores", "disabled"} {
		s, err := Input{Fragments: []string{onLoopback}}.Load()
		if err != nil {
			t.Fatal(err)
		}
		s.DefaultFailover(value)
		if got := s.Running().Sources["wal_failover.mode"]; got != api.VariableSource+FailoverVariable {
			t.Errorf("%s: the source is %q", value, got)
		}
	}
}
