// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"maps"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// This file reads the settings that releases up to 0.6.0 stored. In those releases, an unset setting was false if the cluster
// was founded before the setting existed. Most such settings now simply have their default. For two of them, that would do
// harm: the history would keep the old values of secrets, and servers would refuse services that have no token. The first leader
// therefore stores their values explicitly. Until then they read as false, as they do on the servers of 0.6.0.

var implicitSettings = []string{settings.EnforceAgentTokens, settings.History}

// predates reports whether name is among implicitSettings, and the cluster was founded before that setting existed.
func (s Settings) predates(name string) bool {
	return name == settings.EnforceAgentTokens && s.Founded < formatlevel.V9 || name == settings.History && s.Founded < formatlevel.V14
}

// implicitlyFalse reports whether a setting is false, although its value is not stored yet.
func (s Settings) implicitlyFalse(name string) bool {
	_, set := s.Set[name]
	return !set && s.predates(name)
}

// Conversion returns the change that brings the settings of an older cluster up to date. It is empty once it has been applied.
// The partition must have reached formatlevel.Floor.
func (s Settings) Conversion() map[string]*string {
	change := map[string]*string{}
	if s.implicitlyFalse(settings.History) {
		change[settings.History] = new("false")
	}
	if s.implicitlyFalse(settings.EnforceAgentTokens) {
		// Only a node knows the tokens of its services, and a stopped client node is not even in the catalog. A server can
		// therefore tell that no service would be refused only if ACLs are disabled.
		change[settings.EnforceAgentTokens] = new(strconv.FormatBool(!s.Enabled(settings.ACL)))
	}
	if s.Set[settings.ExactRules] == "false" { // it has no effect, and must not be reported as if it had
		change[settings.ExactRules] = new("true")
	}
	return change
}

// explicitResets returns a change that stores the default of acl.enforce_agent_tokens if its reset would make it implicitly false
// again. A reset of the history does make it false, because an apply of 0.6.0 resets it whenever the configuration omits it.
func (s Settings) explicitResets(change map[string]*string) map[string]*string {
	const name = settings.EnforceAgentTokens
	if value, changed := change[name]; changed && value == nil && s.predates(name) {
		change = maps.Clone(change)
		change[name] = new("true")
	}
	return change
}

// LeftTokensUnenforced reports whether a cluster that predates acl.enforce_agent_tokens has ACLs, and has not enabled it.
func (s Settings) LeftTokensUnenforced() bool {
	return s.predates(settings.EnforceAgentTokens) && s.Enabled(settings.ACL) && !s.Enabled(settings.EnforceAgentTokens)
}
