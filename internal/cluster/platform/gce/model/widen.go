// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"slices"
	"strings"
)

// Machines and engines change one at a time, but a firewall rule applies to all of them. So an apply first widens the rules
// and the machines' network tags, so that they serve both changed and unchanged machines, and narrows them as its last step.
// Both steps follow from the observed resources, so an interrupted apply resumes.

// planRules plans the changes to the firewall rules before and after a rollout. The latter include those that are left
// to pools (see lagging.go).
func planRules(want []Firewall, have Observed, lagging []Instance) (before, after Task) {
	var wide []Firewall
	for _, w := range want {
		now := ruleNamed(have.Firewalls, w.Name)
		f := w.covering(now, have.Instances).alsoAdmitting(now)
		if noted := f.leftToPools(w); noted.Description == now.Description {
			f = noted
		}
		wide = append(wide, f)
	}
	for _, f := range have.Firewalls {
		if f.isSSH() && ruleNamed(want, f.Name).Name == "" {
			wide = append(wide, f.retiring(wide))
		}
	}
	final := slices.Clone(want)
	for k, f := range final {
		if len(f.TargetTags) > 0 && !f.covers(lagging) { // a machine has lost the tag, which only its pool restores
			final[k] = f.covering(ruleNamed(wide, f.Name), have.Instances)
		}
	}
	return planFirewall(wide, have.Firewalls), planFirewall(final, wide)
}

// Narrowing returns the last changes of an apply. If a machine could not be changed or observed, the rules keep covering
// it, but sources and ports that are no longer wanted are still removed.
func Narrowing(want Wanted, have Observed) Plan {
	have = have.Of(want.ID)
	if want.KeepsRules {
		return Plan{Parallel: narrowingTasks(Task{}, want, have)}
	}
	rules := slices.Clone(want.Firewalls)
	for k, f := range rules {
		if len(have.Hidden(want)) > 0 || !f.covers(have.Instances) {
			rules[k] = f.covering(ruleNamed(have.Firewalls, f.Name), have.Instances)
		}
		if !f.covers(want.Lagging(have)) {
			rules[k] = rules[k].leftToPools(f)
		}
	}
	return Plan{Parallel: narrowingTasks(planFirewall(rules, have.Firewalls), want, have)}
}

// narrowingTasks returns the task for the rules, and those that remove unwanted network tags.
func narrowingTasks(rules Task, want Wanted, have Observed) (all []Task) {
	if len(rules.Stages) > 0 {
		all = append(all, rules)
	}
	for _, n := range want.Nodes {
		for _, i := range have.Node(n.Name).Instances {
			wide := union(i.Tags, n.Instance.Tags)
			if slices.Equal(wide, n.Instance.Tags) {
				continue
			}
			i.Tags = n.Instance.Tags
			t := Task{Node: n.Name}
			t.Then(Action{Do: SetTags, Name: i.Name, Why: valueText(wide) + " → " + valueText(i.Tags), Instance: i})
			all = append(all, t)
		}
	}
	return all
}

// RulesFirst returns the parallel tasks that can run now. No machine is created or started with a new identity before the
// existing rules cover it.
func (p Plan) RulesFirst() []Task {
	for _, t := range p.Parallel {
		if len(t.Only([]Verb{ChangeFirewall}).Stages) > 0 {
			return []Task{t}
		}
	}
	return p.Parallel
}

// ruleNamed returns the zero value if no rule has the name.
func ruleNamed(rules []Firewall, name string) Firewall {
	for _, f := range rules {
		if f.Name == name {
			return f
		}
	}
	return Firewall{}
}

// covers reports whether every machine is a target of the wanted rule f.
func (f Firewall) covers(machines []Instance) bool {
	return !slices.ContainsFunc(machines, func(i Instance) bool {
		if len(f.TargetTags) > 0 {
			return !slices.Contains(i.Tags, f.ClusterTag)
		}
		return !slices.Contains(f.TargetAccounts, i.Account)
	})
}

