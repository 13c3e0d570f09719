// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider

import (
	"github.com/hashicorp/terraform-plugin-framework/provider"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// NewOn is like New, but uses the given platforms. A platform that the test does not use may be nil.
func NewOn(version string, local func(directory string) (platform.Platform, error), ssh func(Access, map[string]spec.Machine) (platform.Platform, error)) func() provider.Provider {
	return func() provider.Provider { return &holdfast{version: version, local: local, ssh: ssh} }
}
