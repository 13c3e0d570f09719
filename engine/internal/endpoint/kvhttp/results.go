// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// resultFactor is the memory of a transaction's results with their JSON, per byte of results.
	resultFactor = 3
	// maxRowBytes is the largest node, service or check.
	maxRowBytes = 64 << 10
)

// maxResultBytes returns the most that the values in the results of a transaction can occupy. A lower valueLimit than the
// default does not count, because it does not shrink the values that are already stored.
func maxResultBytes(ops []kv.TxnOp, valueLimit int64) (bytes int) {
	for i := range ops {
		switch verb := ops[i].Verb; {
		case verb == kv.VerbGetTree:
			return kv.MaxTxnAnswer
		case verb == kv.VerbGet, verb == kv.VerbGetOrEmpty:
			bytes += max(int(valueLimit), kv.MaxValueBytes)
		case !verb.Writes():
			bytes += maxRowBytes
		}
	}
	return min(bytes, kv.MaxTxnAnswer)
}

// transactCharged runs a transaction when it is its client's turn, and charges the results before they are encoded.
func (e *Endpoints) transactCharged(w http.ResponseWriter, r *http.Request, p *request.Params, cmd kv.Command, ops []kv.TxnOp, writes bool) (answer []byte, err error) {
	err = e.guard.Produce(r.Context(), maxResultBytes(ops, e.guard.Restrictions.ValueLimit()), func() (err error) {
		answer, err = e.transact(w, r, p, cmd, writes)
		switch {
		case err != nil:
			return err
		case writes: // the request has had its effect, so it cannot be refused
			return admission.Require(w, resultFactor*len(answer))
		}
		return admission.Reserve(w, resultFactor*len(answer))
	})
	return answer, err
}
