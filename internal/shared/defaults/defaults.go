// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package defaults decides the values that a configuration omits, where they depend on its other attributes. The provider,
// holdfast cluster, the host agent and the engine all use it. The defaults of cluster settings are in package settings.
package defaults

import "github.com/holdfastdb/terraform-provider-holdfast/engine/options"

// RetainAge is the retain_age of a schedule that sets neither retain_age nor retain_count. A week is long enough to notice on
// Monday what was deleted on Friday, also after a holiday.
const RetainAge = "168h"

// FailoverMode returns the failover mode of a server with the given disks, if its configuration names none.
func FailoverMode(stores int, sideDisk bool) string {
	switch {
	case stores > 1:
		return options.AmongStores
	case sideDisk:
		return options.SideDisk
	}
	return options.Disabled
}
