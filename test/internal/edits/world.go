// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package edits is a property test of changes by Terraform. From a seed, it applies a sequence of edits with known and
// unknown values, kills machines, runs faulty provisioning steps and interrupts applies. Its rules:
//
//  1. An apply that the plan accepted never costs the quorum or a key.
//  2. It takes no disruptive step that the plan did not list.
//  3. Once the faults end, one more apply gives an empty plan, and a refresh shows no drift.
//  4. An accepted edit succeeds unless a fault is in its way, and a dead machine is not in the way of an edit that does not
//     need it.
//  5. An apply that succeeds has made the change.
//  6. No text of the provider has the [Marker], which is in every value that could be a secret.
//  7. Following a refusal's advice succeeds.
//  8. An edit changes no resource and no key that it does not concern.
//  9. A lost state comes back without a disruption, and the configuration that an import generates only claims the
//     keys and the nodes of the pool.
//  10. After any failure, each machine and disk on Compute Engine is in the next plan. Only package model checks this.
//
// The generator and the judge know only a [World]. Package model simulates one, and test/gce has one with Terraform and
// containers.
//
// # Running it
//
// Each seed runs in three shapes: gce, ssh, and foreign, in which another provider deletes and creates the machines first, as
// in the AWS and Azure modules.
//
//	make test-long SUITE=edits TIER=release                                    # 50 seeds; the full tier runs three short sequences
//	make test-long SUITE=edits ARGS="-run TestEdits/gce -seed 7 -seeds 1"      # a failure prints its seed and history
//	make test-long SUITE=gce-faults ARGS="-run TestEdits -shape gce -seed 7"   # the first three of those edits, with real machines
//
// The suite edits also runs a tour without faults, which makes each change of disks, logins, secrets, keys and the pool once.
// The seed 0 selects it for real machines.
//
// The model runs the real provider and platforms in virtual time, against the emulator and simulated machines. Its agents,
// engines and raft membership are simplified: there is one partition, and disks never fail. A seed fixes the edits and faults,
// but not the order of concurrent requests, so repeat a seed whose failure follows an interruption.
//
// The model detects any moment without a quorum. With containers, an outage counts once every node has failed three writes in a
// row, and rule 5 compares only the members and the keys. Containers have no backups, and their disks do not grow.
//
// No sequence has a death during an apply, a broken engine on a live machine, a dead node of a pool, ACL objects, an external
// CA, a new format level or a released agent. To cover a new attribute, add a move to test/internal/edits/scope.go.
package edits

import "github.com/holdfastdb/terraform-provider-holdfast/engine/api"

// A World is a Terraform working directory and the machines of its cluster. A method fails the test if the world itself
// is broken.
type World interface {
	// Plan refreshes and plans.
	Plan(Config) Plan
	// Apply applies the last plan.
	Apply(Interruption) Outcome
	// Drift returns what the refresh of the last plan changes in the state, or the empty string.
	Drift() string
	// Kill makes a node's machine unresponsive. A cloud still reports it as running.
	Kill(node string)
	// Heal boots the killed machines that still exist, and undoes Disconnect. It returns once the servers had time to rejoin.
	Heal()
	// Differs describes how the cluster differs from a configuration, without asking the provider. It is called after every
	// successful apply.
	Differs(Config) string
	// LostKeys describes the acknowledged writes that the cluster does not return, or returns the empty string.
	LostKeys() string
	// Keys returns the keys below Managed, without asking the provider.
	Keys() []api.KVPair
	// LoseState deletes the state.
	LoseState()
	// Import replaces the state by importing every resource of a configuration. It returns the plan for the generated
	// configuration, to which it adds the WriteOnly values.
	Import(Config) Plan
	// PublicKey returns the provider's SSH key, as a line of authorized_keys.
	PublicKey() string
}

// ProviderBug starts the errors with which Terraform rejects an inconsistent response. No fault excuses them.
const ProviderBug = "Provider produced"

// Plan is what a user sees before approving an apply.
type Plan struct {
	// Refusal has the plan's errors.
	Refusal string
	// Changes describes the planned difference. It is empty for an empty plan.
	Changes string
	// Lines are the elements of planned_operations or, if that is unknown, the lines of the warnings.
	Lines []string
	// Changed has the addresses of the resources that it creates, updates or deletes.
	Changed []string
	// Texts are the diagnostics, and the attributes that only the provider sets.
	Texts []string
}

// Interruption ends an apply early. The zero value lets it finish.
type Interruption struct {
	// After counts the apply's actions, as the world sees them.
	After int
	// Kill loses the apply's state and leaves its lease behind. Otherwise the interruption is a Ctrl-C.
	Kill bool
}

// Outcome is what happened during an apply, and in the work that it left running.
type Outcome struct {
	Error       string
	Interrupted bool
	// Outage describes a time without a quorum, if there was one.
	Outage      string
	Disruptions []Disruption
	// Log is shown if a rule is violated.
	Log []string
	// Texts are like those of a Plan.
	Texts []string
}

// Disruption is something that Holdfast did to a node that was running.
type Disruption struct {
	Node string
	Kind Kind
}

// Kind is a kind of disruption.
type Kind string

// The kinds.
const (
	Provisioned    Kind = "ran a provisioning step"
	EngineStopped  Kind = "stopped the engine"
	MachineStopped Kind = "stopped the machine"
	MachineDeleted Kind = "deleted the machine"
	Removed        Kind = "removed the server or its data"
)
