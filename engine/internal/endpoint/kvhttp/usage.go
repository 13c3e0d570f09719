// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"errors"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

// watches reports whether a read of keys may wait for a change.
func watches(p *request.Params) bool {
	return strings.TrimLeft(p.Index, "0") != "" || p.Wait != "" && strings.TrimLeft(p.Since, "0") != ""
}

// countTxn attributes a transaction and its outcome to the prefixes of its keys.
func (e *Endpoints) countTxn(ops []request.TxnOp, err error) {
	keys := make([]string, 0, 8)
	for i := range ops {
		if op := ops[i].KV; op != nil {
			keys = append(keys, op.Key)
		}
	}
	_, limited := errors.AsType[*budget.Refusal](err)
	e.node.Usage.Prefixes().Transaction(keys, limited || errors.Is(err, admission.ErrQuota))
}
