// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import "github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"

// Error is the body of every response with a status of 400 or above.
type Error = problem.Cause
