// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package profile decides whether the program behaves as Holdfast or as Consul, and lists the differences.
//
// The profile is selected once, from the command line. No environment variable selects it, because host agents and their
// engines would inherit one. Code that depends on it names a Trait, whose row is in docs/reference/consul-profile.md.
package profile

import (
	"fmt"
	"strings"
)

// A Profile is a set of traits.
type Profile int

// The profiles.
const (
	// Holdfast has no trait.
	Holdfast Profile = iota
	// Consul has all traits.
	Consul
)

// ConsulName is the name of the program that selects Consul.
const ConsulName = "consul"

// Select returns the profile of a command line, and its remaining arguments. A first argument -profile=NAME overrides the
// program's name.
func Select(program string, args []string) (Profile, []string, error) {
	name := program
	if len(args) > 0 {
		option, value, _ := strings.Cut(args[0], "=")
		if option == "-profile" || option == "--profile" {
			if value != ConsulName && value != "holdfast" {
				return Holdfast, nil, fmt.Errorf("%s: use -profile=consul or -profile=holdfast", args[0])
			}
			name = value
			args = args[1:]
		}
	}
	if name == ConsulName {
		return Consul, args, nil
	}
	return Holdfast, args, nil
}

// Has reports whether the program behaves as Consul does in one respect.
func (p Profile) Has(Trait) bool { return p == Consul }
