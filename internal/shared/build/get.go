// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import "cmp"

// Get says where a person gets the program holdfast for machines of an architecture, as Go names
// it; it may be empty, for those that are most common.
func Get(arch string) string {
	return "Get holdfast for Linux from https://github.com/holdfastdb/terraform-provider-holdfast/releases, or build it in the source: " +
		"CGO_ENABLED=0 GOOS=linux GOARCH=" + cmp.Or(arch, "amd64") + " go build -o holdfast ./cmd/holdfast."
}
