// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lifecycle"
)

var optionLifecycles = sync.OnceValue(lifecycle.Of[options.Options])

// unsupportedOptions returns the attributes that are set in options, and that a binary of the given release lacks.
func unsupportedOptions(table lifecycle.Table[options.Options], binary build.Release, options options.Options) []string {
	unset := new(agentapi.Spec).WithDefaults()
	set := (&agentapi.Spec{Options: options}).WithDefaults()
	var unsupported []string
	for _, c := range agentapi.Diff(unset, set) {
		option, ok := table.Find(c.Attribute)
		if ok && binary < option.Since {
			unsupported = append(unsupported, c.Attribute)
		}
	}
	return unsupported
}

// neverRestarts reports whether an attribute is an option that changes without a restart.
func neverRestarts(attribute string) bool {
	option, ok := optionLifecycles().Find(attribute)
	return ok && option.Reloadable
}
