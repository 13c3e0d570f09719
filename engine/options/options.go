// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package options defines the engine options that users set. Each has a single type that is used from the Terraform
// configuration, through the node's spec and the engine's configuration file, to node.Config.
//
// Options holds those that a cluster declares for all of its nodes. Its tags give their defaults and rules, which
// Options.Problems checks. The types for storage, backups and leader placement fill in their own defaults (WithDefaults)
// and have their own validation (Validate). Terraform's plan, the host agent and the engine all run the same checks. A
// field has the same name in JSON, HCL and Terraform.
//
// A new field must be omitted from JSON while it is unset (omitempty), for two reasons. The previous release rejects unknown
// fields. And the hash of the configuration, from which an agent decides whether to restart its engine, must not
// change.
package options

import (
	"fmt"
	"strings"
)

// Error describes an invalid option.
type Error struct {
	// Field is the option's path in a node's spec: raft_logstore.backend.
	Field string
	Value string
	Why   string // the problem, as a phrase that follows the value
	Next  string // the remedy, as a sentence
}

// Error implements error.
func (e *Error) Error() string {
	return fmt.Sprintf("%s = %q: %s. %s", e.Field, e.Value, e.Why, e.Next)
}

func refuse(field string, value any, why, next string) *Error {
	return &Error{Field: field, Value: fmt.Sprint(value), Why: why, Next: next}
}

func oneOf(field, value string, choices []string) *Error {
	return refuse(field, value, "not known", "Use one of "+strings.Join(choices, ", ")+".")
}
