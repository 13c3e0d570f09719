// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lifecycle"
)

var optionLifecycles = lifecycle.Of[agentapi.Options]()

// unknownRevision stands for an agent of any release.
const unknownRevision build.Revision = 0

// unsupportedOptions returns the attributes that are set in options, and that a binary of the given revision lacks.
func unsupportedOptions(binary build.Revision, options agentapi.Options) []string {
	unset := new(agentapi.Spec).WithDefaults()
	set := (&agentapi.Spec{Options: options}).WithDefaults()
	var unsupported []string
	for _, c := range agentapi.Diff(unset, set) {
		option, ok := optionLifecycles.Find(c.Attribute)
		if ok && binary < option.Since {
			unsupported = append(unsupported, c.Attribute)
		}
	}
	return unsupported
}

// restartingChanges returns the changes for which an agent of the given revision requires a restart. An older agent may
// require one for an option that this version reloads.
func restartingChanges(agent build.Revision, changes []agentapi.Change) []agentapi.Change {
	var restarting []agentapi.Change
	for _, c := range changes {
		if option, ok := optionLifecycles.Find(c.Attribute); ok {
			c.Restart = option.RestartsOn(agent)
		}
		if c.Restart {
			restarting = append(restarting, c)
		}
	}
	return restarting
}

// neverRestarts reports whether an attribute is an option that every release changes without a restart.
func neverRestarts(attribute string) bool {
	option, ok := optionLifecycles.Find(attribute)
	return ok && !option.RestartsOn(unknownRevision)
}

// reloadedOnlyAfter reports whether an attribute is an option that only agents newer than the given revision reload.
func reloadedOnlyAfter(agent build.Revision, attribute string) bool {
	option, ok := optionLifecycles.Find(attribute)
	return ok && option.Reloadable() && option.RestartsOn(agent)
}
