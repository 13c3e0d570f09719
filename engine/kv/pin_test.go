// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestPin(t *testing.T) {
	must := func(op TxnOp, err error) TxnOp {
		if err != nil {
			t.Fatal(err)
		}
		return op
	}
	node := func(v Verb, address string) TxnOp { return must(NodeOp(v, api.Node{Node: "n", Address: address}, 0)) }
	service := func(v Verb, id, name string, index uint64) TxnOp {
		return must(ServiceOp(v, "n", api.NodeService{ID: id, Service: name}, index))
	}
	check := func(v Verb, id, service string) TxnOp {
		return must(CheckOp(v, api.HealthCheck{Node: "n", CheckID: id, ServiceID: service}, 0))
	}
	type ops = []TxnOp
	const first, next = 2, 3 // the indexes of the initial rows and of the concurrent write
	theirs := ops{service(VerbSetService, "new", "theirs", 0), check(VerbSetCheck, "new", "new")}
	for _, tc := range []struct {
		name            string
		ops, concurrent ops
		ok, outdated    bool
	}{
		{"an unrelated change", ops{node(VerbSetNode, "1"), service(VerbSetService, "web", "mine", 0)}, theirs, true, false},
		{"a service appears", ops{service(VerbSetService, "NEW", "mine", 0)}, theirs, false, true},
		{"a deleted service appears", ops{service(VerbDeleteService, "new", "", 0)}, theirs, false, true},
		{"a deleted check appears", ops{check(VerbDeleteCheck, "new", "")}, theirs, false, true},
		{"a service changes its owner", ops{service(VerbDeleteService, "web", "", 0)}, ops{service(VerbSetService, "web", "theirs", 0)}, false, true},
		{"an unchanged node changes", ops{node(VerbSetNode, "1")}, ops{node(VerbSetNode, "2")}, false, true},
		{"a guessed index", ops{service(VerbCASService, "new", "mine", next)}, theirs, false, false},
		{"a guessed index of a delete", ops{service(VerbDeleteCASService, "new", "", next)}, theirs, false, true},
		{"the right index", ops{service(VerbCASService, "web", "mine", first)}, nil, true, false},
		{"a delete of nothing", ops{service(VerbDeleteService, "new", "", 0), service(VerbDeleteCASService, "new", "", 7)}, nil, true, false},
		{"one row twice", ops{service(VerbSetService, "web", "a", 0), service(VerbSetService, "web", "b", 0)}, theirs, true, false},
		{"rows that a delete removes", ops{node(VerbDeleteNode, ""), node(VerbSetNode, "1"), service(VerbSetService, "web", "web", 0), check(VerbSetCheck, "c", "web")}, nil, true, false},
		{"another error", ops{check(VerbSetCheck, "x", "missing")}, nil, false, false},
	} {
		m := New()
		apply := func(all ops) Result {
			results, err := m.Apply(AppendBatch(nil, Command{Op: OpCatalog, Value: AppendTxn(nil, all)}))
			if err != nil {
				t.Fatal(err)
			}
			return results[0]
		}
		apply(ops{node(VerbSetNode, "1"), service(VerbSetService, "web", "web", 0), check(VerbSetCheck, "c", "web")})
		seen := m.Catalog()
		pinned := seen.Pin(tc.ops)
		if tc.concurrent != nil {
			apply(tc.concurrent)
		}
		res := apply(pinned)
		done, err := DecodeTxnResult([]byte(res.Message))
		if outdated := seen.Outdated(pinned, done.Errors); err != nil || res.OK != tc.ok || outdated != tc.outdated {
			t.Errorf("%s: applied %t, outdated %t: %v %v", tc.name, res.OK, outdated, done.Errors, err)
		}
	}
}
