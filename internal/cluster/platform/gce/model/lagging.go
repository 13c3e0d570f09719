// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Terraform changes a pool after its cluster, so the cluster cannot narrow its rules to a new service account. It notes that
// account in their descriptions instead, and the pool whose machines are the last to follow narrows them.

// lineNarrowTo starts that note. It is the second line, because readers take all that follows LineProject as the project.
const lineNarrowTo = "\nnarrow-to: "

// Lagging returns the machines of client nodes that w neither lists nor covers with its rules. They are about to leave, or
// belong to a pool.
func (w Wanted) Lagging(have Observed) []Instance {
	return slices.DeleteFunc(have.Of(w.ID).Instances, func(i Instance) bool {
		listed := slices.ContainsFunc(w.Nodes, func(n WantedNode) bool { return n.Name == i.Node() })
		missed := slices.ContainsFunc(w.Firewalls, func(f Firewall) bool { return !f.covers([]Instance{i}) })
		return listed || !missed || i.Labels[LabelStores] != "0"
	})
}

// leftToPools returns f, a form of the wanted rule, with the note if it is wider.
func (f Firewall) leftToPools(want Firewall) Firewall {
	if len(want.TargetAccounts) > 0 && !slices.Equal(f.TargetAccounts, want.TargetAccounts) {
		owner, rest, _ := strings.Cut(want.Description, "\n")
		f.Description = owner + lineNarrowTo + want.TargetAccounts[0] + "\n" + rest
	}
	return f
}

// narrowed returns an existing rule as its note requests it. A rule without a note stays as it is.
func (f Firewall) narrowed() Firewall {
	owner, rest, noted := strings.Cut(f.Description, lineNarrowTo)
	if !noted {
		return f
	}
	account, rest, _ := strings.Cut(rest, "\n")
	f.Description = owner + "\n" + rest
	f.TargetTags = nil
	f.TargetAccounts = []string{account}
	if strings.HasSuffix(f.Name, nodesSuffix) {
		f.SourceTags = nil
		f.SourceAccounts = f.TargetAccounts
	}
	return f
}

// NarrowingAfterPool returns the changes that the cluster has left to its pools, if all its machines are known to have followed.
func NarrowingAfterPool(have Observed) (Plan, error) {
	rules := slices.Clone(have.Firewalls)
	for k, f := range rules {
		if f.narrowed().covers(have.Instances) {
			rules[k] = f.narrowed()
		}
	}
	t := planFirewall(rules, have.Firewalls)
	if len(t.Stages) == 0 {
		return Plan{}, nil
	}
	return Plan{Parallel: []Task{t}}, have.CheckComplete("not all machines are known to have the new account")
}

// AfterPools returns o with the rules that wait for a pool as that pool will leave them. The steps that a cluster shows then do
// not depend on whether Terraform deletes the pool between its two plans.
func (o Observed) AfterPools(cluster string) Observed {
	o.Firewalls = slices.Clone(o.Firewalls)
	for k, f := range o.Firewalls {
		final := f.narrowed()
		if !final.covers(o.Instances) && f.isWideFormOf(final, NetworkTag(cluster)) {
			o.Firewalls[k] = final
		}
	}
	return o
}

// isWideFormOf reports whether f admits the account of final, by name or by the cluster's tag. Otherwise it has drifted.
func (f Firewall) isWideFormOf(final Firewall, tag string) bool {
	admits := func(tags, accounts, needed []string) bool {
		return len(intersection(needed, accounts)) == len(needed) || slices.Equal(tags, []string{tag})
	}
	return admits(f.TargetTags, f.TargetAccounts, final.TargetAccounts) && admits(f.SourceTags, f.SourceAccounts, final.SourceAccounts)
}

// LagNotices warns of the pools that keep the rules from being narrowed to the wanted account.
func (w Wanted) LagNotices(have Observed) []problem.Error {
	if len(w.Firewalls) == 0 || len(w.Firewalls[0].TargetAccounts) == 0 {
		return nil
	}
	var nodes []string
	for _, i := range w.Lagging(have) {
		nodes = append(nodes, i.Node())
	}
	if len(nodes) == 0 {
		return nil
	}
	slices.Sort(nodes)
	return []problem.Error{{Field: "gce.service_account", What: "Client nodes have another service account",
		Why:  "the firewall rules follow the cluster's account, which these nodes do not have yet: " + strings.Join(nodes, ", "),
		Next: "Give each pool the same gce.service_account. Rules that admit the former account keep it until the last pool has followed."}}
}
