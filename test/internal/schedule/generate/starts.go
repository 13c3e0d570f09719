// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package generate

import (
	"math/rand/v2"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// Starts returns schedules in which three servers and a client node start, all go down, and start again. Each of the 24
// orders occurs in both starts with kept, new and swapped addresses. The seed selects everything else.
func Starts(seed uint64) (all []schedule.Schedule) {
	rnd := rand.New(rand.NewPCG(seed, 0))
	nodes := names{"a", "b", "c", "x"}
	orders := permutations(nodes)
	for i, second := range chance.Shuffled(rnd, orders) {
		for _, move := range []schedule.Verb{"", schedule.Readdress, schedule.SwapAddresses} {
			var s script
			s.Cluster = schedule.Cluster{Servers: 3, Clients: 1, Order: orders[i], TLS: chance.OneIn(rnd, 2), ACLs: chance.OneIn(rnd, 2)}
			s.Cluster.Locate = chance.OneIn(rnd, 2)
			s.add(event{Verb: schedule.Put, Text: "before"})
			s.do(chance.Pick(rnd, schedule.Stop, schedule.Kill, schedule.PowerCut), schedule.Nodes)
			if move != "" {
				s.do(move, chance.Shuffled(rnd, nodes)...)
			}
			for _, name := range second {
				s.do(schedule.Start, name)
				s.wait(chance.Pick(rnd, 0, time.Second, 7*time.Second))
			}
			all = append(all, s.Schedule)
		}
	}
	return all
}

func permutations(of names) (all []names) {
	if len(of) == 0 {
		return []names{nil}
	}
	for _, first := range of {
		for _, rest := range permutations(without(of, first)) {
			all = append(all, append(names{first}, rest...))
		}
	}
	return all
}
