// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Mode holds the cluster settings on which decisions depend.
type Mode struct {
	// Allows is the default policy "allow".
	Allows bool
	// Exact is kv.SettingExactRules: no request is allowed that Consul denies. Without it, names match in any letter case,
	// global-management overrides all other rules, and some listings need fewer permissions.
	Exact bool
	// KeyList is kv.SettingKeyListPolicy: listing keys needs the access List on the prefix.
	KeyList bool
}

func modeOf(s kv.Settings, allows bool) Mode {
	return Mode{Allows: allows, Exact: s.Enabled(kv.SettingExactRules), KeyList: s.Enabled(kv.SettingKeyListPolicy)}
}

// Mode returns the settings with which the identity was resolved. It is zero for an identity that does not depend on them.
func (i *Identity) Mode() Mode {
	if i == nil || i.rules == nil {
		return Mode{}
	}
	return i.rules.mode
}

// CheckList returns an error if the identity may not list the keys with a prefix. The caller must still omit the keys that
// it may not read.
func (i *Identity) CheckList(prefix string) error {
	if !i.Mode().KeyList {
		return nil
	}
	return i.Check(Key, prefix, List)
}

// IgnoringCase returns the identity with rules that match in any letter case, for a name whose spelling is not known.
func (i *Identity) IgnoringCase() *Identity {
	m := i.Mode()
	if !m.Exact {
		return i
	}
	folding := *i
	m.Exact = false
	folding.rules = i.rules.in(m)
	return &folding
}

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
