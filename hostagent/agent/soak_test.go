// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"os"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

func TestSoakOutlastsTheAgent(t *testing.T) {
	opts := Options{Dir: t.TempDir(), Logger: hclog.NewNullLogger()}
	successorWaits := func() bool {
		t.Helper()
		a := newAgent(opts)
		if err := a.load(); err != nil {
			t.Fatal(err)
		}
		return len(a.pendingSoak()) > 0
	}
	for _, pending := range []bool{false, true, true, false} {
		if _, err := newAgent(opts).SetSoak(t.Context(), agentapi.Soak{Pending: pending}); err != nil {
			t.Fatal(err)
		}
		if got := successorWaits(); got != pending {
			t.Errorf("pending is %t, want %t", got, pending)
		}
	}
	if err := os.WriteFile(soakFile.Path(opts.Dir), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if !successorWaits() {
		t.Error("a damaged record skips the wait")
	}
}
