// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ownership

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const handOver = "add a moved block, or for the former resource a removed block with lifecycle { destroy = false }"

const lostLinks = "A policy or role that is deleted first gets a new ID, so tokens and roles lose it, and an auth method loses its binding rules and tokens"

// Problem describes the conflict, whose reason must not be None.
func (c Conflict) Problem() problem.Error {
	switch c.Reason {
	case Kept:
		return problem.Error{What: "This plan deletes what another resource manages",
			Why:  fmt.Sprintf("one resource deletes or renames %s, which another one has in its state and would not create again", c.Object),
			Next: "Forget the former resource instead, with a removed block that has lifecycle { destroy = false }, or with terraform state rm."}
	case Doubtful:
		return problem.Error{What: "The " + c.Object.Kind + " may move between these resources",
			Why: fmt.Sprintf("one resource gives up %s, and another one claims that name in a cluster whose ID is not known yet. "+
				"If that is the same cluster, the result depends on an order that Terraform does not fix. %s", c.Object, lostLinks),
			Next: "If the cluster is new, no action is needed. Otherwise " + handOver + "."}
	case Obstructed:
		p := problem.Error{What: "The " + c.Object.Kind + " cannot move between these resources",
			Why:  fmt.Sprintf("one resource gives up %s and another one claims it, in an order that Terraform does not fix, but %s", c.Object, c.Obstacle),
			Next: "To keep it, " + handOver + ", and make other changes in a later apply. To replace it, add the new resource in a later apply."}
		if c.Unresolved {
			p.Next = "The plan cannot tell whether both are in one cluster. If one is in a new cluster, create that cluster first, with -target, and plan again. " +
				"Otherwise, to keep it, " + handOver + "."
		}
		return p
	}
	p := problem.Error{What: "Two resources manage one " + c.Object.Kind,
		Why:  fmt.Sprintf("both claim %s, and each would undo the changes of the other", c.Object),
		Next: "Declare it only once. If one of the resources already has it, " + handOver + "."}
	if c.Within != "" {
		p.Why = fmt.Sprintf("one claims %q, and a holdfast_kv_prefix manages all keys below %q, and deletes those that it does not declare", c.Object.Name, c.Within)
		p.Next = "Declare it in that holdfast_kv_prefix only, or move it out of the prefix."
	}
	return p
}

// Adoption is the warning of a plan in which a resource takes over an existing object.
func Adoption(o Object) problem.Error {
	return problem.Error{What: "This change adopts an existing " + o.Kind,
		Why: fmt.Sprintf("the cluster already has %s, which this resource then manages, and deletes when it is destroyed", o),
		Next: "If this plan also destroys the resource that has it now, it can be absent for a moment. To avoid that, " + handOver +
			". " + unseenOwner}
}

const unseenOwner = "If a resource of another state or provider alias has it, or one that -target excludes, forget that one first " +
	"with a removed block: destroying it can delete the object without an error."

// PossibleAdoption is the warning of a plan that cannot look for the objects of all new resources.
func PossibleAdoption() problem.Error {
	return problem.Error{What: "This plan may adopt existing objects",
		Why: "the cluster, name or content of this resource, and possibly of others, is unknown or could not be looked up. " +
			"If an equal key or ACL object exists, the resource then manages it, and deletes it when it is destroyed. " +
			"If this plan also destroys its former resource, that can run first. " + lostLinks,
		Next: "A new cluster has no such object. Otherwise apply what these resources depend on first, with -target, and plan again."}
}
