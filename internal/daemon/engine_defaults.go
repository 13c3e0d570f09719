// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/defaults"
)

// fillDefaults sets the failover mode and the retention of backups of a server whose configuration omits them.
func fillDefaults(f *engineconfig.File) {
	if isClient(f) || firstStore(f).ID != "" { // a host agent writes the IDs, and every other value too
		return
	}
	if f.WALFailover == "" && len(f.Stores) > 1 { // a side disk is named only together with its mode
		f.WALFailover = defaults.FailoverMode(len(f.Stores), false)
	}
	if b := f.Backup; b != nil && b.RetainCount == 0 && b.RetainAge == "" {
		b.RetainAge = defaults.RetainAge
	}
}

func isClient(f *engineconfig.File) bool { return f.Server != nil && !*f.Server }

func firstStore(f *engineconfig.File) engineconfig.Store {
	if len(f.Stores) > 0 {
		return f.Stores[0]
	}
	return engineconfig.Store{Path: f.DataDir}
}
