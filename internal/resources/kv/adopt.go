// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// adoption is what a resource may do with a version of its key that is not recorded in the state.
type adoption int

const (
	foreign   adoption = iota // another client wrote it
	same                      // it already has the configured value
	overwrite                 // it was restored, with another value
)

// adoptionOf decides whether a resource may adopt an existing key. The parameter restored is from
// env.Adoptions.Adoptable. A key is adopted if no client has changed it since the restore, or if it already has the configured value,
// because an interrupted apply may have written it.
func adoptionOf(restored *api.Restored, m *model, pair api.KVPair) adoption {
	value, err := m.bytes()
	switch {
	case restored == nil || err != nil:
		return foreign
	case bytes.Equal(pair.Value, value) && pair.Flags == uint64(m.Flags.ValueInt64()):
		return same
	case restored.HasKey(m.Partition.ValueString(), pair.ModifyIndex):
		return overwrite
	}
	return foreign
}

func (m *model) object() env.Object {
	return env.KeyObject(m.ClusterID.ValueString(), m.Partition.ValueString(), m.Key.ValueString())
}

// restored is env.Adoptions.Adoptable for the key's cluster.
func (r *Resource) restored(ctx context.Context, m *model) (*api.Restored, error) {
	c, err := r.client(ctx, m)
	if err != nil {
		return nil, err
	}
	return r.env.Adopted.Adoptable(ctx, c)
}

// writeOrAdopt is like write, but also replaces a version that came from the cluster's initial restore.
func (r *Resource) writeOrAdopt(ctx context.Context, m *model, index uint64, ds *diag.Diagnostics) error {
	if err := r.write(ctx, m, index); !errors.Is(err, errConflict) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	restored, err := r.restored(ctx, m)
	if err != nil {
		return err
	}
	if restored == nil {
		return errConflict
	}
	pair, err := r.get(ctx, m)
	if errors.Is(err, api.ErrNotFound) { // the snapshot is older than the key
		return r.write(ctx, m, 0)
	}
	if err != nil {
		return err
	}
	how := adoptionOf(restored, m, pair)
	if how == foreign || !r.env.Adopted.Add(m.object()) {
		return errConflict
	}
	if err := r.write(ctx, m, pair.ModifyIndex); err != nil {
		return err
	}
	if how == overwrite {
		ds.Append(diags.Warning(problem.Error{Field: "key", What: "A restored key was overwritten",
			Why: fmt.Sprintf("%q had another value in the snapshot, and now has the configured one", m.Key.ValueString())}))
	}
	return nil
}
