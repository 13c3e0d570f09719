// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package problem

import (
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Cause is a failure with a remedy: it states what failed, why, and what to do next. It has no title: What is a clause, which
// is shown below the title of the operation that failed. It is also the body of an agent's responses with a status of 400 or
// above.
type Cause struct {
	What string `json:"what"`
	Why  string `json:"why"`
	Next string `json:"next"`
	// Field is the field of a spec, or the attribute of a configuration, that the error is about.
	Field string `json:"field,omitempty"`
	// DiskAbsent is set if a spec is refused only because disks are not attached, so that a later attempt may succeed.
	DiskAbsent bool `json:"disk_absent,omitempty"`
	// Err is the underlying error. Its text is used if Why is empty.
	Err error `json:"-"`
}

// Error returns "What: why. Next", omitting empty parts.
func (e *Cause) Error() string {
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
func (e *Cause) Problem() api.Problem { return api.Problem{What: e.What, Why: e.cause(), Next: e.Next} }

// cause returns Why, or the text of Err if Why is empty.
func (e *Cause) cause() string {
	if e.Why == "" && e.Err != nil {
		return e.Err.Error()
	}
	return e.Why
}

// Unwrap returns the underlying error.
func (e *Cause) Unwrap() error { return e.Err }
