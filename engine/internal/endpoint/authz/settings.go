// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"maps"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// RefuseSecretNames refuses a change of settings that has a token's secret in place of its accessor ID. Both look alike, and the
// names of settings appear in the audit log and the timeline. A current setting can still be changed or reset.
func (g *Guard) RefuseSecretNames(ctx context.Context, change map[string]*string, current map[string]string) error {
	for name := range change {
		if _, exists := current[name]; exists {
			continue
		}
		id, namesToken := strings.CutPrefix(name, settings.TokenRate)
		if !namesToken && g.hasSecret(name) {
			return request.BadRequest("the name of the setting contains the secret of a token")
		}
		if !namesToken {
			continue
		}
		id = strings.ToLower(strings.TrimSpace(id)) // the audit log also has invalid names
		if accessor := g.accessor(ctx, id, true); accessor != "" && accessor != id {
			return request.BadRequest("the name of the setting contains the secret of a token: use its accessor ID, as in %s", settings.TokenRate+accessor)
		}
	}
	return nil
}

// RefuseAuthorities refuses a change that would make the cluster trust an enrollment authority. A client may only retire or drop one.
func RefuseAuthorities(change map[string]*string) error {
	for name, value := range change {
		if value != nil && settings.IsAuthorityCertificate(name) {
			return request.BadRequest("only servers add enrollment authorities: to replace them, run `holdfast tls authority rotate`")
		}
	}
	return nil
}

// ReadableSettings omits the settings whose names the caller may not read. Releases up to 0.4.0 accepted a name with a secret,
// which only a caller that can reset it sees.
func (g *Guard) ReadableSettings(ctx context.Context, s api.Settings) (api.Settings, error) {
	if g.Setup.IsOwner(secretIn(ctx)) {
		return s, nil
	}
	id, err := g.Identity(ctx)
	if err != nil || id.May(aclrules.Operator, "", aclrules.Write) {
		return s, err
	}
	readable := func(name *string) bool { return mayReadNameOf(id, *name) && !g.hasSecret(*name) }
	return filterSettings(ctx, s, readable), nil
}

// WithoutSecretNames omits the settings whose names contain a secret.
func (g *Guard) WithoutSecretNames(ctx context.Context, s api.Settings) api.Settings {
	return filterSettings(ctx, s, func(name *string) bool { return !g.hasSecret(*name) })
}

func filterSettings(ctx context.Context, s api.Settings, readable func(name *string) bool) api.Settings {
	s.Set = FilterReadable(ctx, s.Set, readable)
	s.Settings = maps.Clone(s.Settings)
	maps.DeleteFunc(s.Settings, func(name, _ string) bool { return !readable(&name) })
	return s
}
