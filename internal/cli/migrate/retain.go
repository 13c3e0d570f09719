// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// provenance records whether the source ever had a key or object of the target. If the source lacks it now, that proves
// a deletion only if the source had received it.
type provenance uint8

const (
	received   provenance = iota
	skipped               // the migration into the source left it behind
	newer                 // it was written to the target after that migration
	unrecorded            // the source has no record of such a migration
	locked                // a session holds the key, and there is no receipt to show that it was copied
)

// reason returns why the key or object must not be deleted, or "".
func (p provenance) reason() string {
	return [...]string{
		received:   "",
		skipped:    "the migration to Holdfast left it behind",
		newer:      "it was written after the migration to Holdfast; -prune-uncopied deletes it",
		unrecorded: "Holdfast has no record that it ever had it; -prune-uncopied deletes it",
		locked:     "a session holds it, so the migration to Holdfast may have left it behind",
	}[p]
}

// history is what the source knows about an earlier migration from the target.
type history struct {
	receipt  *migrateproto.Receipt // nil if there is none
	toConsul bool
	waived   bool // the operator consents to deleting what is newer or unrecorded
}

func historyOf(from, to *Info, o *Options) history {
	h := history{toConsul: to.Product == Consul, waived: o.PruneUncopied}
	if r := from.Receipt; r != nil && (r.Source == to.Name() || r.Source == string(File) && to.Product == Consul) {
		h.receipt = r
	}
	return h
}

// of returns the provenance of a key or object. created and modified are its indexes in the target.
func (h history) of(ref migrateproto.Ref, created, modified uint64) provenance {
	switch r := h.receipt; {
	case r != nil && created <= r.Index && r.Skips(ref):
		return skipped
	case h.waived:
		return received
	case r == nil && h.toConsul, r != nil && r.Index == 0:
		return unrecorded
	case r != nil && modified > r.Index:
		return newer
	}
	return received
}

// ofKey returns the provenance of a key of the target.
func (h history) ofKey(k *migrateproto.Key) provenance {
	if h.toConsul && k.Session != "" && (h.receipt == nil || h.receipt.Index == 0) {
		return locked
	}
	return h.of(migrateproto.KeyRef(string(k.Name)), k.CreateIndex, k.ModifyIndex)
}

// protect marks the objects that a reverse migration must not change. In the target, it marks those that the source
// skipped or cannot store, and their dependents. In the source, it marks those that would overwrite such an object.
// Both lists must have been screened.
func (h history) protect(source, target objects) {
	wanted := source.byRef()
	for i := range target {
		if o := &target[i]; o.Unsupported == "" && h.of(o.Ref, o.CreateIndex, o.ModifyIndex) == skipped && !equal(o, wanted[o.Folded()]) {
			o.Unsupported = skipped.reason()
		}
	}
	target.markDependents()
	for i := range target {
		if o := wanted[target[i].Folded()]; o != nil && target[i].Unsupported != "" {
			o.Unsupported = cmp.Or(o.Unsupported, wouldOverwrite(target[i].Unsupported))
		}
	}
}

func wouldOverwrite(why string) string {
	return "it would overwrite the target's version, which must stay: " + why
}

// retain returns the objects of the target that must not be deleted, with the reasons. It includes everything that a remaining
// object depends on: deleting a node or an auth method also deletes what belongs to it, and a token that loses a policy may gain
// permissions. sessions are those of the target.
func retain(source, target objects, sessions []api.Session, c *consent) map[migrateproto.Ref]string {
	kept := map[migrateproto.Ref]string{}
	keep := func(ref migrateproto.Ref, why string) { kept[ref.Folded()] = cmp.Or(kept[ref.Folded()], why) }
	for i := range sessions {
		s := &sessions[i]
		why := "session " + s.ID + " depends on it"
		keep(migrateproto.Ref{Kind: migrateproto.KindNode, ID: s.Node}, why)
		for _, id := range s.NodeChecks {
			keep(migrateproto.Ref{Kind: migrateproto.KindCheck, ID: id, Node: s.Node}, why)
		}
		for _, check := range s.ServiceChecks {
			keep(migrateproto.Ref{Kind: migrateproto.KindCheck, ID: check.ID, Node: s.Node}, why)
		}
	}
	wanted, secrets := source.byRef(), source.byAlias()
	for i := range slices.Backward(target) {
		o := &target[i]
		ref, replacement := o.Folded(), wanted[o.Folded()]
		switch alias, _ := aliasOf(o); {
		case replacement != nil && replacement.Unsupported == "":
			continue // the source's version replaces it, including its links
		case o.Token != nil && c.needed[ref] && (secrets[alias] == nil || secrets[alias].Unsupported != ""):
			keep(ref, "it is the token in use")
		case replacement == nil && !c.copied(o), replacement != nil && !c.created(o):
			keep(ref, cmp.Or(o.Unsupported, c.history.of(o.Ref, o.CreateIndex, o.ModifyIndex).reason()))
			if kept[ref] == "" && replacement == nil && c.prune {
				continue
			}
		default:
			if keep(ref, o.Unsupported); kept[ref] == "" {
				continue
			}
		}
		for _, d := range dependencies(o) {
			keep(d, fmt.Sprintf("%s %s depends on it", o.Kind, nameOf(o)))
		}
	}
	return kept
}

// leftBehind returns what a migration does not copy of a source's objects and agents.
func leftBehind(source objects, agents []migrateproto.Agent) (refs []migrateproto.Ref) {
	for i := range source {
		if source[i].Unsupported != "" {
			refs = append(refs, source[i].Ref)
		}
	}
	for _, a := range agents {
		refs = append(refs, migrateproto.Ref{Kind: migrateproto.KindNode, ID: a.Node})
	}
	return refs
}
