// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclrules

import (
	"errors"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// BuiltinPrefix starts the names of templates and of the newer built-in policies.
const BuiltinPrefix = "builtin/"

const (
	maxPolicyName = 128
	maxMethodName = 128
	maxName       = 256
)

var (
	policyRE   = lazyregexp.New(`^[A-Za-z0-9_-]+(/[A-Za-z0-9_-]*)?$`)
	wordRE     = lazyregexp.New(`^[A-Za-z0-9_-]+$`)
	identityRE = lazyregexp.New(`^[a-z0-9]([a-z0-9_-]*[a-z0-9])?$`)
	gatewayRE  = lazyregexp.New(`^[A-Za-z0-9_.-]+$`)
)

// A NameCheck returns nil for a valid name. Its error describes the valid names, and starts with "must".
type NameCheck func(name string) error

func require(valid bool, what string) error {
	if valid {
		return nil
	}
	return errors.New("must " + what)
}

// CheckPolicyReference is the NameCheck for any policy, including the built-in ones.
func CheckPolicyReference(name string) error {
	return require(len(name) <= maxPolicyName && policyRE.MatchString(name), "have 1 to 128 letters, digits, - and _, with at most one / after the first character")
}

// CheckPolicyName is the NameCheck for a policy that a user defines.
func CheckPolicyName(name string) error {
	if err := CheckPolicyReference(name); err != nil {
		return err
	}
	return require(!strings.HasPrefix(name, BuiltinPrefix), "not start with "+BuiltinPrefix)
}

// CheckRoleName is the NameCheck for a role.
func CheckRoleName(name string) error {
	return require(len(name) <= maxName && wordRE.MatchString(name), "have 1 to 256 letters, digits, - and _")
}

// CheckMethodName is the NameCheck for an auth method.
func CheckMethodName(name string) error {
	return require(len(name) <= maxMethodName && wordRE.MatchString(name), "have 1 to 128 letters, digits, - and _")
}

// CheckIdentityName is the NameCheck for the service or node that a binding rule or a template grants.
func CheckIdentityName(name string) error {
	return require(len(name) <= maxName && identityRE.MatchString(name), "have 1 to 256 lowercase letters, digits, - and _, and start and end with a letter or digit")
}

func checkGatewayName(name string) error {
	return require(len(name) <= maxName && gatewayRE.MatchString(name), "have 1 to 256 letters, digits, dots, - and _")
}
