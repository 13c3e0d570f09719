// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// slowPeers have not reported their release until answered is set.
type slowPeers struct {
	Peers
	answered atomic.Bool
}

func (p *slowPeers) AllowFloor(context.Context) error {
	if !p.answered.Load() {
		return errors.New("no majority has responded")
	}
	return nil
}

func TestLeaderServesOnlyAfterTheRaiseToTheFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, peers := newTestLeaderAt(t, formatlevel.V5), &slowPeers{}
		defer l.stop(t)
		l.peers = peers
		l.elect()
		put := kv.Command{Op: kv.OpPut, Key: "k"}
		if _, err := l.Replica.Apply(t.Context(), put); err == nil || <-l.read(contract.Default) || l.machine.Level() != formatlevel.V5 {
			t.Fatalf("before the other servers have responded: level %d, write: %v", l.machine.Level(), err)
		}

		last := l.raft.LastIndex()
		for range 3 {
			synctest.Sleep(floorRetry)
			l.elect()
		}
		if err := l.errCatchingUp(); l.raft.LastIndex() != last || !strings.Contains(err.Error(), "no majority has responded") {
			t.Fatalf("the retries have appended %d entries, and report %v", l.raft.LastIndex()-last, err)
		}

		peers.answered.Store(true)
		synctest.Sleep(floorRetry)
		if _, err := l.Replica.Apply(t.Context(), put); err != nil || !<-l.read(contract.Default) || l.machine.Level() != formatlevel.Floor {
			t.Fatalf("afterwards: level %d, write: %v", l.machine.Level(), err)
		}
	})
}
