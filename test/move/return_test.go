// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
)

// TestImmediateReturn goes back while Consul's agents still retry writes that the fence has refused. None of them may be
// acknowledged and then lost, or replace a later one after its client has timed out. The agents' backoff is random, so it takes
// many writers to show a node that reports the switch early.
func TestImmediateReturn(t *testing.T) {
	// An agent stops retrying when it reaches the leader. Concurrent writes reorder its servers, so that some need many attempts.
	const writersPerClient = 20
	r := newTrial(t)
	for _, m := range r.clients {
		for i := range writersPerClient {
			name := fmt.Sprintf("%s-%d", m.name, i)
			if i%2 == 0 {
				r.judge.writers = append(r.judge.writers, r.startWriter(name, m.local(appToken)))
			} else {
				r.judge.writers = append(r.judge.writers, r.startStubbornWriter(name, m.local(appToken), time.Second))
			}
		}
	}
	r.placeFence()
	r.interrupt(r.switchCommand(), afterFence, r.outlastHold)
	r.removeFence()
	r.take(r.backCommand())
	r.verify(r.consuls)
	r.journal.tolerate("the switch and the way back")
}

// outlastHold stalls migrate until the nodes send the writes that they have held to Consul.
func (r *trial) outlastHold(*harness.Process) func() {
	time.Sleep(r.move().Hold)
	return func() {}
}
