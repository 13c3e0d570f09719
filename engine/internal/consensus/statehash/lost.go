// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package statehash

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/verify"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// maxListBytes limits the list of lost writes.
const maxListBytes = 16 << 20

// awaitLoss quarantines the partition if a leader lacks entries that it has applied.
func (c *Checker) awaitLoss(ctx context.Context) {
	select {
	case loss := <-c.r.Lost():
		c.impose(divergence.Loss(loss).Quarantine())
	case <-ctx.Done():
	}
}

// lostWrites returns a server's loss, which may be nil, for the status.
func lostWrites(server string, l *divergence.Loss) []api.LostWrites {
	if l == nil {
		return nil
	}
	return []api.LostWrites{{Server: server, FirstIndex: l.First, LastIndex: l.Last, Leader: l.Leader, Term: l.Term}}
}

func (c *Checker) lossProblem(server string, l *divergence.Loss) api.Problem {
	f := health.LostWritesOf(c.r.Name(), lostWrites(server, l)[0])
	return api.Problem{What: f.Summary, Why: f.Detail, Next: health.Next(f.Remedy), Failing: server == c.id}
}

// listLost writes the list of lost writes. The status requires no token, so it cannot name their keys.
func (c *Checker) listLost(l *divergence.Loss) {
	list, err := describeLoss(c.r.Log(), l)
	if err != nil {
		list = fmt.Appendf(list, "# The list is incomplete: %v\n", err)
	}
	if err := vfs.WriteFileAtomic(vfs.OS{}, filepath.Join(c.r.Log().Dir, lostList), list); err != nil {
		c.log.Warn("failed to list the writes that the leader lacks", "error", err)
	}
}

// describeLoss returns a line for each write from the start of a loss to the end of the log, without values.
func describeLoss(log raft.LogStore, l *divergence.Loss) ([]byte, error) {
	list := []byte("# Raft index, time, operation and key. A conditional write may have had no effect.\n")
	first, err := log.FirstIndex()
	if err != nil {
		return list, err
	}
	last, err := log.LastIndex()
	if err != nil {
		return list, err
	}
	if last == 0 {
		first = l.Last + 1
	}
	if first > l.First {
		list = fmt.Appendf(list, "# The entries %d to %d are only in the raft snapshot, and cannot be listed.\n", l.First, first-1)
	}
	for index := max(first, l.First); index <= last; index++ {
		if len(list) > maxListBytes {
			return list, fmt.Errorf("it is limited to %d MiB, and the log continues to entry %d", maxListBytes>>20, last)
		}
		if index == l.Last+1 {
			list = append(list, "# The remaining writes may not have been acknowledged.\n"...)
		}
		var e raft.Log
		if err := log.GetLog(index, &e); err != nil {
			return list, err
		}
		for _, write := range describeWrites(&e) {
			list = fmt.Appendf(list, "%d %s %s\n", index, e.AppendedAt.UTC().Format(time.RFC3339), write)
		}
	}
	return list, nil
}

// describeWrites names the operations in an entry. It omits the names of anything but keys, some of which are secret.
func describeWrites(e *raft.Log) (writes []string) {
	if e.Type != raft.LogCommand || verify.IsCheckpoint(e) {
		return nil
	}
	cmds, err := kv.DecodeBatch(e.Data)
	if err != nil {
		return []string{"unknown"}
	}
	for i := range cmds {
		switch c := &cmds[i]; {
		case c.HasTxn():
			writes = append(writes, describeTxn(c.Value)...)
		case slices.Contains(keyOps, c.Op):
			writes = append(writes, fmt.Sprintf("%v %q", c.Op, c.Key))
		default:
			writes = append(writes, c.Op.String())
		}
	}
	return writes
}

// keyOps are the operations whose Key is a key or a prefix.
var keyOps = []kv.Op{kv.OpPut, kv.OpCAS, kv.OpDelete, kv.OpDeleteCAS, kv.OpDeleteTree, kv.OpLock, kv.OpUnlock}

func describeTxn(encoded []byte) (writes []string) {
	ops, _ := kv.TxnOps(encoded) // DecodeBatch has validated them
	for i := range ops {
		switch op := &ops[i]; {
		case !op.Verb.Writes():
		case op.About().Table == kv.KeyVerb:
			writes = append(writes, fmt.Sprintf("%v %q", op.Verb, op.Key))
		default:
			writes = append(writes, op.Verb.String())
		}
	}
	return writes
}
