// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestGrows(t *testing.T) {
	m, value := contenders(t, 6), make([]byte, 4*smallValue)
	stored := value[:2*smallValue]
	apply(t, m, Command{Op: OpLock, Key: "k", Session: "a", Value: stored}, Command{Op: OpPut, Key: "free"})
	output := func(n int) Command {
		return registration(t, &api.CatalogRegistration{Node: "n", Check: &api.HealthCheck{CheckID: "c", Status: api.HealthCritical, Output: strings.Repeat("x", n)}})
	}
	for want, cmds := range map[bool][]Command{
		true: {
			{Op: OpPut, Key: "new"}, {Op: OpPut, Key: "k", Value: value}, {Op: OpCAS, Key: "k", Value: value}, NewSession(&Session{ID: "new"}),
			{Op: OpLock, Key: "free", Session: "a"},
			{Op: OpUnlock, Key: "k", Session: "a", Value: value},
			transaction(TxnOp{Verb: VerbDelete, Key: "k"}, TxnOp{Verb: VerbSet, Key: "new"}),
			transaction(ACL.Set(&Object{Name: "t", JSON: []byte("{}")})),
			transaction(Queries.Set(&Object{Name: "q", JSON: []byte("{}")})),
			registration(t, &api.CatalogRegistration{Node: "new"}),
			registration(t, &api.CatalogRegistration{Node: "n", Service: &api.NodeService{Service: "web"}}),
			output(checkBytes),
		},
		false: {
			{Op: OpPut, Key: "k", Value: stored}, {Op: OpCAS, Key: "k"}, {Op: OpLock, Key: "k", Session: "a", Value: stored},
			{Op: OpUnlock, Key: "k", Session: "a", Value: stored},
			{Op: OpDelete, Key: "k"}, {Op: OpDeleteTree}, {Op: OpEndSession, Key: "a"}, {Op: OpSettings}, {Op: OpSwitch},
			transaction(TxnOp{Verb: VerbSet, Key: "k"}, TxnOp{Verb: VerbDelete, Key: "free"}),
			transaction(ACL.Delete("t"), TxnOp{Verb: VerbDeleteNode, Key: "n"}),
			output(4 << 10),
		},
	} {
		for i, c := range cmds {
			if got := m.Grows(AppendCommand(nil, &c)); got != want {
				t.Errorf("command %d (%v): %t, want %t", i, c.Op, got, want)
			}
		}
	}
}

// Every table counts, and a server that starts from a snapshot arrives at the same size.
func TestBytes(t *testing.T) {
	m := contenders(t, 6)
	for i, step := range []struct {
		cmd   Command
		grows bool
	}{
		{Command{Op: OpPut, Key: "k", Value: []byte("v")}, true},
		{NewSession(&Session{ID: "new"}), true},
		{Command{Op: OpLock, Key: "k", Session: "new"}, true},
		{registration(t, &api.CatalogRegistration{Node: "n", Service: &api.NodeService{Service: "web", Tags: []string{"a", "b"}}}), true},
		{registration(t, &api.CatalogRegistration{Node: "n", Service: &api.NodeService{Service: "web"}}), false},
		{Command{Op: OpEndSession, Key: "new"}, false},
		{Command{Op: OpDeleteTree}, false},
	} {
		before := m.Bytes()
		if apply(t, m, step.cmd); m.Bytes() == before || m.Bytes() > before != step.grows {
			t.Errorf("step %d changed the size from %d to %d", i, before, m.Bytes())
		}
		var snapshot bytes.Buffer
		if _, err := m.Snapshot().WriteTo(&snapshot); err != nil {
			t.Fatal(err)
		}
		restored := New()
		if err := restored.Restore(&snapshot); err != nil || restored.Bytes() != m.Bytes() {
			t.Errorf("step %d: %d bytes, and %d after a restore: %v", i, m.Bytes(), restored.Bytes(), err)
		}
	}
}

// The quota protects a server only if Bytes is close to the memory that the data occupies.
func TestBytesMatchesTheHeap(t *testing.T) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for _, size := range []int{0, 1000} {
		padding := strings.Repeat("x", size)
		for name, next := range map[string]func(id string) Command{
			"keys":     func(id string) Command { return Command{Op: OpPut, Key: id, Value: []byte(padding)} },
			"sessions": func(id string) Command { return NewSession(&Session{ID: id, Node: "n", Name: padding}) },
			"services": func(id string) Command {
				return registration(t, &api.CatalogRegistration{Node: id[:1], Service: &api.NodeService{Service: id, Tags: []string{padding}}})
			},
		} {
			m := contenders(t, 6)
			before := heap()
			for i := range 1000 {
				apply(t, m, next(fmt.Sprintf("%x", sha256.Sum256([]byte{byte(i), byte(i >> 8)}))[:36]))
			}
			used := heap() - before
			if used > m.Bytes()*5/4 {
				t.Errorf("%s with %d bytes occupy %d bytes, and count as %d", name, size, used, m.Bytes())
			}
		}
	}
}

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
