// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// A leader with long timeouts must not rely on its followers having them too.
func TestLeaseIsBounded(t *testing.T) {
	bubble(t, func(t *testing.T, l *testLeader) {
		l.elect()
		if _, err := l.sessions.Renew(t.Context(), "unknown"); !errors.Is(err, contract.ErrNoSession) {
			t.Fatalf("a renewal under the lease: %v", err)
		}
		l.holdBack(isAppend)
		time.Sleep(500 * time.Millisecond) // the longest read lease, which is shorter than ledLease
		if !l.leads() {
			t.Fatal("raft stepped down before its own lease expired")
		}
		read := l.read(contract.Default)
		if answered(read) {
			t.Fatal("a default read was served after the lease expired")
		}
		l.holdBack(func(any) bool { return false })
		l.release()
		if !<-read {
			t.Error("the read failed although a majority confirmed the leader")
		}

		l.holdBack(isAppend)
		time.Sleep(500 * time.Millisecond)
		if _, err := l.sessions.Renew(t.Context(), "unknown"); !errors.Is(err, contract.ErrNoLeader) { // waits until raft steps down
			t.Errorf("a renewal without the lease: %v", err)
		}
	})
}
