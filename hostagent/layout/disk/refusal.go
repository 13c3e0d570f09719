// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"fmt"
	"strings"
)

// Refusal describes a field of the spec that the machine does not satisfy. Nothing has been written when it is
// returned.
type Refusal struct {
	Field  string `json:"field"`            // "stores.0.label"
	Device string `json:"device,omitempty"` // empty unless the refusal concerns a device
	Want   string `json:"want"`
	Found  string `json:"found"`
	Next   string `json:"next,omitempty"` // advice for the operator
	// Unsure reports that a device could not be probed, so a retry may succeed.
	Unsure bool `json:"unsure,omitempty"`
}

func (r *Refusal) Error() string {
	var b strings.Builder
	b.WriteString(r.Field)
	if r.Device != "" {
		b.WriteString(" (" + r.Device + ")")
	}
	fmt.Fprintf(&b, ": want %s, found %s", r.Want, r.Found)
	return b.String()
}

// Refusals returns the refusals that err consists of, in their order.
func Refusals(err error) []*Refusal {
	switch e := err.(type) { //nolint:errorlint // this walks the whole tree; errors.As finds only the first match
	case *Refusal:
		return []*Refusal{e}
	case interface{ Unwrap() error }:
		return Refusals(e.Unwrap())
	case interface{ Unwrap() []error }:
		var all []*Refusal
		for _, one := range e.Unwrap() {
			all = append(all, Refusals(one)...)
		}
		return all
	}
	return nil
}
