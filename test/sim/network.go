// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// largestPayload is what passes a path with an MTU of 1,500 bytes.
const largestPayload = 1448

// ways returns the directions from some machines to others.
func ways(from, to []string) (all []virtual.Way) {
	for _, a := range from {
		for _, b := range to {
			if a != b {
				all = append(all, virtual.Way{From: a, To: b})
			}
		}
	}
	return all
}

// cut cuts links. Their connections are reset, or else silently stop delivering.
func (w *world) cut(e schedule.Event) (end func()) {
	all := ways(e.On, e.To)
	if !e.OneWay {
		all = append(all, ways(e.To, e.On)...)
	}
	w.net.Cut(false, all...)
	if e.Reset {
		for _, way := range all {
			w.net.Reset(way.From, way.To)
		}
	}
	return func() { w.net.Cut(true, all...) }
}

// separate cuts every link between two groups of machines.
func (w *world) separate(these, those []string) (end func()) {
	return w.cut(schedule.Event{On: these, To: those})
}

// isolate cuts a node off from all other nodes. Applications still reach it.
func (w *world) isolate(name string) (end func()) { return w.separate([]string{name}, w.nodeNames()) }

// slowLink does not limit the bandwidth if bytesPerSecond is 0.
func (s *machine) slowLink(delay time.Duration, bytesPerSecond int) (end func()) {
	var perByte time.Duration
	if bytesPerSecond > 0 {
		perByte = time.Second / time.Duration(bytesPerSecond)
	}
	return s.w.net.Slow(s.name, delay, perByte)
}

func (w *world) readdress(machines []*machine) {
	w.moves++
	w.move(machines, func(i int) string { return fmt.Sprintf("127.0.%d.%d", w.moves, machines[i].index+1) })
}

func (w *world) swapAddresses(machines []*machine) {
	w.move(machines, func(i int) string { return w.net.IP(machines[(i+1)%len(machines)].name) })
}

// move changes the addresses of stopped machines, and the configuration of all nodes.
func (w *world) move(machines []*machine, ip func(i int) string) {
	ips := map[string]string{}
	for i, s := range machines {
		if !s.stopped() {
			s.check(errors.New("stop it before it gets another address"))
			return
		}
		ips[s.name] = ip(i)
	}
	w.net.Move(ips)
	w.setMembers(w.members())
}
