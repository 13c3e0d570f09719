// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"cmp"
	"slices"
	"strings"
)

// The modes of LeaderPlacement.
const (
	PlacementAuto = "auto"
	PlacementOff  = "off"
)

// LeaderPlacement configures automatic leadership transfers. Options describes its tags.
type LeaderPlacement struct {
	Mode              string `json:"mode,omitempty" tfsdk:"mode" default:"auto" oneof:"auto off" doc:"'auto' moves leadership to the voter with the lowest quorum latency, and away from a leader that has become slow."`
	PreferredLocality string `json:"preferred_locality,omitempty" tfsdk:"preferred_locality" is:"locality" doc:"Voters whose 'locality' has all of these 'KEY=VALUE' pairs, such as 'region=us-east4', lead unless they are unhealthy or have become slow."`
}

// WithDefaults returns p with the default mode if none is set.
func (p LeaderPlacement) WithDefaults() LeaderPlacement {
	p.Mode = cmp.Or(p.Mode, PlacementAuto)
	return p
}

// Validate returns an error for an unknown mode.
func (p LeaderPlacement) Validate() *Error {
	if modes := []string{PlacementAuto, PlacementOff}; !slices.Contains(modes, p.WithDefaults().Mode) {
		return oneOf("leader_placement.mode", p.Mode, modes)
	}
	return nil
}

// Prefers reports whether a preferred locality is set and a server's locality has all of its pairs.
func (p LeaderPlacement) Prefers(locality string) bool {
	pairs := strings.Split(locality, ",")
	for pair := range strings.SplitSeq(p.PreferredLocality, ",") {
		if pair == "" || !slices.Contains(pairs, pair) {
			return false
		}
	}
	return true
}
