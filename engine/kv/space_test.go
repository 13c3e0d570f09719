// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestAddsData(t *testing.T) {
	m, large := contenders(t, 6), make([]byte, 4*smallValue)
	stored := large[:2*smallValue]
	apply(t, m, Command{Op: OpLock, Key: "k", Session: "a", Value: stored})
	for want, cmds := range map[bool][]Command{
		true: {
			{Op: OpPut, Key: "k"}, {Op: OpCAS, Key: "k"}, {Op: OpLoad}, acquire("a"), NewSession(&Session{ID: "new"}),
			{Op: OpUnlock, Key: "k", Session: "a", Value: large},
			{Op: OpUnlock, Key: "k", Session: "b", Value: stored},
			transaction(TxnOp{Verb: VerbDelete, Key: "k"}, TxnOp{Verb: VerbSet, Key: "k"}),
			transaction(TxnOp{Verb: VerbDelete, Key: "k", Value: large}),
			transaction(ACL.Set(&Object{Name: "t", JSON: []byte("{}")})),
			registration(t, &api.CatalogRegistration{Node: "new"}),
			registration(t, &api.CatalogRegistration{Node: "n", Check: &api.HealthCheck{CheckID: "c", Status: api.HealthPassing, Output: "more"}}),
		},
		false: {
			{Op: OpDelete, Key: "k"}, {Op: OpDeleteCAS, Key: "k"}, {Op: OpDeleteTree}, {Op: OpEndSession, Key: "a"}, {Op: OpBarrier}, {Op: OpSettings}, {Op: OpSwitch},
			{Op: OpUnlock, Key: "k", Session: "a", Value: stored},
			transaction(TxnOp{Verb: VerbGet, Key: "k"}, TxnOp{Verb: VerbUnlock, Key: "k", Session: "a"}, TxnOp{Verb: VerbDeleteTree}),
			transaction(ACL.Delete("t"), TxnOp{Verb: VerbDeleteNode, Key: "n"}),
			checkStatus(t, api.HealthCritical),
		},
	} {
		for i, c := range cmds {
			if got := m.AddsData(AppendCommand(nil, &c)); got != want {
				t.Errorf("command %d (%v): %t, want %t", i, c.Op, got, want)
			}
		}
	}
}
