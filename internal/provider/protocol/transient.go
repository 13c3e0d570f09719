// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package protocol

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// stepsAttribute describes one apply rather than the resource.
const stepsAttribute = "planned_operations"

// StateObserver is a provider that is told of each resource that Terraform loads from the state, even without a refresh.
type StateObserver interface {
	Loaded(ctx context.Context, typeName string, state tftypes.Value)
}

// UpgradeResourceState empties the steps of the last apply, so that a plan shows only its own. An apply cannot do that,
// because it must return what was planned, and if a refresh did, Terraform would report drift. Terraform makes this call
// whenever it loads a state, and compares the refresh with its result. The framework has no hook for it while the schema's
// version is unchanged.
func (s *server) UpgradeResourceState(ctx context.Context, req *tfprotov6.UpgradeResourceStateRequest) (*tfprotov6.UpgradeResourceStateResponse, error) {
	resp, err := s.ProviderServer.UpgradeResourceState(ctx, req)
	if err != nil || resp.UpgradedState == nil {
		return resp, err
	}
	_, kind := s.schemas.resources[req.TypeName]()
	state, err := resp.UpgradedState.Unmarshal(kind)
	if err != nil {
		return nil, fmt.Errorf("decode the state: %w", err)
	}
	if observer, ok := s.provider.(StateObserver); ok {
		observer.Loaded(ctx, req.TypeName, state)
	}
	var attributes map[string]tftypes.Value
	err = state.As(&attributes)
	if err != nil {
		return nil, fmt.Errorf("decode the state: %w", err)
	}
	steps, has := attributes[stepsAttribute]
	if !has {
		return resp, nil
	}
	attributes[stepsAttribute] = tftypes.NewValue(steps.Type(), []tftypes.Value{})
	*resp.UpgradedState, err = tfprotov6.NewDynamicValue(kind, tftypes.NewValue(kind, attributes))
	return resp, err
}
