// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvprefix

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/kvdata"
)

func TestChanges(t *testing.T) {
	const conflict api.Verb = "conflict"
	current := []api.KVPair{{Key: "k", Value: []byte("old"), Flags: 7, ModifyIndex: 2}}
	for name, tc := range map[string]struct {
		shown versions
		want  map[string]string
		verb  api.Verb
	}{
		"unchanged":                       {versions{"k": 2}, map[string]string{"k": "old"}, ""},
		"changed":                         {versions{"k": 2}, map[string]string{"k": "new"}, api.VerbCAS},
		"removed":                         {versions{"k": 2}, nil, api.VerbDeleteCAS},
		"changed, but written meanwhile":  {versions{"k": 1}, map[string]string{"k": "new"}, conflict},
		"removed, but written meanwhile":  {versions{"k": 1}, nil, conflict},
		"added, but written meanwhile":    {nil, map[string]string{"k": "new"}, conflict},
		"written meanwhile as configured": {versions{"k": 1}, map[string]string{"k": "old"}, ""},
		"ignored binary values":           {versions{"k": 2}, map[string]string{"k": binaryValue, "gone": binaryValue}, ""},
		"never shown":                     {nil, nil, ""},
	} {
		ops, err := changes(current, tc.shown, tc.want)
		var got api.Verb
		if err != nil {
			got = conflict
		}
		for _, op := range ops {
			got += op.Verb
			if op.Index != 2 || (op.Verb == api.VerbCAS && op.Flags != 7) {
				t.Errorf("%s: %+v", name, op)
			}
		}
		if got != tc.verb {
			t.Errorf("%s: got %q, want %q", name, got, tc.verb)
		}
	}
}

func TestTransactionsFit(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, largest := range []int{0, 5000, maxValue} {
		var ops []api.TxnOp
		for range 2 * api.MaxTxnOps {
			ops = append(ops, api.TxnOp{Key: strings.Repeat("<", random.IntN(maxKey)), Value: make([]byte, random.IntN(largest+1))})
		}
		all := transactions(ops)
		for _, txn := range all {
			var body []map[string]api.TxnOp
			for _, op := range txn {
				body = append(body, map[string]api.TxnOp{"KV": op})
			}
			if encoded, _ := json.Marshal(body); len(encoded) > api.MaxTxnBytes || len(txn) > api.MaxTxnOps {
				t.Errorf("a transaction has %d operations and %d bytes", len(txn), len(encoded))
			}
		}
		if n := len(slices.Concat(all...)); n != len(ops) || (largest == 0 && len(all) != 2) {
			t.Errorf("values of up to %d bytes: %d transactions have %d operations", largest, len(all), n)
		}
	}
}

func TestOversized(t *testing.T) {
	for _, tc := range []struct {
		keys, keyBytes, valueBytes int
		refused                    bool
	}{
		{kvdata.MaxKeys, maxKey, 0, false}, {kvdata.MaxKeys + 1, 9, 0, true}, {1, maxKey + 1, 0, true},
		{kvdata.MaxBytes / maxValue, 9, maxValue, false}, {kvdata.MaxBytes/maxValue + 1, 9, maxValue, true}, {1, 9, maxValue + 1, true},
	} {
		values := map[string]string{}
		for i := range tc.keys {
			values[fmt.Sprintf("%0*d", tc.keyBytes, i)] = strings.Repeat("v", tc.valueBytes)
		}
		if why := oversized(values); (why != "") != tc.refused {
			t.Errorf("%+v: %q", tc, why)
		}
	}
}

// What a refresh shows needs no write, and is all deleted with a tainted resource.
func TestShownKeysAreUnchanged(t *testing.T) {
	var current []api.KVPair
	for _, text := range []string{"", "a", `"a"`, "\u00e9", "e\u0301", `"e\u0301"`, "\xff"} {
		current = append(current, api.KVPair{Key: "p/" + text, Value: []byte(text), ModifyIndex: 1})
	}
	m := model{Prefix: types.StringValue("p/")}
	shown := m.show(current)
	if ops, err := changes(current, shown, m.values()); err != nil || len(ops) > 0 {
		t.Errorf("got the operations %+v, %v", ops, err)
	}
	if got := m.unchanged(current); len(got) != len(current) {
		t.Errorf("only these keys are recognized: %v", got)
	}
}
