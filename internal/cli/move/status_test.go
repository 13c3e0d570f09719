// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package move

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// In every state, the advice names commands that the phase accepts, and never leaves writes waiting for a slow step.
func TestAdvice(t *testing.T) {
	t.Parallel()
	accepted := map[migrateproto.Phase][]string{
		migrateproto.NoMove:    {prepareCommand},
		migrateproto.Preparing: {prepareCommand, switchCommand, backCommand, abortCommand},
		migrateproto.Switching: {switchCommand, backCommand},
		migrateproto.Switched:  {finalizeCommand, backCommand},
		migrateproto.Returning: {switchCommand, backCommand},
		migrateproto.Finalized: {""},
	}
	for phase, commands := range accepted {
		for bits := range 16 {
			ready, fence := bits&1 == 1, fenceState{closed: bits >> 1 & 1, open: bits >> 2 & 1, unknown: bits >> 3 & 1}
			a := advise(phase, ready, fence)
			for rule, broken := range map[string]bool{
				"the phase accepts the next command":      !slices.Contains(commands, a.next),
				"the phase accepts the way back":          a.revert != "" && !slices.Contains(commands, a.revert),
				"a fence ends in a switch or is lifted":   phase == migrateproto.Preparing && fence.closed > 0 && (a.next == prepareCommand || a.revert == abortCommand),
				"a switch needs the fence":                a.next == switchCommand && fence.open > 0 && !strings.Contains(a.before, addFence),
				"a switch needs every server":             a.next == switchCommand && fence.unknown > 0 && !strings.Contains(a.before, startServer),
				"a server that is down is named":          phase == migrateproto.Switched && fence.open == 0 && fence.unknown > 0 && a.before != startServer,
				"a switch starts only with a ready fleet": a.next == switchCommand && phase == migrateproto.Preparing && !ready,
				"the way back needs no fence":             a.next == backCommand && a.before != removeFence,
			} {
				if broken {
					t.Errorf("phase %q, ready %t, %+v: %+v breaks the rule that %s", phase, ready, fence, a, rule)
				}
			}
		}
	}
}

func TestTheNextCommandHasTheConsent(t *testing.T) {
	t.Parallel()
	consent := &migrateproto.Consent{Back: true, SkipUnsupported: true}
	for command, want := range map[string]string{
		backCommand:     `holdfast migrate -switch -reverse -skip-unsupported`,
		switchCommand:   `holdfast migrate -switch`,
		finalizeCommand: finalizeCommand,
		"":              "",
	} {
		if got := withConsent(command, consent); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// Without the advice about the reload, the operator would repeat a step that has no effect.
func TestAdviceAfterAReload(t *testing.T) {
	t.Parallel()
	failure := errors.New("failure")
	for name, tc := range map[string]struct {
		follower     migrate.FencedServer
		aboutReloads bool
	}{
		"not fenced":              {},
		"fenced, and refuses":     {migrate.FencedServer{Fenced: true, ReloadErr: failure}, true},
		"not fenced, and refuses": {migrate.FencedServer{ReloadErr: failure}, true},
		"does not respond to it":  {migrate.FencedServer{Err: failure, ReloadErr: failure}, false},
	} {
		refused, ok := errors.AsType[*problem.Cause](notEnforced(migrate.Fence{{Leader: true}, tc.follower}))
		if !ok {
			t.Fatalf("%s: there is no refusal", name)
		}
		if strings.HasPrefix(refused.Next, allowReload) != tc.aboutReloads || !strings.Contains(refused.Next, addFence) {
			t.Errorf("%s: the next step is %q", name, refused.Next)
		}
	}
}
