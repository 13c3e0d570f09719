// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package observe reads the current state of a cluster. It queries all agents in parallel, and the engines' API for
// cluster-wide state. It is read-only, stateless and independent of Terraform. A node that does not respond in time is
// reported as unreachable, not as an error.
package observe
