// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvprefix

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// versions are the modify indexes of the keys that a plan has shown. No other version is overwritten or deleted.
type versions map[string]uint64

// changes returns the operations that turn the current keys into the wanted ones, with the deletions last. It leaves the keys
// that are neither shown nor wanted to the next plan.
func changes(current []api.KVPair, shown versions, want map[string]string) ([]api.TxnOp, error) {
	var writes, deletions []api.TxnOp
	missing := maps.Clone(want)
	maps.DeleteFunc(missing, func(_, value string) bool { return value == binaryValue })
	for _, pair := range current {
		delete(missing, pair.Key)
		value, wanted := want[pair.Key]
		index, known := shown[pair.Key]
		switch {
		case wanted && value == string(pair.Value), value == binaryValue, !wanted && !known:
		case index != pair.ModifyIndex:
			return nil, &problem.Error{Field: "values", What: "Another client changed a key",
				Why:  fmt.Sprintf("%q was written after the plan was created, and applying would discard that change", pair.Key),
				Next: "Plan again, review the changes, and apply. Nothing was changed."}
		case wanted:
			writes = append(writes, api.TxnOp{Verb: api.VerbCAS, Key: pair.Key, Value: []byte(value), Flags: pair.Flags, Index: index})
		default:
			deletions = append(deletions, api.TxnOp{Verb: api.VerbDeleteCAS, Key: pair.Key, Index: index})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(missing)) {
		writes = append(writes, api.TxnOp{Verb: api.VerbCAS, Key: key, Value: []byte(missing[key])})
	}
	return append(writes, deletions...), nil
}

// transactions divides operations into as few transactions as their order allows.
func transactions(ops []api.TxnOp) (all [][]api.TxnOp) {
	const framing = len(`[{"KV":}]`)
	size := 0
	for _, op := range ops {
		encoded, _ := json.Marshal(op) // strings and numbers only
		added := len(encoded) + framing
		if len(all) == 0 || len(all[len(all)-1]) == api.MaxTxnOps || size+added > api.MaxTxnBytes {
			all = append(all, nil)
			size = 0
		}
		all[len(all)-1] = append(all[len(all)-1], op)
		size += added
	}
	return all
}
