// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A Constraint is the name of an organization policy constraint. The errors of Violations wrap it.
type Constraint string

func (c Constraint) Error() string { return string(c) }

// A configuration can violate these constraints. Machines always satisfy compute.requireShieldedVm.
const (
	RequireOSLogin Constraint = "constraints/compute.requireOsLogin"
	ExternalAccess Constraint = "constraints/compute.vmExternalIpAccess"
	TrustedImages  Constraint = "constraints/compute.trustedImageProjects"
	RequireKeys    Constraint = "constraints/gcp.restrictNonCmekServices"
	KeyProjects    Constraint = "constraints/gcp.restrictCmekCryptoKeyProjects"
	// Guest attributes and the serial port are the two sources of host keys.
	NoGuestAttributes Constraint = "constraints/compute.disableGuestAttributesAccess"
	NoInstanceData    Constraint = "constraints/compute.disableInstanceDataAccessApis"
)

// Advice returns how a configuration complies with the constraint, or the empty string if that is not known.
func (c Constraint) Advice() string {
	return map[Constraint]string{
		RequireOSLogin: "Set os_login = true, and user to the OS Login user name of the key's owner.",
		ExternalAccess: "Omit external_addresses, and set ssh_via to iap, jump or internal; or have the machines exempted from the policy.",
		TrustedImages:  "Use an image of a project that the policy allows.",
		RequireKeys:    "Set kms_key to a Cloud KMS key that Compute Engine's service agent may use.",
		KeyProjects:    "Set kms_key to a key of a project that the policy allows.",
		NoInstanceData: "Have an organization administrator lift this constraint or " + string(NoGuestAttributes) + " for the project.",
	}[c]
}

// Policy is the effective policy of a project for one constraint. The zero value forbids nothing.
type Policy struct {
	ForbidsAll      bool // a Boolean constraint is enforced, or a list denies all values
	Allowed, Denied []string
}

// byNumber matches a value that names a project by its number.
var byNumber = lazyregexp.New(`projects/\d+(/|$)`)

// forbids reports whether the policy certainly forbids a value. Folders and organizations in a list cannot be expanded,
// so they may allow the value. A project number cannot be compared with a project ID either.
func (p Policy) forbids(value string) bool {
	is := func(entry string) bool {
		return strings.TrimPrefix(strings.TrimPrefix(entry, "is:"), "under:") == value
	}
	mayBe := func(entry string) bool {
		return is(entry) || byNumber.MatchString(entry) != byNumber.MatchString(value) || strings.HasPrefix(entry, "under:") && !strings.HasPrefix(entry, "under:projects/")
	}
	return p.ForbidsAll || slices.ContainsFunc(p.Denied, is) || len(p.Allowed) > 0 && !slices.ContainsFunc(p.Allowed, mayBe)
}

// A Demand is something that a plan needs a policy to allow.
type Demand struct {
	Constraint Constraint
	Value      string // as a list constraint spells it; "" for a Boolean constraint
	What       string // for the error message
	// Alternative, if set, is a Boolean constraint. The demand is also met if that one is not enforced.
	Alternative Constraint
}

// Demands returns what the actions need the project's policies to allow.
func (c Config) Demands(actions []Action) (all []Demand) {
	add := func(constraint Constraint, value, what string) {
		if d := (Demand{Constraint: constraint, Value: value, What: what}); !slices.Contains(all, d) {
			all = append(all, d)
		}
	}
	for _, a := range actions {
		i := a.Instance
		if (a.SetsLogin() || a.Do == SetMetadata || a.Do == RebootInstance) && !c.OSLogin {
			add(RequireOSLogin, "", "machines without OS Login")
		}
		if (a.Do == CreateInstance || a.Readdresses) && i.Public {
			add(ExternalAccess, fmt.Sprintf("projects/%s/zones/%s/instances/%s", c.Project, i.Zone, i.Name), "an external address for machine "+i.Name)
		}
		if project := ProjectOf(PathOf(i.Image, c.Project)); a.Do == CreateInstance && project != c.Project {
			add(TrustedImages, "projects/"+project, "images of project "+project)
		}
		switch key := c.DiskKey(); {
		case a.Do != CreateInstance && a.Do != CreateDisk:
		case key.ID == "":
			add(RequireKeys, "compute.googleapis.com", "disks without a customer-managed key")
		default:
			add(KeyProjects, "projects/"+key.Project, "keys of project "+key.Project)
		}
	}
	if slices.ContainsFunc(actions, func(a Action) bool { return a.Do == CreateInstance }) {
		all = append(all, Demand{Constraint: NoInstanceData, Alternative: NoGuestAttributes, What: "reading a new machine's host keys from its guest attributes or its serial port"})
	}
	return all
}

// Constraints returns the sorted constraints that the demands depend on.
func Constraints(demands []Demand) (all []Constraint) {
	for _, d := range demands {
		all = append(all, d.Constraint, cmp.Or(d.Alternative, d.Constraint))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Violations returns an error for each demand that its policy forbids.
func Violations(demands []Demand, policies map[Constraint]Policy) (all Problems) {
	for _, d := range demands {
		if policies[d.Constraint].forbids(d.Value) && (d.Alternative == "" || policies[d.Alternative].ForbidsAll) {
			all.Add(&problem.Cause{What: "the project does not allow " + d.What, Err: fmt.Errorf("%w: %w", ErrPolicy, d.Constraint),
				Next: d.Constraint.Advice() + " If a tag exempts the resources, set gce.skip_permission_check in the provider."})
		}
	}
	return all
}
