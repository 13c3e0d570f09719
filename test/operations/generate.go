// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
)

// tour has every verb once. It moves a server before the upgrade, and rebuilds servers that the client nodes did not know at
// first.
const tour = "move s2, upgrade, " + afterUpgrade

const afterUpgrade = "zones for 1s, add, join, kill leader, remove s3, replace s2, pause leader, leave s4, wipe s5, " +
	"reboot c2 without s1, cut c2 for 1s, blackout for 1s, restart leader, rebuild"

// Fixed has the sequences that run every night. Together they meet every documented difference. The first does not
// upgrade, so that all its data is that of the current version.
var Fixed = []struct{ Name, Text string }{
	{"tour", "list-one: move s2, " + afterUpgrade},
	{"tour-secure", "list-all secure: " + tour},
	{"tour-old-clients", "list-one old-clients: " + tour},
	{"zone-reboots", "list-all: add, add, zones for 25s"},
	{"long-outages", "list-all: cut c2 for 45s, blackout for 45s, cut leader for 120s"},
	{"rebuilt-unlisted", "list-one: replace s1, rebuild"},
	{"rebuilt-unlisted-secure", "list-one secure: replace s1, rebuild"},
	{"emptied-seed", "seed secure: wipe s1 without peers"},
}

// durations are those of generated steps. They range from less than an election to more than the time after which a client
// node searches for its cluster, and a node is deregistered. The last is too long for each of three zones.
var durations = []time.Duration{time.Second, 5 * time.Second, 15 * time.Second, 25 * time.Second, 45 * time.Second, 2 * time.Minute}

// Generate returns the sequence of a seed. Consecutive seeds take turns at the kinds of discovery, and at being secure or
// having old client nodes, so twelve of them have every combination.
func Generate(seed uint64, length int) Sequence {
	rnd := rand.New(rand.NewPCG(seed, 0))
	s := Sequence{Discovery: discoveries[seed%4], Secure: seed%3 == 1, OldClients: seed%3 == 2}
	if chance.OneIn(rnd, 4) {
		s.Steps = []Step{{Verb: Upgrade}}
		first := chance.Pick(rnd, s.Start().possible()...)
		if first.Verb != Upgrade {
			s.Steps = slices.Insert(s.Steps, 0, first)
		}
	} else if chance.OneIn(rnd, 3) { // five servers, which few sequences would reach otherwise
		s.Steps = []Step{{Verb: Add}, {Verb: Add}}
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
			step := chance.Pick(rnd, steps...)
			step.For = drawDuration(rnd, verb)
			return step
		}
	}
}

func drawDuration(rnd *rand.Rand, verb Verb) time.Duration {
	switch {
	case verb == Zones:
		return chance.Pick(rnd, durations[:len(durations)-1]...)
	case verb.needsDuration(), verb.takesDuration() && !chance.OneIn(rnd, 3):
		return chance.Pick(rnd, durations...)
	}
	return 0
}
