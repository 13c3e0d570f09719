// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// releaseOfLevel names the first release of each level that introduced a strict default.
var releaseOfLevel = map[uint64]string{9: "0.3.0"}

// settingsList describes the settings for the documentation. It uses sentences because each attribute is rendered as a
// list item, and a table would end the list.
func settingsList() string {
	var all []string
	for _, s := range settings.All {
		if s.Strict != "" {
			s.Help += "; " + s.Strict + " in clusters created by " + releaseOfLevel[s.Level] + " or later"
		}
		fallback := "default " + s.Default(false)
		if s.Default(true) != s.Default(false) {
			fallback += ", with failover on " + s.Default(true)
		}
		values := shortDuration(s.Min) + " to " + shortDuration(s.Max)
		if s.Choices != nil {
			values = strings.Join(s.Choices, " or ")
		}
		all = append(all, fmt.Sprintf("`%s`: %s (%s; %s).", s.Name, s.Help, fallback, values))
	}
	return strings.Join(all, " ")
}

// shortDuration formats a duration without trailing zero units, such as "1h" for "1h0m0s".
func shortDuration(d time.Duration) string {
	if d == 0 {
		return "0s"
	}
	return strings.TrimSuffix(strings.TrimSuffix(d.String(), "0s"), "0m")
}

type settingsValidator struct{}

func (settingsValidator) Description(context.Context) string {
	return "settings that the engine supports, with valid values"
}
func (v settingsValidator) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (settingsValidator) ValidateMap(_ context.Context, req validator.MapRequest, resp *validator.MapResponse) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() {
		return
	}
	elements := req.ConfigValue.Elements()
	for _, name := range slices.Sorted(maps.Keys(elements)) {
		v, ok := elements[name].(types.String)
		switch {
		case !ok || v.IsUnknown():
			continue
		case v.IsNull():
			resp.Diagnostics.AddAttributeError(req.Path.AtMapKey(name), "Invalid setting",
				fmt.Sprintf("settings[%q] is null.\n\nRemove it from the map to use its default.", name))
			continue
		}
		if p := spec.CheckSetting(name, v.ValueString()); p != nil {
			resp.Diagnostics.AddAttributeError(req.Path.AtMapKey(name), p.What, problem.Detail(*p))
		}
	}
}
