// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Error is a failure as a person reads it: what failed, why, and what to do next. It
// is the body of every answer of 400 and above, and what the programs say among each other.
type Error struct {
	What string `json:"what"`
	Why  string `json:"why"`
	Next string `json:"next"`
	// Field is the field of a spec, or the attribute of a configuration, that the error is about.
	Field string `json:"field,omitempty"`
	// Err is the error behind it. Its text stands where Why is empty.
	Err error `json:"-"`
}

// Error reads as "What: why. Next", leaving out what is empty.
func (e *Error) Error() string {
	s, why := e.What, e.cause()
	if s != "" && why != "" {
		s += ": "
	}
	s += why
	if e.Next != "" {
		s = strings.TrimSuffix(s, ".") + ". " + e.Next
	}
	return s
}

// Problem returns the parts of the error.
func (e *Error) Problem() api.Problem { return api.Problem{What: e.What, Why: e.cause(), Next: e.Next} }

// cause is why, in words.
func (e *Error) cause() string {
	if e.Why == "" && e.Err != nil {
		return e.Err.Error()
	}
	return e.Why
}

// Unwrap returns the error behind it.
func (e *Error) Unwrap() error { return e.Err }
