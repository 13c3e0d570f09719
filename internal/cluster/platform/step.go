// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

// Step is one change that a platform would make.
type Step struct {
	Text   string `json:"text"`
	Impact Impact `json:"impact,omitempty"`
	// Conditional is set if the apply finds out whether the step is necessary.
	Conditional bool `json:"conditional,omitempty"`
	// Irreversible is set if no later apply can undo the step.
	Irreversible bool `json:"irreversible,omitempty"`
}

// Impact is what a step means for the node's machine. It is empty if the machine keeps running.
type Impact string

// The impacts of steps. All steps of one Stop have the same impact, Stops or Replaces.
const (
	Waits    Impact = "waits" // a resource is in transition, so the steps that follow are not known yet
	Starts   Impact = "starts"
	Creates  Impact = "creates"
	Stops    Impact = "stops"
	Replaces Impact = "replaces"
)
