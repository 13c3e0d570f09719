// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package move

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Status says where a move stands.
type Status struct {
	Phase migrateproto.Phase `json:"phase"`
	// Unknown is why Consul could not be read. The fields about machines and the fence are then empty.
	Unknown string `json:"unknown,omitempty"`
	// Machines counts Consul's live client agents, and Prepared those that are ready for the next switch.
	Machines  int       `json:"machines"`
	Prepared  int       `json:"prepared"`
	Remaining []Machine `json:"remaining"`
	// Fenced means that every server of Consul refuses writes.
	Fenced bool `json:"fenced"`
	// ExpectedPauseSeconds is as of the last copy. PauseSeconds is how long the switch took.
	ExpectedPauseSeconds float64 `json:"expected_pause_seconds,omitempty"`
	PauseSeconds         float64 `json:"pause_seconds,omitempty"`
	// Next continues the move, and Revert goes back.
	Next   string `json:"next"`
	Before string `json:"before,omitempty"` // what must be done before Next
	Revert string `json:"revert,omitempty"`
	// Report is nil unless the command has compared the clusters.
	Report *migrate.Report `json:"report,omitempty"`
}

// The commands that a Status names.
const (
	prepareCommand  = "holdfast migrate -prepare"
	switchCommand   = "holdfast migrate -switch"
	backCommand     = "holdfast migrate -switch -reverse"
	finalizeCommand = "holdfast migrate -finalize"
	abortCommand    = "holdfast migrate -abort"
)

// withConsent adds the flags that a command needs in order to continue what the operator has accepted.
func withConsent(command string, c *migrateproto.Consent) string {
	if command != prepareCommand && command != switchCommand && command != backCommand {
		return command
	}
	back := command == backCommand
	for _, flag := range []struct {
		name string
		set  bool
	}{{"skip-unsupported", c.SkipUnsupported}, {"allow-wider-access", c.AllowWiderAccess}, {"overwrite", c.Overwrite}, {"prune", c.Prune}} {
		if flag.set && c.Back == back {
			command += " -" + flag.name
		}
	}
	return command
}

// The steps that only the operator can take.
const (
	addFence    = "Add " + migrate.MoveFence + " to the configuration of each server of Consul, without a reload."
	removeFence = "Remove the fence from the configuration of each server of Consul, without a reload."
	fenceAgain  = "Add " + migrate.MoveFence + " to each server of Consul, and reload them: a client that reaches Consul directly gets old data. Then run " + switchCommand + "."
	allowReload = "Correct the configuration of each server that refuses the reload, or use a token with agent write."
	startServer = "Start the servers of Consul that do not respond, or remove them from their cluster."
)

// fenceRefusal is the refusal after a reload of Consul's servers. No step has an effect on a server that refuses reloads.
func fenceRefusal(fence migrate.Fence, why, step string) error {
	next := strings.TrimSpace(step + " Then run the command again.")
	if slices.ContainsFunc(fence, func(s migrate.FencedServer) bool { return s.Err == nil && s.ReloadErr != nil }) {
		next = allowReload + " " + next
	}
	return refusal(why, next)
}

// fenceState summarizes a migrate.Fence.
type fenceState struct {
	// closed and open count the servers that refuse and accept writes, and unknown the others.
	closed, open, unknown int
	// readable counts those in closed that answer reads.
	readable int
}

func stateOf(fence migrate.Fence) (f fenceState) {
	for i := range fence {
		switch {
		case fence[i].Err != nil:
			f.unknown++
		case fence[i].Fenced:
			f.closed++
		default:
			f.open++
		}
	}
	f.readable = len(fence.Unsealed())
	return f
}

// advice is the part of a Status that says what to do.
type advice struct{ before, next, revert string }

// advise returns the next step. ready reports whether no machine remains.
func advise(phase migrateproto.Phase, ready bool, fence fenceState) advice {
	beforeSwitch := ""
	switch {
	case fence.unknown > 0:
		beforeSwitch = startServer + " " + addFence
	case fence.open > 0 || fence.closed == 0 || fence.readable > 0:
		beforeSwitch = addFence
	}
	switch phase {
	case migrateproto.NoMove:
		return advice{next: prepareCommand}
	case migrateproto.Preparing:
		switch {
		case fence.closed > 0 && (!ready || fence.open > 0):
			return advice{before: removeFence, next: backCommand}
		case fence.closed > 0:
			return advice{beforeSwitch, switchCommand, backCommand}
		case !ready:
			return advice{"Prepare the machines that remain.", prepareCommand, abortCommand}
		}
		return advice{beforeSwitch, switchCommand, abortCommand}
	case migrateproto.Switching:
		if !ready && fence.closed == 0 {
			return advice{before: removeFence, next: backCommand}
		}
		return advice{beforeSwitch, switchCommand, backCommand}
	case migrateproto.Switched:
		if fence.open > 0 || fence.readable > 0 {
			return advice{fenceAgain, finalizeCommand, backCommand}
		}
		if fence.unknown > 0 {
			return advice{startServer, finalizeCommand, backCommand}
		}
		return advice{"If " + switchCommand + " did not complete, run it again. Verify your applications. There is no way back afterwards.", finalizeCommand, backCommand}
	case migrateproto.Returning:
		return advice{removeFence, backCommand, switchCommand}
	default:
		return advice{before: "Retire Consul: stop each agent, and then the servers. Keep the fence until they have stopped."}
	}
}
