// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// RefuseSecretNames refuses a change of settings that has a token's secret in place of its accessor ID. Both look alike, and the
// names of settings appear in the audit log and the timeline. A current setting can still be changed or reset.
func (g *Guard) RefuseSecretNames(ctx context.Context, change map[string]*string, current map[string]string) error {
	for name := range change {
		id, namesToken := strings.CutPrefix(name, settings.TokenRate)
		if _, exists := current[name]; exists || !namesToken {
			continue
		}
		id = strings.ToLower(strings.TrimSpace(id)) // the audit log also has invalid names
		if accessor := g.accessor(ctx, id, true); accessor != "" && accessor != id {
			return request.BadRequest("the name of the setting contains the secret of a token: use its accessor ID, as in %s", settings.TokenRate+accessor)
		}
	}
	return nil
}
