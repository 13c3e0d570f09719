// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

// inService returns nil unless the partition's state must not be used for any request, in which case the error wraps
// contract.ErrNotReady. Every request for data calls it, so it must not block.
func (p *partition) inService() error {
	if p.quarantined.Load() != nil {
		return fmt.Errorf("%w: partition %q is %s: use another node", contract.ErrNotReady, p.name, quarantineReason)
	}
	if p.failure.Load() != nil {
		return fmt.Errorf("%w: partition %q has failed: use another node", contract.ErrNotReady, p.name)
	}
	return nil
}
