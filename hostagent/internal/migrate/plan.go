// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/migration"
)

// consent is what a plan may do to the objects of the target.
type consent struct {
	overwrite, prune bool
	// copied reports whether the migration wrote an object, so that it needs no consent.
	copied func(*migration.Object) bool
	// needed are never deleted: the migration would lock itself out.
	needed map[migration.Ref]bool
}

// objectPlan makes the objects of a target equal to those of a source.
type objectPlan struct {
	findings
	delete []migration.Ref
	put    objects
}

// planObjects compares two lists. It does not modify them.
func planObjects(source, target objects, c consent) *objectPlan {
	p := &objectPlan{}
	wanted, existing, aliases := source.byRef(), target.byRef(), target.byAlias()
	remove, replaced := map[migration.Ref]bool{}, map[migration.Ref]bool{}
	may := func(o *migration.Object) bool { return c.overwrite || c.copied(o) }
	for _, o := range source {
		old, count := existing[o.Folded()], p.count(o.Kind)
		if o.Unsupported != "" {
			p.unsupported = append(p.unsupported, Item{o.Kind, nameOf(&o), o.Unsupported})
			remove[o.Folded()] = old != nil && c.copied(old) && !c.needed[o.Folded()] // the copy is outdated
			continue
		}
		count.Total++
		if old != nil && old.Digest() == o.Digest() {
			continue
		}
		if old != nil && !may(old) {
			p.conflicts = append(p.conflicts, Item{o.Kind, nameOf(&o), "the target has another version"})
			continue
		}
		alias, _ := aliasOf(&o)
		switch other := aliases[alias]; {
		case other == nil || other == old || o.Rule != nil:
		case !may(other) && !bothManage(&o, other):
			p.conflicts = append(p.conflicts, Item{o.Kind, nameOf(&o), "its name or secret belongs to " + other.ID + " in the target"})
			continue
		case wanted[other.Folded()] != nil: // it was renamed, and is written again
			remove[other.Folded()] = true
		default:
			o.Replaces, replaced[other.Folded()] = other.ID, true
		}
		if p.put = append(p.put, o); old == nil && o.Replaces == "" {
			count.Create++
			p.growth += objectBytes(&o)
		} else {
			count.Update++
		}
	}
	for i := range slices.Backward(target) {
		switch o, ref := &target[i], target[i].Folded(); {
		case remove[ref]:
			p.delete = append(p.delete, o.Ref)
		case wanted[ref] != nil || replaced[ref]:
		case (c.prune || c.copied(o)) && o.Unsupported == "" && !c.needed[ref]:
			p.delete = append(p.delete, o.Ref)
			p.count(o.Kind).Delete++
		default:
			p.count(o.Kind).Keep++
		}
	}
	return p
}

func (p *objectPlan) changes() int { return len(p.delete) + len(p.put) }

// bothManage reports whether two tokens with the same secret are interchangeable, as when both clusters were configured with the
// same initial management token.
func bothManage(a, b *migration.Object) bool {
	return a.Token != nil && manages(a.Token.Policies) && manages(b.Token.Policies) && a.Token.ExpirationTime == nil
}
