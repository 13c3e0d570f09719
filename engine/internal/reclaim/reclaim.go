// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package reclaim has moved to the module's internal folder. It remains until its callers import that package.
package reclaim

import "github.com/holdfastdb/terraform-provider-holdfast/internal/reclaim"

// After calls reclaim.After.
func After(remove func() error, names ...string) error { return reclaim.After(remove, names...) }
