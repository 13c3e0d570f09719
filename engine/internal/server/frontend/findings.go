// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

// exportFindings makes the metrics report the status that the handlers of cfg serve.
func (f *Frontend) exportFindings(cfg wiring.Config) {
	view := func() clusterstatus.View { return clusterstatus.OwnView(cfg.Backend.Stores()) }
	if cfg.Surveyor != nil {
		view = cfg.Surveyor.View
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
