// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
)

// TestForgottenCause checks that an apply reports a failure that the agent's status no longer shows, unless the work is done.
func TestForgottenCause(t *testing.T) {
	const cause = "resize2fs: Permission denied"
	for _, due := range [][]agentapi.Operation{nil, {{Part: agentapi.PartDisks, Text: "grow the file system"}}} {
		d := clustertest.OnMachines()
		a := &clustertest.Agent{Due: due, Failures: []agentapi.Problem{{What: "the disk is not ready", Why: cause}}}
		p := &clustertest.Platform{Agents: map[string]*clustertest.Agent{"a": a}}
		p.Serve(t)
		w := &Apply{Platform: p, Want: d, Step: t.Logf}
		if err := w.putSpec(t.Context(), "a", clustertest.Machines(d), false, false, ""); err != nil {
			t.Fatal(err)
		}
		err := w.checkHostWork(t.Context())
		if strings.Contains(fmt.Sprint(err), cause) != (due != nil) {
			t.Errorf("with the pending operations %v: got %v", due, err)
		}
	}
}
