// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Enforcement is how the servers treat the tokens with which nodes write their services to the catalog. Its values are sent
// to client nodes.
type Enforcement string

// The values of Enforcement.
const (
	// NotEnforced means that ACLs are disabled, or that the operator has set kv.SettingEnforceAgentTokens to false.
	NotEnforced Enforcement = ""
	// NotEnforcedYet means that the cluster predates the setting, and the operator has not chosen a value.
	NotEnforcedYet Enforcement = "not-yet"
	Enforced       Enforcement = "enforced"
)

// EnforcementOf returns the Enforcement of a cluster whose ACLs are enabled.
func EnforcementOf(s kv.Settings) Enforcement {
	if s.Enabled(kv.SettingEnforceAgentTokens) {
		return Enforced
	}
	if _, chosen := s.Set[kv.SettingEnforceAgentTokens]; chosen {
		return NotEnforced
	}
	return NotEnforcedYet
}

// Refused reports whether an error means that a token is unknown or lacks a permission.
func Refused(err error) bool { return errors.Is(err, ErrDenied) || errors.Is(err, ErrUnknown) }
