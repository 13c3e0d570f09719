// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package statehash

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func TestListOfLostWrites(t *testing.T) {
	log := raft.NewInmemStore()
	for i, c := range []kv.Command{
		{Op: kv.OpPut, Key: "two\nlines", Value: []byte("secret")},
		{Op: kv.OpTxn, Value: kv.AppendTxn(nil, []kv.TxnOp{{Verb: kv.VerbGet, Key: "read"}, {Verb: kv.VerbSet, Key: "b", Value: []byte("secret")}})},
		{Op: kv.OpDeleteTree, Key: "c/"},
	} {
		e := &raft.Log{Index: uint64(7 + i), AppendedAt: time.Unix(0, 0), Data: kv.AppendCommand(kv.AppendBatchHeader(nil), &c)}
		if err := log.StoreLog(e); err != nil {
			t.Fatal(err)
		}
	}
	const want = `# Raft index, time, operation and key. A conditional write may have had no effect.
# The entries 5 to 6 are only in the raft snapshot, and cannot be listed.
7 1970-01-01T00:00:00Z put "two\nlines"
8 1970-01-01T00:00:00Z set "b"
# The remaining writes may not have been acknowledged.
9 1970-01-01T00:00:00Z delete-tree "c/"
`
	got, err := describeLoss(log, &divergence.Loss{First: 5, Last: 8})
	if diff := cmp.Diff(want, string(got)); diff != "" || err != nil {
		t.Errorf("%v\n%s", err, diff)
	}
}
