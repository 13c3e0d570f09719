// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"cmp"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// failoverProblems reports the engine's hung disks, and the logs that could not fail over if their disk hung.
func failoverProblems(engine *api.NodeStores) []agentapi.Problem {
	var all []agentapi.Problem
	now := time.Now()
	for _, f := range health.Disks(engine, now) {
		if f.Kind == health.FailoverOff && f.Severity == health.Notice {
			continue // the cluster's settings disable it
		}
		all = append(all, agentapi.Problem{What: f.Summary, Why: f.Detail, Next: f.Remedy, At: cmp.Or(f.Since, now), Beside: true, Kind: string(f.Kind)})
	}
	return all
}

// sharedDevices reports the stores whose log would fail over to its own device. It ignores directories whose disk is
// not mounted.
func sharedDevices(spec *agentapi.Spec, st *agentapi.Status, at time.Time) []agentapi.Problem {
	dirs := st.Stores
	if st.Side != nil {
		dirs = append(dirs[:len(dirs):len(dirs)], *st.Side)
	}
	var all []agentapi.Problem
	for _, s := range layout.SharedDevices(spec, func(path string) (name, number string) {
		for _, d := range dirs {
			if d.Path == path && onItsMount(spec, d) {
				return d.Device, d.MajMin
			}
		}
		return "", ""
	}) {
		all = append(all, agentapi.Problem{What: "failover has no separate disk", Why: s.String(), Next: "Put it on another disk, or set the mode to disabled.", At: at, Beside: true})
	}
	return all
}

// onItsMount reports whether a directory is on the mount that the spec requires.
func onItsMount(spec *agentapi.Spec, d agentapi.StoreStatus) bool {
	for _, w := range desiredDirectories(spec, storesRecord{}, false) {
		if w.Path == d.Path && w.Mount != "" {
			return d.Mountpoint == w.Mount
		}
	}
	return true
}
