// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// MemoryFile is the name of the file in which a node saves the other members:
//
//	{"version": 1, "left": false, "members": [{"name": "b", "address": "10.0.0.2:8300"}], "obeys_outgoing": true}
//
// It is replaced atomically. A corrupt file is treated as missing. So is one that the pool still cannot read after memoryRetries.
const MemoryFile = "members.json"

const memoryVersion = 1

// memoryRetries is how often the pool repeats a failed read of MemoryFile, at intervals of Config.Probe.
const memoryRetries = 30

// On a client node, the directory may not exist yet.
var memoryFile = statefile.File[savedMembers]{
	Name: MemoryFile, Encoding: statefile.CheckedLine, CreatesDir: true,
	Version: memoryVersion, VersionOf: func(v *savedMembers) *int { return &v.Version },
}

// savedMembers is the content of MemoryFile.
type savedMembers struct {
	Version int `json:"version"`
	// Left means that the node left gracefully, and does not rejoin automatically.
	Left    bool   `json:"left"`
	Members []Seed `json:"members"`
	// ObeysOutgoing is false if the node has ignored encrypt_verify_outgoing. Releases up to 0.5.0 always did, and 0.6.0
	// continued to after an upgrade.
	ObeysOutgoing bool `json:"obeys_outgoing,omitempty"`
	// Forgeable means that gossip had no key or accepted unencrypted messages, so that a member may lack the key. Only the
	// previous release reads it, after a rollback.
	Forgeable bool `json:"forgeable,omitempty"`
}

// A Seed is a node to contact in order to join the cluster. Name may be empty.
type Seed struct {
	Name    string `json:"name"`
	Address string `json:"address"`
}

func (s Seed) String() string {
	if s.Name == "" {
		return s.Address
	}
	return s.Name + "/" + s.Address
}

// RememberedAddresses returns the addresses in the MemoryFile of dir. A node that left has none, unless it is to rejoin.
func RememberedAddresses(dir string, rejoin bool) (all []string, err error) {
	m, err := recallMembers(dir)
	if m.Left && !rejoin {
		return nil, nil
	}
	for _, s := range m.Members {
		all = append(all, s.Address)
	}
	return all, err
}

// IgnoredOutgoing reports whether the node in dir has so far encrypted its gossip whatever Config.SendUnencrypted was.
func IgnoredOutgoing(dir string) (bool, error) {
	m, err := recallMembers(dir)
	return len(m.Members) > 0 && !m.ObeysOutgoing, err
}

// recallMembers returns an error only for a failed read. The pool logs why a content is unusable.
func recallMembers(dir string) (savedMembers, error) {
	if dir == "" {
		return savedMembers{}, nil
	}
	m, err := loadMembers(dir)
	if err != nil && !statefile.IsUnusable(err) {
		return savedMembers{}, fmt.Errorf("reading the saved member list: %w: if that persists, delete the file", err)
	}
	return m, nil
}

// maxMemory is the maximum size of MemoryFile in bytes.
const maxMemory = 4 << 20

func loadMembers(dir string) (savedMembers, error) {
	info, err := os.Stat(memoryFile.Path(dir))
	if err == nil && info.Size() > maxMemory {
		return savedMembers{}, fmt.Errorf("%s %w: it has %d bytes", memoryFile.Path(dir), statefile.ErrMalformed, info.Size())
	}
	m, _, err := memoryFile.Load(dir)
	return m, err
}

func (m savedMembers) equal(o savedMembers) bool {
	return m.Left == o.Left && m.ObeysOutgoing == o.ObeysOutgoing && m.Forgeable == o.Forgeable && slices.Equal(m.Members, o.Members)
}

// liveSeeds returns the other live members, sorted by name.
func liveSeeds(members []Member, self string) []Seed {
	var seeds []Seed
	for _, m := range members {
		if m.Name != self && m.Status == Alive && !m.Unconfirmed {
			seeds = append(seeds, Seed{m.Name, m.Address})
		}
	}
	slices.SortFunc(seeds, func(a, b Seed) int { return strings.Compare(a.Name, b.Name) })
	return seeds
}
