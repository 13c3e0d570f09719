// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

import (
	"math/rand/v2"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
)

// tour has every verb once. It moves a server before the upgrade, and rebuilds servers that the client nodes did not know at
// first.
const tour = "move s2, upgrade, " + afterUpgrade

const afterUpgrade = "add, join, kill leader, remove s3, replace s2, pause leader, leave s4, wipe s5, " +
	"reboot c2 without s1, restart leader, rebuild"

// Fixed has the sequences that run every night. Together they meet every documented difference. The first does not
// upgrade, because only new client nodes fit Consul's firewall.
var Fixed = []struct{ Name, Text string }{
	{"tour", "list-one: move s2, " + afterUpgrade},
	{"tour-secure", "list-all secure: " + tour},
	{"tour-old-clients", "list-one old-clients: " + tour},
	{"rebuilt-unlisted", "list-one: replace s1, rebuild"},
	{"rebuilt-unlisted-secure", "list-one secure: replace s1, rebuild"},
	{"emptied-seed", "seed secure: wipe s1 without peers"},
}

// Generate returns the sequence of a seed. Consecutive seeds take turns at the kinds of discovery, and at being secure or
// having old client nodes, so twelve of them have every combination.
func Generate(seed uint64, length int) Sequence {
	rnd := rand.New(rand.NewPCG(seed, 0))
	s := Sequence{Discovery: discoveries[seed%4], Secure: seed%3 == 1, OldClients: seed%3 == 2}
	// The servers of the latest release cannot be joined by the script.
	if s.Discovery != Script && chance.OneIn(rnd, 4) {
		s.Steps = []Step{{Verb: Upgrade}}
		first := chance.Pick(rnd, s.Start().possible()...)
		if first.Verb != Upgrade {
			s.Steps = slices.Insert(s.Steps, 0, first)
		}
	}
	for len(s.Steps) < length {
		s.Steps = append(s.Steps, draw(rnd, s.End().possible()))
	}
	return s
}

// draw picks a verb first, so that one with many possible nodes is not more likely than the others.
func draw(rnd *rand.Rand, possible []Step) Step {
	for {
		verb := chance.Pick(rnd, verbs...)
		steps := slices.DeleteFunc(slices.Clone(possible), func(s Step) bool { return s.Verb != verb })
		if len(steps) > 0 {
			return chance.Pick(rnd, steps...)
		}
	}
}
