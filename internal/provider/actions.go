// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/action"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/snapshot"
)

// Actions implements provider.ProviderWithActions. Terraform before 1.14 ignores them.
func (p *holdfast) Actions(context.Context) []func() action.Action {
	return []func() action.Action{snapshot.NewAction}
}
