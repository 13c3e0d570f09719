// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Refusal is the reason why a file was rejected.
type Refusal struct {
	File  string
	Field string // the rejected attribute: mode, cluster, name, valid until …
	Have  string
	Want  string
	Next  string // advice for the operator
	Err   error  // the underlying error, if any
}

// Error returns a message with all fields except Next.
func (r *Refusal) Error() string {
	text := fmt.Sprintf("%s: %s is %q, it must be %s", r.File, r.Field, r.Have, r.Want)
	if r.Err != nil {
		text += ": " + r.Err.Error()
	}
	return text
}

// Problem returns the parts of the error.
func (r *Refusal) Problem() api.Problem {
	return api.Problem{What: "the certificates are refused", Why: r.Error(), Next: r.Next}
}

// Advice returns Next.
func (r *Refusal) Advice() string { return r.Next }

// Unwrap returns Err.
func (r *Refusal) Unwrap() error { return r.Err }

// Errors that a Refusal wraps.
var (
	ErrExpired     = errors.New("it has expired")
	ErrNotYetValid = errors.New("it is not valid yet")
)

func instant(t time.Time) string { return t.UTC().Format(time.RFC3339) }
