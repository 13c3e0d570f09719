// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package world

import (
	"errors"
	"fmt"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// ErrNoPower is returned for a machine that is off.
var ErrNoPower = errors.New("the machine has no power")

// Powered is the set of running machines. Only the caller that takes a machine from the set may stop it. The zero value
// is an empty set, and it is safe for concurrent use.
type Powered[M comparable] struct {
	mu  sync.Mutex
	all map[uint64]M // by the instance's ID
}

// rebooter is a machine whose process also exits when its guest reboots.
type rebooter interface{ WantsReboot() bool }

// Add registers a running machine. If off is closed before the machine is taken, the guest has shut itself down, which
// is reported to m.Guest.
func (p *Powered[M]) Add(m emulator.Machine, machine M, off <-chan struct{}) {
	p.mu.Lock()
	if p.all == nil {
		p.all = map[uint64]M{}
	}
	p.all[m.ID] = machine
	p.mu.Unlock()
	go func() { // returns when the machine stops
		<-off
		p.mu.Lock()
		itself := p.all[m.ID] == machine
		p.mu.Unlock()
		r, mayReboot := any(machine).(rebooter)
		switch {
		case itself && mayReboot && r.WantsReboot():
			m.Guest.Rebooting()
		case itself:
			m.Guest.PoweredOff()
		}
	}()
}

// Find returns the running machine of an instance, or ErrNoPower.
func (p *Powered[M]) Find(m emulator.Machine) (M, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	machine, ok := p.all[m.ID]
	if !ok {
		return machine, fmt.Errorf("%s: %w", m.Name, ErrNoPower)
	}
	return machine, nil
}

// Take removes and returns an instance's machine, which the caller must then stop. It returns false if the machine is
// not in the set.
func (p *Powered[M]) Take(m emulator.Machine) (M, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	machine, ok := p.all[m.ID]
	delete(p.all, m.ID)
	return machine, ok
}

// TakeAll removes and returns all machines.
func (p *Powered[M]) TakeAll() []M {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []M
	for _, machine := range p.all {
		all = append(all, machine)
	}
	p.all = nil
	return all
}

// Any returns a running machine that matches, or ErrNoPower.
func (p *Powered[M]) Any(matches func(M) bool) (M, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, machine := range p.all {
		if matches(machine) {
			return machine, nil
		}
	}
	var none M
	return none, ErrNoPower
}
