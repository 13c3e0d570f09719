// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package defaults decides the values that a configuration omits, for the attributes whose default has changed since a
// release. The provider, holdfast cluster, the host agent and the engine all follow its one rule: whatever runs with the
// former default keeps it, and everything else gets the current one. An upgrade therefore changes no behavior.
//
// The defaults of cluster settings are in package settings, because the cluster's log records which of them apply.
package defaults

import "github.com/holdfastdb/terraform-provider-holdfast/engine/options"

// Generation numbers the current defaults. An engine without a host agent has no other record of its past, so it writes
// this number into each store that it creates. Releases up to 0.5.0 wrote none.
const Generation = 1

// week is long enough to notice on Monday what was deleted on Friday, also after a holiday.
const week = "168h"

// Current is what a cluster or a node runs with. It is the zero value for a new one.
type Current struct {
	FailoverMode string
	Backup       *options.Backup // nil without scheduled backups
	// StrictProfile means that the profile consul checks the Host header, and requires a role in the certificate of every node.
	StrictProfile bool
}

// OfGeneration returns what a store of the given generation ran with, if its configuration omitted every attribute.
func OfGeneration(generation int) Current {
	if generation >= Generation {
		return Current{}
	}
	return Current{FailoverMode: options.Disabled, Backup: &options.Backup{RetainCount: options.DefaultRetainCount}, StrictProfile: true}
}

// Mode returns the failover mode of a server with the given disks, if its configuration names none.
func (c Current) Mode(stores int, sideDisk bool) string {
	switch {
	case c.FailoverMode == options.Disabled: // enabling it needs a restart
		return options.Disabled
	case stores > 1:
		return options.AmongStores
	case sideDisk:
		return options.SideDisk
	}
	return options.Disabled
}

// RetainAge returns the retain_age of a schedule that sets neither retain_age nor retain_count. It is empty for an existing
// schedule that keeps only the default number of backups, because a week would multiply its storage.
func (c Current) RetainAge() string {
	if b := c.Backup; b != nil && b.RetainAge == "" && b.RetainCount == options.DefaultRetainCount {
		return ""
	}
	return week
}
