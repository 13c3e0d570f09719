// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// consent is what a plan may do to the objects of the target.
type consent struct {
	overwrite, prune bool
	// back means that the target is the cluster that the data came from. Objects in kept are then protected from
	// replacement as well as deletion.
	back    bool
	history history
	// secrets means that the target stores secrets and the source may know them. Adding one to an object needs no consent.
	secrets bool
	// copied reports whether an object follows the source, so that it needs no consent. created reports whether the migration has
	// created it in a closed target, so that nothing is lost with it.
	copied, created func(*migrateproto.Object) bool
	// newer, if set, reports whether the target's version of an object, which may be nil, is later than the source's.
	newer func(o, old *migrateproto.Object) bool
	// needed holds the objects that cannot be deleted yet: the migration would lock itself out.
	needed map[migrateproto.Ref]bool
	// kept is the result of retain.
	kept map[migrateproto.Ref]string
}

// objectPlan makes the objects of a target equal to those of a source.
type objectPlan struct {
	findings
	delete []migrateproto.Ref
	put    objects
	// warnings are about the secrets and rules of the source.
	warnings []string
	// deferred lists the objects that the next plan deletes, when the token in use no longer links to them.
	deferred []Item
	// withdrawals are those that the target lacks. They do not count as changes, because it may evict or ignore revocations.
	withdrawals migrateproto.Withdrawals
}

const sourceLacksIt = "the source does not have it"

// decide plans the changes for two lists that screen has processed. It marks further objects as unsupported, such as
// the dependents of unsupported ones, and sets c.kept. sessions are the target's sessions.
func decide(source, target objects, sessions []api.Session, c *consent) *objectPlan {
	if c.back {
		c.history.protect(source, target)
	} else {
		target.markDependents()
	}
	source.markDependents()
	c.kept = retain(source, target, sessions, c)
	return planObjects(source, target, c)
}

// planObjects compares two lists. It does not modify them.
func planObjects(source, target objects, c *consent) *objectPlan {
	p := &objectPlan{}
	wanted, existing, aliases := source.byRef(), target.byRef(), target.byAlias()
	remove, replaced := map[migrateproto.Ref]string{}, map[migrateproto.Ref]bool{}
	may := func(o *migrateproto.Object) bool { return c.overwrite || c.copied(o) }
	for _, o := range source {
		old, count := existing[o.Folded()], p.count(o.Kind)
		if o.Unsupported != "" {
			p.unsupported = append(p.unsupported, Item{o.Kind, nameOf(&o), o.Unsupported})
			if old != nil && c.created(old) && !c.needed[o.Folded()] && c.kept[o.Folded()] == "" {
				remove[o.Folded()] = "it is an outdated copy"
			}
			continue
		}
		count.Total++
		if equal(&o, old) {
			if c.secrets && o.Secret != "" && old.Secret == "" {
				p.put = append(p.put, o)
				count.Update++
			}
			continue
		}
		if c.newer != nil && c.newer(&o, old) {
			p.keep(Item{o.Kind, nameOf(&o), changedInConsul})
			continue
		}
		if old != nil && !may(old) {
			p.conflicts = append(p.conflicts, Item{o.Kind, nameOf(&o), "the target has another version"})
			continue
		}
		alias, _ := aliasOf(&o)
		switch other := aliases[alias]; {
		case other == nil || other == old || o.Rule != nil:
		case c.back && c.kept[other.Folded()] != "":
			p.conflicts = append(p.conflicts, Item{o.Kind, nameOf(&o), "its name or secret belongs to " + other.ID + " in the target, which must stay: " + c.kept[other.Folded()]})
			continue
		case !may(other) && !bothManage(&o, other):
			p.conflicts = append(p.conflicts, Item{o.Kind, nameOf(&o), "its name or secret belongs to " + other.ID + " in the target"})
			continue
		case wanted[other.Folded()] != nil:
			remove[other.Folded()] = "it was renamed, and is written again"
		default:
			o.Replaces, replaced[other.Folded()] = other.ID, true
			p.deleted = append(p.deleted, Item{other.Kind, nameOf(other), "it is replaced by " + o.ID + ", which has its name or secret"})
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
		case remove[ref] != "":
			p.delete, p.deleted = append(p.delete, o.Ref), append(p.deleted, Item{o.Kind, nameOf(o), remove[ref]})
		case wanted[ref] == nil && !replaced[ref]:
			p.surplus(o, c)
		}
	}
	return p
}

// surplus decides about an object that only the target has.
func (p *objectPlan) surplus(o *migrateproto.Object, c *consent) {
	switch ref := o.Folded(); {
	case !c.prune && !c.copied(o):
		p.count(o.Kind).Keep++
	case c.kept[ref] != "":
		p.keep(Item{o.Kind, nameOf(o), c.kept[ref]})
	case c.needed[ref]:
		p.deferred = append(p.deferred, Item{o.Kind, nameOf(o), sourceLacksIt})
	default:
		p.delete = append(p.delete, o.Ref)
		p.remove(Item{o.Kind, nameOf(o), sourceLacksIt})
	}
}

func (p *objectPlan) changes() int { return len(p.delete) + len(p.put) }

// bothManage reports whether two tokens with the same secret are interchangeable, as when both clusters were configured with the
// same initial management token.
func bothManage(a, b *migrateproto.Object) bool {
	return a.Token != nil && manages(a.Token.Policies) && manages(b.Token.Policies) && a.Token.ExpirationTime == nil
}
