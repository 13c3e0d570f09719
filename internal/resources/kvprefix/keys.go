// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvprefix

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/kvdata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// requestTimeout bounds the listing, and each transaction.
const requestTimeout = 30 * time.Second

// withKeys calls use with a client of the cluster and the keys that the prefix has now.
func (r *Resource) withKeys(ctx context.Context, m *model, use func(*api.Client, []api.KVPair) error) error {
	if r.env.HidesValues(m.target()) {
		return &problem.Cause{What: "with read_only, the agents do not list keys",
			Next: "Replace location with endpoints, and give the provider a token that may read these keys."}
	}
	listing, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c, err := r.env.Client(listing, m.target())
	if err != nil {
		return err
	}
	c.AuthorizeAll()
	current, err := kvdata.List(listing, c, m.Prefix.ValueString(), api.Read{Consistency: api.Consistent, Partition: m.Partition.ValueString()})
	if err == nil {
		err = use(c, current)
	}
	return r.env.Explain(m.target(), err)
}

// write makes the prefix hold the wanted keys. It keeps shown current, also if a later transaction fails.
func (m *model) write(ctx context.Context, c *api.Client, current []api.KVPair, shown versions, want map[string]string) error {
	ops, err := changes(current, shown, want)
	if err != nil {
		return err
	}
	for _, txn := range transactions(ops) {
		bounded, cancel := context.WithTimeout(ctx, requestTimeout)
		written, err := c.Txn(bounded, txn, m.Partition.ValueString())
		cancel()
		if err != nil {
			return err
		}
		for _, op := range txn {
			delete(shown, op.Key)
		}
		for _, pair := range written {
			shown[pair.Key] = pair.ModifyIndex
		}
	}
	return nil
}

// show copies the current keys into the model, and returns their versions.
func (m *model) show(current []api.KVPair) versions {
	values, shown := map[string]attr.Value{}, versions{}
	for _, pair := range current {
		name := strings.TrimPrefix(pair.Key, m.Prefix.ValueString())
		values[encodeName(name)] = types.StringValue(encodeValue(pair.Value))
		shown[pair.Key] = pair.ModifyIndex
	}
	m.Values = types.MapValueMust(types.StringType, values)
	return shown
}

// unchanged returns the versions of the keys that have the model's values.
func (m *model) unchanged(current []api.KVPair) versions {
	values, found := m.values(), versions{}
	for _, pair := range current {
		if value, ok := values[pair.Key]; ok && value == encodeValue(pair.Value) {
			found[pair.Key] = pair.ModifyIndex
		}
	}
	return found
}

func (m *model) object(key string) env.Object {
	return env.KeyObject(m.ClusterID.ValueString(), m.Partition.ValueString(), key)
}

// adopt returns the versions of the existing keys that a new resource takes over, by the rules of holdfast_kv.
func (r *Resource) adopt(ctx context.Context, c *api.Client, m *model, current []api.KVPair, ds *diag.Diagnostics) (versions, error) {
	adopted := versions{}
	if len(current) == 0 {
		return adopted, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	restored, err := r.env.Adopted.Adoptable(ctx, c)
	if err != nil {
		return nil, err
	}
	want := m.values()
	overwrites := false
	for _, pair := range current {
		value, wanted := want[pair.Key]
		same := restored != nil && wanted && value == string(pair.Value)
		if (!same && !restored.HasKey(m.Partition.ValueString(), pair.ModifyIndex)) || (wanted && !r.env.Adopted.Add(m.object(pair.Key))) {
			return nil, &problem.Error{Field: "prefix", What: "The prefix already has keys",
				Why: fmt.Sprintf("another client wrote %q, which this resource would overwrite or delete", pair.Key),
				Next: fmt.Sprintf("Import it with the ID %s%s:LOCATION#%s, or use another prefix. Nothing was changed.",
					partitionImport, m.Partition.ValueString(), m.Prefix.ValueString())}
		}
		if wanted {
			adopted[pair.Key] = pair.ModifyIndex
			overwrites = overwrites || !same
		}
	}
	if overwrites {
		ds.AddWarning("Restored keys are overwritten", fmt.Sprintf("Keys below %s had other values in the snapshot, and get the configured ones.", m.Prefix))
	}
	return adopted, nil
}
