// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package explainhttp

import (
	"context"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// heldLockBytes is the size of a lock in memory or in JSON, without its key.
const heldLockBytes = 112

// list responds with the locks on the readable keys with a prefix.
func (e *Endpoints) list(w http.ResponseWriter, r *http.Request, p *request.Params, prefix string) error {
	ctx := r.Context()
	keys, _, err := e.guard.Keys(ctx, p.Partition, prefix, p.Consistency(), maxLag)
	if err != nil {
		return err
	}
	if keys.Rules() != "" { // whether or not a lock is hidden, so that the mark reveals nothing
		authz.MarkFiltered(ctx)
	}
	locks, size, err := collectLocks(ctx, w, keys)
	if err != nil {
		return err
	}
	return request.WriteResult(w, r, p, locks, size)
}

// collectLocks returns the locks and their size, which it charges to the response.
func collectLocks(ctx context.Context, w http.ResponseWriter, keys *authz.ReadableKeys) (locks []api.HeldLock, size int, err error) {
	work := cpugate.Begin(ctx)
	defer work.Done()
	visit := func() bool {
		err = work.Spend(keyEffort)
		return err == nil
	}
	locks = []api.HeldLock{}
	for lock := range keys.Locks(visit) {
		size += heldLockBytes + len(lock.Key)
		if len(locks) == cap(locks) { // the slice is about to double
			if err := admission.Reserve(w, 2*size); err != nil {
				return nil, 0, err
			}
		}
		locks = append(locks, lock)
	}
	return locks, size, err
}