// covering returns the wanted rule f with targets that cover the machines before and after their change. now is the
// existing rule. A rule cannot mix tags and accounts, but every machine has the cluster's tag, so a switch to tags happens
// before the rollout and a switch to accounts after it.
func (f Firewall) covering(now Firewall, machines []Instance) Firewall {
	if len(f.TargetTags) > 0 {
		if len(now.TargetAccounts) > 0 && !f.covers(machines) {
			return now // a machine has lost the tag, which this round restores
		}
		return f
	}
	accounts := f.TargetAccounts
	if len(now.TargetAccounts) == 0 { // otherwise a machine with yet another account has drifted, which must not admit that account
		for _, i := range machines {
			accounts = union(accounts, []string{i.Account})
		}
	}
	if len(now.TargetTags) > 0 || slices.Contains(accounts, "") {
		f.TargetTags = []string{f.ClusterTag}
		f.TargetAccounts = nil
		f.SourceAccounts = nil
		if f.BetweenNodes {
			f.SourceTags = f.TargetTags
		}
		return f
	}
	f.TargetAccounts = union(now.TargetAccounts, accounts)
	if f.BetweenNodes {
		f.SourceAccounts = union(now.SourceAccounts, accounts)
	}
	return f
}

// isSSH reports whether f is the rule through which the apply itself may reach the machines, with its original port.
func (f Firewall) isSSH() bool {
	return strings.HasSuffix(f.Name, "-ssh") && slices.Equal(f.Protocols, []string{"tcp"}) && slices.Equal(f.Ports, []string{"22"})
}

// retiring returns an unwanted SSH rule as it stays during the rollout: with the targets of the widened rules, unless it
// already follows the machines by their tag.
func (f Firewall) retiring(wide []Firewall) Firewall {
	if len(wide) > 0 && len(f.TargetAccounts) > 0 && len(f.SourceAccounts) == 0 {
		f.TargetTags = wide[0].TargetTags
		f.TargetAccounts = wide[0].TargetAccounts
	}
	return f
}

// alsoAdmitting adds to f what a rollout needs of the existing rule: the sources of SSH, among which the apply may be, and
// the ports on which engines listen until they restart. Other sources are revoked immediately. The result admits no source
// to a port unless one of the two rules does.
func (f Firewall) alsoAdmitting(now Firewall) Firewall {
	isIPv6 := func(r string) bool { return strings.Contains(r, ":") }
	switch {
	case f.BetweenNodes: // its sources are its targets, and its ports cannot change
		return f
	case now.Disabled, now.Network != f.Network, now.Direction != f.Direction:
		return f
	case len(now.Protocols) == 0, !slices.Equal(now.Protocols, f.Protocols), slices.Contains(now.Ports, "all"):
		return f
	case slices.ContainsFunc(now.Ranges, isIPv6) != slices.ContainsFunc(f.Ranges, isIPv6): // a rule cannot have both families
		return f
	case f.isSSH():
		if now.isSSH() {
			f.Ranges = union(now.Ranges, f.Ranges)
		}
		return f
	}
	ranges := intersection(f.Ranges, now.Ranges)
	tags := intersection(f.SourceTags, now.SourceTags)
	ports := union(now.portsPerProtocol(), f.portsPerProtocol())
	if len(ranges)+len(tags) == 0 || slices.Equal(ports, f.portsPerProtocol()) {
		return f
	}
	f.Ranges = ranges // new sources wait until the old ports are closed
	f.SourceTags = tags
	f.Ports = slices.Repeat(ports, len(f.Protocols))
	return f
}

func (f Firewall) portsPerProtocol() []string { return f.Ports[:len(f.Ports)/len(f.Protocols)] }

// union returns the elements of both lists. If one contains the other, it is returned as it is, so that the order alone
// causes no further change. Otherwise the result is sorted.
func union(have, want []string) []string {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(have, want))))
	for _, list := range [][]string{want, have} {
		if !slices.ContainsFunc(all, func(s string) bool { return !slices.Contains(list, s) }) {
			return list
		}
	}
	return all
}

func intersection(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return !slices.Contains(b, s) })
}
