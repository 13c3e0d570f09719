// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// ErrQuota means that the data does not fit the target's quota.
var ErrQuota = errors.New("the data does not fit the quota")

func keyBytes(k *migrateproto.Key) int64 {
	return kv.EntryBytes(&kv.Entry{Key: string(k.Name), Value: k.Value})
}

// objectBytes estimates the size of an object's row.
func objectBytes(o *migrateproto.Object) int64 {
	text, _ := json.Marshal(o) // the request reports an error
	return kv.EntryBytes(&kv.Entry{Value: text})
}

// CheckQuota returns an error that wraps ErrQuota if a cluster cannot store growth more bytes.
func CheckQuota(usage api.DataUsage, growth int64) error {
	if usage.QuotaBytes == 0 || growth <= 0 || usage.Bytes+growth <= usage.QuotaBytes {
		return nil
	}
	const mib = 1 << 20
	return fmt.Errorf("%w: it adds about %.1f MiB to the %.1f MiB in the cluster, whose quota is %.1f MiB",
		ErrQuota, float64(growth)/mib, float64(usage.Bytes)/mib, float64(usage.QuotaBytes)/mib)
}

// quotaRefusal returns an error if the first copy would exceed the target's quota.
func (r *runner) quotaRefusal(growth int64) error {
	err := CheckQuota(r.to.Data, growth)
	if err == nil {
		return nil
	}
	next := "Give the target's servers more memory, raise limits.data_quota, or delete data."
	if r.pending != nil {
		next += " The target accepts no clients until the migration is complete, or until holdfast migrate -abort."
	}
	return &agentapi.Error{What: refused, Why: err.Error(), Next: next, Err: err}
}
