// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package security

import (
	"iter"
	"math/rand/v2"
	"slices"
)

// Fixed are the cells of every run: common deployments, and those that meet each documented difference.
var Fixed = []Cell{
	NewCell(),
	NewCell(RPCIncomplete),
	// Only the gossip key keeps a stranger from the server port.
	NewCell(HTTPSMutual, GossipKey, ACLDeny),
	// HashiCorp's deployment guide.
	NewCell(RPCStrict, HTTPSMutual, AutoEncrypt, GossipKey, ACLDeny, AllAddresses, DefaultsBlock),
	// Certificates from a company's CA, in files that git has checked out.
	NewCell(RPCMutual, HTTPS, HostNames, ReadableKeyFile, GossipKey, ACLDeny, AllAddresses, FlatKeys),
}

// All returns every cell of the matrix.
func All() []Cell {
	cells := []Cell{NewCell()}
	for _, dimension := range dimensions {
		var extended []Cell
		for _, c := range cells {
			for _, s := range dimension {
				extended = append(extended, c.With(s))
			}
		}
		cells = extended
	}
	return slices.DeleteFunc(cells, func(c Cell) bool { return c.conflict() != "" })
}

// Covering returns the fixed cells, and adds others until every possible pair of settings is in a cell. The seed
// chooses among cells that add equally many pairs.
func Covering(seed uint64) []Cell {
	candidates := All()
	random := rand.New(rand.NewPCG(seed, 0))
	random.Shuffle(len(candidates), func(i, j int) { candidates[i], candidates[j] = candidates[j], candidates[i] })
	var covered coverage
	for _, c := range Fixed {
		covered.add(c)
	}
	cells := slices.Clone(Fixed)
	for {
		best, most := Cell(0), 0
		for _, c := range candidates {
			if gain := covered.gain(c); gain > most {
				best, most = c, gain
			}
		}
		if most == 0 {
			return cells
		}
		covered.add(best)
		cells = append(cells, best)
	}
}

// pairs yields the pairs of settings that a cell tests. One that does not start tests none.
func (c Cell) pairs() iter.Seq2[Setting, Setting] {
	return func(yield func(Setting, Setting) bool) {
		if c.Has(RPCIncomplete) {
			return
		}
		all := c.settings()
		for i, a := range all {
			for _, b := range all[i+1:] {
				if !yield(a, b) {
					return
				}
			}
		}
	}
}

type coverage [settings][settings]bool

func (v *coverage) add(c Cell) {
	for a, b := range c.pairs() {
		v[a][b] = true
	}
}

func (v *coverage) gain(c Cell) (n int) {
	for a, b := range c.pairs() {
		if !v[a][b] {
			n++
		}
	}
	return n
}
