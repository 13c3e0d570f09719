// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// Mode holds the cluster settings on which decisions depend.
type Mode struct {
	// Allows is the default policy "allow".
	Allows bool
	// KeyList is settings.KeyListPolicy: listing keys needs the access List on the prefix.
	KeyList bool
}

func modeOf(s kv.Settings, allows bool) Mode {
	return Mode{Allows: allows, KeyList: s.Enabled(settings.KeyListPolicy)}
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
	return i.Check(aclrules.Key, prefix, aclrules.List)
}

// IgnoringCase returns the identity with rules that match in any letter case, for a name whose spelling is not known.
func (i *Identity) IgnoringCase() *Identity {
	if i == nil || i.rules == nil {
		return i
	}
	folding, rules := *i, *i.rules
	rules.anyCase = true
	folding.rules = &rules
	return &folding
}

// DenyingByDefault returns the identity under the default policy "deny".
func (i *Identity) DenyingByDefault() *Identity {
	if i == nil || i.rules == nil {
		return i
	}
	denying := *i
	denying.allows = false
	denying.rules = i.rules.in(Mode{KeyList: i.rules.mode.KeyList})
	return &denying
}

// Enforcement is how the servers treat the tokens with which nodes write their services to the catalog. Its values are sent
// to client nodes.
type Enforcement string

// The values of Enforcement.
const (
	// NotEnforced means that ACLs are disabled, or that settings.EnforceAgentTokens is false.
	NotEnforced Enforcement = ""
	// Enforced means that they need a token. Any other value counts as NotEnforced.
	Enforced Enforcement = "enforced"
)

// EnforcementOf returns the Enforcement of a cluster whose ACLs are enabled.
func EnforcementOf(s kv.Settings) Enforcement {
	if s.Enabled(settings.EnforceAgentTokens) {
		return Enforced
	}
	return NotEnforced
}

// Refused reports whether an error means that a token is unknown or lacks a permission.
func Refused(err error) bool { return errors.Is(err, ErrDenied) || errors.Is(err, ErrUnknown) }
