// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package lists

import (
	"crypto/sha256"
	"encoding/binary"
	"strings"
	"weak"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// Names are what a token must be allowed to read to see an entry. Service is empty for a node and its own checks.
type Names struct{ Node, Service string }

// NamesOf returns the names of a node or an instance.
func NamesOf(rows *kv.Instance) Names { return Names{rows.Node.Name(), rows.Service.Name()} }

// Or returns last if that has the same names, and otherwise a copy that does not keep a row in memory.
func (n Names) Or(last *Names) *Names {
	if last != nil && *last == n {
		return last
	}
	return &Names{n.Node, strings.Clone(n.Service)}
}

// Rules are the fingerprints of a token's rules. An empty one hides nothing. Sights with equal Rules are interchangeable.
type Rules struct{ Nodes, Services string }

// A Sight decides which entries a token may see. The zero value sees all.
type Sight struct {
	Rules

	id *acl.Identity
}

// SightOf returns the sight of an identity, which is nil without ACLs.
func SightOf(id *acl.Identity) Sight {
	return Sight{Rules{id.Fingerprint(aclrules.Node), id.Fingerprint(aclrules.Service)}, id}
}

// NodeSightOf is SightOf for entries that need no permission for a service.
func NodeSightOf(id *acl.Identity) Sight {
	return Sight{Rules{Nodes: id.Fingerprint(aclrules.Node)}, id}
}

// A WeakSight is a Sight for caches, which do not count the memory of rules. It does not keep the identity alive.
type WeakSight struct {
	rules Rules
	id    weak.Pointer[acl.Identity]
}

// Weak returns the sight in that form.
func (s Sight) Weak() WeakSight { return WeakSight{s.Rules, weak.Make(s.id)} }

// Or returns the sight, or fallback if its identity is gone.
func (w WeakSight) Or(fallback Sight) (_ Sight, alive bool) {
	s := Sight{w.rules, w.id.Value()}
	if s.id == nil && !s.SeesAll() {
		return fallback, false
	}
	return s, true
}

// SeesAll reports whether the sight hides nothing, whatever the entries are.
func (s Sight) SeesAll() bool { return s.Rules == Rules{} }

// Sees reports whether an entry is visible.
func (s Sight) Sees(n Names) bool {
	if s.Services != "" && n.Service != "" && !s.id.May(aclrules.Service, n.Service, aclrules.Read) {
		return false
	}
	return s.Nodes == "" || s.id.May(aclrules.Node, n.Node, aclrules.Read)
}

// Members are the names of a list's entries. A change of health leaves them as they are, and so evaluates no rules.
type Members struct {
	Names sorted.Map[*Names]

	services sorted.Map[int] // the number of entries for each spelling of a service
}

// Next returns the members with other names.
func (m Members) Next(names sorted.Map[*Names]) Members {
	added := map[string]int{}
	for change := range sorted.Diff(m.Names, names) {
		if change.Old != nil {
			added[change.Old.Service]--
		}
		if change.New != nil {
			added[change.New.Service]++
		}
	}
	delete(added, "")
	return Members{names, Count(m.services, added)}
}

// Count adds to counters, and removes those that reach 0.
func Count(counters sorted.Map[int], added map[string]int) sorted.Map[int] {
	changes := make([]sorted.Entry[int], 0, len(added))
	for key, n := range added {
		changes = append(changes, sorted.Entry[int]{Key: key, Value: counters.Get(key) + n})
	}
	return counters.With(changes)
}

// Narrow returns a sight that is valid only for these members. It ignores the rules for services unless they hide one, so that
// more tokens share it. It evaluates each spelling of a service, and is meant for the members of a single one.
func (m Members) Narrow(s Sight) Sight {
	for service := range m.services.All() {
		if !s.id.May(aclrules.Service, service, aclrules.Read) {
			return s
		}
	}
	s.Services = ""
	return s
}

// A Mask identifies the members that are hidden from a sight. The zero value hides none.
type Mask struct {
	// Digest is the same for two masks of the same members exactly if they hide the same ones. It is empty if none is hidden.
	Digest string

	rules Rules
	pages sorted.Summary[string]
}

// Bytes estimates the memory of the mask.
func (m Mask) Bytes() int { return 80 * len(m.pages.Results) }

// Mask returns the mask of a sight. If previous is for the same rules, it evaluates them only for the pages that have changed.
func (m Members) Mask(s Sight, previous Mask) Mask {
	if s.SeesAll() {
		return Mask{}
	}
	if previous.rules != s.Rules {
		previous = Mask{}
	}
	pages := sorted.Summarize(previous.pages, m.Names, func(page []sorted.Entry[*Names]) string {
		var hidden []byte
		for _, e := range page {
			if !s.Sees(*e.Value) {
				hidden = binary.AppendUvarint(hidden, uint64(len(e.Key)))
				hidden = append(hidden, e.Key...)
			}
		}
		return digest(hidden)
	})
	return Mask{digest([]byte(strings.Join(pages.Results, ""))), s.Rules, pages}
}

// digest returns a hash, or the empty string for no bytes.
func digest(b []byte) string {
	if len(b) == 0 {
		return ""
	}
	sum := sha256.Sum256(b)
	return string(sum[:])
}
