// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func TestOlderLevelCannotJoin(t *testing.T) {
	p := &partition{machine: kv.New()}
	if _, err := p.machine.Apply(kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()})); err != nil {
		t.Fatal(err)
	}
	for level, admitted := range map[uint64]bool{kv.LatestLevel() - 1: false, kv.LatestLevel(): true} {
		m := newMembers(p, &Timing{})
		why, _ := m.hear(hello{Level: level, Node: "d", ID: "d.1", State: quorum.Lost, Asks: true})
		if _, queued := m.mu.asking["d.1"]; queued != admitted || strings.Contains(why, "upgrade it") == admitted {
			t.Errorf("level %d: queued %t, reason %q", level, queued, why)
		}
	}
}
