// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import "cmp"

// InstallHint returns instructions for obtaining the holdfast binary for arch, a GOARCH value. An empty arch means amd64.
func InstallHint(arch string) string {
	return "Get holdfast for Linux from https://github.com/holdfastdb/terraform-provider-holdfast/releases, or build it in the source: " +
		"CGO_ENABLED=0 GOOS=linux GOARCH=" + cmp.Or(arch, "amd64") + " go build -o holdfast ./cmd/holdfast."
}
