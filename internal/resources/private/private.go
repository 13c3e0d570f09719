// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package private keeps JSON values in Terraform's private state of a resource.
package private

import (
	"context"
	"encoding/json"

	"github.com/hashicorp/terraform-plugin-framework/diag"
)

// Keys that clusters and pools both use.
const (
	// BaselineKey has the last observation.
	BaselineKey = "baseline"
	// ApprovedKey passes the planned operations from ModifyPlan to Update.
	ApprovedKey = "operations"
)

// State is the framework's private state.
type State interface {
	GetKey(ctx context.Context, key string) ([]byte, diag.Diagnostics)
	SetKey(ctx context.Context, key string, value []byte) diag.Diagnostics
}

// Load reads a key of the private state. It returns false if the key is missing, as in a state that was written before the key existed.
func Load[T any](ctx context.Context, from State, key string, ds *diag.Diagnostics) (v T, ok bool) {
	b, d := from.GetKey(ctx, key)
	ds.Append(d...)
	if len(b) == 0 {
		return v, false
	}
	if err := json.Unmarshal(b, &v); err != nil {
		ds.AddError("The state cannot be read", "The private key "+key+" is corrupt: "+err.Error())
	}
	return v, true
}

// Store writes a key of the private state.
func Store[T any](ctx context.Context, in State, key string, v T, ds *diag.Diagnostics) {
	b, err := json.Marshal(v)
	if err != nil {
		ds.AddError("The state cannot be written", err.Error())
		return
	}
	ds.Append(in.SetKey(ctx, key, b)...)
}
