// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package observe

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// fewTunnels is a platform whose nodes take turns.
type fewTunnels struct {
	platform.Platform     // nil: methods that are not overridden panic
	platform.Communicator // likewise
	slots                 chan struct{}
}

func (p fewTunnels) Node(string) platform.Communicator { return p }
func (p fewTunnels) Agent() *agentapi.Client           { return nil }

func (p fewTunnels) Reserve(context.Context) func() {
	p.slots <- struct{}{}
	return func() { <-p.slots }
}

// If the timeout started before the node's turn, most nodes would count as unreachable.
func TestWaitForTunnelIsNotCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var names []string
		for i := range 100 {
			names = append(names, strconv.Itoa(i))
		}
		p := fewTunnels{slots: make(chan struct{}, 8)}
		for name, a := range queryAll(t.Context(), p, names, AgentTimeout, func(_ *agentapi.Client, ctx context.Context) (int, error) {
			time.Sleep(AgentTimeout / 2)
			return len(p.slots), ctx.Err()
		}) {
			if a.err != nil || a.answer == 0 {
				t.Errorf("node %s: %d tunnels were reserved: %v", name, a.answer, a.err)
			}
		}
	})
}
