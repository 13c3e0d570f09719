// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package offline

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/salvage"
)

type (
	// SalvageOptions select what Salvage reads.
	SalvageOptions = salvage.Options
	// Salvaged is the data that Salvage has recovered, and a report of what is missing.
	Salvaged = salvage.Result
	// SalvagedPartition is the report on one partition.
	SalvagedPartition = salvage.Partition
)

// Salvage reads what is intact in the stores of a stopped server, and changes nothing in them.
func Salvage(ctx context.Context, o SalvageOptions) (*Salvaged, error) { return salvage.Read(ctx, o) }
