// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import "github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"

// SetRates replaces the node's request rates with Read, Write and Permissive of l. The other limits need a restart.
func (c *Client) SetRates(l admission.Limits) { c.front.SetRates(l) }
