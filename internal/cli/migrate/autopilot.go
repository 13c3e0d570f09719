// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// autopilotChanges returns the settings that give Holdfast the autopilot configuration of Consul. A setting that an operator
// has set explicitly is kept, and so is one for which Consul's value is not valid. kept describes those.
func autopilotChanges(from api.Autopilot, to api.Settings) (changes map[string]*string, kept []string) {
	changes = map[string]*string{}
	for _, s := range []struct{ name, value string }{
		{settings.CleanupDeadServers, strconv.FormatBool(from.CleanupDeadServers)},
		{settings.LastContactThreshold, from.LastContactThreshold},
		{settings.MaxTrailingLogs, strconv.FormatUint(from.MaxTrailingLogs, 10)},
		{settings.StabilizationTime, from.ServerStabilizationTime},
	} {
		if to.Settings[s.name] == s.value {
			continue
		}
		if _, err := kv.ParseSetting(s.name, s.value); err != nil || slices.Contains(to.Set, s.name) {
			kept = append(kept, fmt.Sprintf("%s is %s in Consul, and is not copied: `holdfast settings get` shows the value in Holdfast.", s.name, s.value))
			continue
		}
		changes[s.name] = &s.value
	}
	return changes, kept
}

// autopilotNote returns the entry of Report.NotCopied for the migrations in which copyAutopilot does nothing.
func autopilotNote(from, to *Info) []string {
	switch {
	case to.Product == Consul:
		return []string{"The autopilot configuration: set it with consul operator autopilot set-config"}
	case from.Product != Consul:
		return []string{"The autopilot configuration: set it with holdfast settings set"}
	}
	return nil
}

// copyAutopilot copies the autopilot configuration from Consul to Holdfast. No client depends on it, so a failure is only
// a warning.
func (r *runner) copyAutopilot(ctx context.Context) {
	source, fromConsul := r.source.(*consul)
	target, toHoldfast := r.target.(*holdfast)
	if !fromConsul || !toHoldfast || r.Online {
		return
	}
	const settingsPath = "/v1/operator/settings"
	var from api.Autopilot
	var to api.Settings
	_, err := source.get(ctx, "/v1/operator/autopilot/configuration", &from)
	if err == nil {
		_, err = target.get(ctx, settingsPath, &to)
	}
	if err == nil {
		changes, kept := autopilotChanges(from, to)
		r.report.Warnings = append(r.report.Warnings, kept...)
		if len(changes) > 0 && !r.DryRun {
			r.progress("Copying the autopilot configuration")
			err = target.send(ctx, http.MethodPut, settingsPath, api.SettingsChange{Settings: changes}, nil)
		}
	}
	if err != nil {
		r.report.Warnings = append(r.report.Warnings, fmt.Sprintf("The autopilot configuration is not copied: %v. Set it with `holdfast settings set`.", err))
	}
}
