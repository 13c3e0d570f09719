// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// exportFindings makes the metrics report the status that the handlers of cfg serve.
func (f *Frontend) exportFindings(cfg wiring.Config) {
	var view func() clusterstatus.View
	switch {
	case cfg.Surveyor != nil:
		view = cfg.Surveyor.View
	case cfg.ClientNode:
		view = func() clusterstatus.View { return clusterstatus.ClientView(cfg.Backend.Stores()) }
	default:
		view = func() clusterstatus.View { return clusterstatus.PendingView(cfg.Backend.Stores()) }
	}
	f.statusView.Store(&view)
}

// readFindings is telemetry.Names.Computed.
func (f *Frontend) readFindings(ctx context.Context) []telemetry.Reading {
	view := f.statusView.Load()
	if view == nil {
		return nil
	}
	return f.findings.Read(ctx, *view)
}
