// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// These are the classes of a *compute.Error. The class determines how the error is handled and which advice the user gets.
var (
	ErrCredentials    = errors.New("the credentials are missing or not accepted")
	ErrPermission     = errors.New("a permission is missing")
	ErrDisabled       = errors.New("the API is not enabled in the project")
	ErrQuota          = errors.New("a quota of the project is exhausted")
	ErrExhausted      = errors.New("the zone has no capacity for the machine")
	ErrTaken          = errors.New("the name is taken")
	ErrNotFound       = errors.New("it does not exist")
	ErrConflict       = errors.New("it was modified concurrently")
	ErrNotReady       = errors.New("another operation on it is in progress")
	ErrInUse          = errors.New("it is in use by another resource")
	ErrPolicy         = errors.New("an organization policy forbids it")
	ErrRate           = errors.New("operations on the resource are too frequent")
	ErrUnknownAccount = errors.New("the service account does not exist")
	ErrKey            = errors.New("the disk encryption key cannot be used")
	ErrInvalid        = errors.New("the API rejects the value")
	// ErrTemporary is returned when temporary failures have persisted for API.RetryFor.
	ErrTemporary = problem.NoAnswer("the API does not respond correctly")
)

// IsStale reports whether a call failed because its observation was out of date. The caller should observe again instead
// of failing.
func IsStale(err error) bool {
	for _, class := range []error{ErrConflict, ErrNotReady, ErrNotFound, ErrInUse, ErrChanged} {
		if errors.Is(err, class) {
			return true
		}
	}
	return false
}

// ErrChanged means that a resource has changed since it was observed.
var ErrChanged = errors.New("it has changed since it was read")

// Problems collects errors that are reported together.
type Problems []error

// Add appends err unless it is nil.
func (p *Problems) Add(err error) {
	if err != nil {
		*p = append(*p, err)
	}
}

// Join combines the errors into one, or returns nil if the list is empty.
func (p Problems) Join(what string) error {
	switch len(p) {
	case 0:
		return nil
	case 1:
		return p[0]
	}
	return &problem.Cause{What: what, Err: errors.Join(p...), Next: "Fix each of these and try again."}
}
