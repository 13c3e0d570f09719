// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// A Widening is one way in which the target would grant more than the source.
type Widening struct {
	// Cause is the name of a setting, or the kind and name of an object.
	Cause  string `json:"cause"`
	Effect string `json:"effect"`
	Fix    string `json:"fix"`
}

// widerSettings compares the configuration of two clusters.
func widerSettings(from, to *Info) (all []Widening) {
	if from.ACL == migrateproto.ACLOff {
		return nil
	}
	if to.ACL.WeakerThan(from.ACL) {
		all = append(all, widerMode(from, to))
	}
	for _, s := range []struct {
		name, effect string
		from, to     bool
	}{
		{settings.KeyListPolicy, "a token that may read keys could also list them", from.Enforces.KeyListPolicy, to.Enforces.KeyListPolicy},
		{settings.ExactRules, "rules would ignore letter case, and global-management would override deny rules", from.Enforces.ExactRules, to.Enforces.ExactRules},
		{settings.EnforceAgentTokens, "a node could register any service, whatever its tokens allow", from.Enforces.AgentTokens, to.Enforces.AgentTokens},
	} {
		if !s.from || s.to {
			continue
		}
		fix := fmt.Sprintf("Run `holdfast settings set %s true`.", shell.Word(s.name))
		if to.Product == Consul {
			fix = configureConsul(s.name + " = true")
		}
		all = append(all, Widening{s.name, "it is disabled in the target, so " + s.effect, fix})
	}
	return all
}

// widerMode describes a target with a weaker ACL mode.
func widerMode(from, to *Info) Widening {
	w := Widening{settings.ACLDefault, "the target would expose the data: it allows requests that no rule matches", fmt.Sprintf("Run `holdfast acl enable -default-policy %s`.", shell.Word(string(from.ACL)))}
	if to.ACL == migrateproto.ACLOff {
		w.Cause, w.Effect = settings.ACL, "the target would expose the data: its ACLs are disabled"
	}
	if from.Product == File {
		w.Effect += ", and a snapshot with ACLs does not record its default policy"
	}
	if to.Product == Consul {
		w.Fix = configureConsul(fmt.Sprintf("%s = true and %s = %q", settings.ACL, settings.ACLDefault, from.ACL))
	}
	return w
}

func configureConsul(what string) string {
	return "Set " + what + " in the configuration of Consul's agents, and restart them."
}

// widerObjects compares the ACL objects that the target will have with those of the source. The Unsupported fields of
// both lists must be final (see decide).
func widerObjects(from, to *Info, source, target objects, c *consent) []Widening {
	return slices.Concat(widerAnonymous(from, source, target, c), staleVersions(source, target, c), widerLogins(from, source), widerScopes(from, to, source),
		widerTemplates(from, to, source), widerSpelling(from, to, source))
}

func causeOf(o *migrateproto.Object) string { return fmt.Sprintf("%s %s", o.Kind, nameOf(o)) }

const makeCopyable = "Change it in the source so that it can be copied."

// widerAnonymous compares the anonymous tokens. Unlike any other token, the anonymous token works in the target even if
// it is not copied.
func widerAnonymous(from *Info, source, target objects, c *consent) []Widening {
	ref := migrateproto.Ref{Kind: migrateproto.KindToken, ID: migrateproto.AnonymousID}
	switch ours, theirs := source.byRef()[ref], target.byRef()[ref]; {
	case ours != nil && ours.Unsupported != "" && from.ACL == migrateproto.ACLAllow && (theirs == nil || c.created(theirs)):
		return []Widening{{"the anonymous token", "it cannot be copied, so no rule would restrict requests without a token: " + ours.Unsupported, makeCopyable}}
	case ours == nil && theirs != nil && from.ACL == migrateproto.ACLDeny && !c.prune && !c.copied(theirs) && (!c.back || c.kept[ref] == ""):
		return []Widening{{"the anonymous token", "it has permissions in the target, and none in the source", "Remove the policies, roles and identities of the target's token " + migrateproto.AnonymousID + ", or grant them in the source."}}
	}
	return nil
}

// staleVersions finds ACL objects that cannot be copied, and of which the target keeps a different version active. In a
// reverse migration, it ignores objects that were never copied out of the target.
func staleVersions(source, target objects, c *consent) (all []Widening) {
	existing, aliases := target.byRef(), target.byAlias()
	for i := range source {
		o := &source[i]
		if !o.Kind.IsACL() || o.Unsupported == "" {
			continue
		}
		old := existing[o.Folded()]
		if alias, ok := aliasOf(o); old == nil && ok && o.Token != nil {
			old = aliases[alias]
		}
		if old != nil && !equal(o, old) && !c.created(old) && (!c.back || old.Unsupported == "") {
			all = append(all, Widening{causeOf(o), "the target would keep another version, which may grant more, because it cannot be copied: " + o.Unsupported, "Change or delete it in the target, or change it in the source so that it can be copied."})
		}
	}
	return all
}

var bindVariable = lazyregexp.New(`\$\{[^}]*\}`)

// widerLogins finds auth methods whose logins would lack a binding that restricts them. Binding rules refer to roles and policies
// by name, so a login succeeds without those that were skipped.
func widerLogins(from *Info, source objects) (all []Widening) {
	byRef, allows := source.byRef(), from.ACL == migrateproto.ACLAllow
	var bindable, unsupported []*migrateproto.Object
	for i := range source {
		if o := &source[i]; o.Policy != nil || o.Role != nil {
			if bindable = append(bindable, o); o.Unsupported != "" {
				unsupported = append(unsupported, o)
			}
		}
	}
	for i := range source {
		rule := &source[i]
		if rule.Rule == nil {
			continue
		}
		method := byRef[migrateproto.Ref{Kind: migrateproto.KindMethod, ID: rule.AuthMethod()}.Folded()]
		if method == nil || method.Unsupported != "" {
			continue
		}
		lacks := func(o *migrateproto.Object) {
			all = append(all, Widening{causeOf(o), fmt.Sprintf("logins with %s would succeed without its restrictions, because it cannot be copied: %s", causeOf(method), o.Unsupported), makeCopyable})
		}
		pattern := strings.ToLower(bindVariable.ReplaceAllString(rule.Rule.BindName, "*"))
		restricting := func(o *migrateproto.Object) bool {
			matches, err := path.Match(pattern, strings.ToLower(nameOf(o)))
			return string(o.Kind) == string(rule.Rule.BindType) && (matches || err != nil) && (allows || restricts(o, byRef))
		}
		if rule.Unsupported != "" {
			if allows || slices.ContainsFunc(bindable, restricting) {
				lacks(rule)
			}
		} else if at := slices.IndexFunc(unsupported, restricting); at >= 0 {
			lacks(unsupported[at])
		}
	}
	return all
}

// restricts reports whether a policy or role can take away what another policy grants. A deny rule can, and so can a
// read rule that is more specific than a write rule.
func restricts(o *migrateproto.Object, byRef map[migrateproto.Ref]*migrateproto.Object) bool {
	if o.Policy != nil {
		return mayHaveRule(o.Policy, "", func(r aclrules.Rule) bool {
			return r.Access == aclrules.Deny || r.Access != aclrules.Write && r.Name != ""
		})
	}
	return slices.ContainsFunc(dependencies(o), func(ref migrateproto.Ref) bool {
		p := byRef[ref.Folded()]
		return p != nil && restricts(p, byRef)
	})
}

// mayHaveRule reports whether a policy has a rule for which matches returns true. If the rules cannot be parsed, it
// reports whether their text contains word.
func mayHaveRule(p *api.ACLPolicy, word string, matches func(aclrules.Rule) bool) bool {
	if aclrules.Validate(p.Rules) != nil {
		return strings.Contains(strings.ToLower(p.Rules), word)
	}
	rules, _ := aclrules.Parse(p.Rules) // validated above
	return slices.ContainsFunc(rules, matches)
}

// widerScopes finds policies and identities that are limited to datacenters, and whose effect changes with the datacenter.
func widerScopes(from, to *Info, source objects) (all []Widening) {
	if from.Datacenter == "" || from.Datacenter == to.Datacenter {
		return nil
	}
	for i := range source {
		o := &source[i]
		for _, scope := range scopesOf(o) {
			was, is := slices.Contains(scope, from.Datacenter), slices.Contains(scope, to.Datacenter)
			if o.Unsupported == "" && (is && !was || was && !is && (from.ACL == migrateproto.ACLAllow || o.Policy != nil && restricts(o, nil))) {
				all = append(all, Widening{
					causeOf(o), fmt.Sprintf("it is limited to %s, and the datacenter changes from %s to %s", strings.Join(scope, ", "), from.Datacenter, to.Datacenter),
					fmt.Sprintf("Use a target with datacenter = %q, or change the object's datacenters in the source.", from.Datacenter),
				})
				break
			}
		}
	}
	return all
}

// scopesOf returns the lists of datacenters in a policy, or in the identities and templated policies of a token
// or role.
func scopesOf(o *migrateproto.Object) (scopes [][]string) {
	var services []api.ACLServiceIdentity
	var nodes []api.ACLNodeIdentity
	switch {
	case o.Policy != nil:
		return [][]string{o.Policy.Datacenters}
	case o.Role != nil:
		services, nodes = o.Role.ServiceIdentities, o.Role.NodeIdentities
	case o.Token != nil:
		services, nodes = o.Token.ServiceIdentities, o.Token.NodeIdentities
	}
	for _, s := range services {
		scopes = append(scopes, s.Datacenters)
	}
	for _, p := range o.TemplatedPolicies() {
		scopes = append(scopes, p.Datacenters)
	}
	for _, n := range nodes {
		scopes = append(scopes, []string{n.Datacenter})
	}
	return scopes
}

// widerTemplates finds tokens that have a templated policy several times, directly or through roles. Consul uses only the
// first, even if it is limited to other datacenters, whereas Holdfast uses all.
func widerTemplates(from, to *Info, source objects) (all []Widening) {
	if from.Product == Holdfast || to.Product != Holdfast {
		return nil
	}
	byRef := source.byRef()
	for i := range source {
		o := &source[i]
		if o.Token == nil || o.Unsupported != "" {
			continue
		}
		policies := slices.Clone(o.Token.TemplatedPolicies)
		for _, link := range o.Token.Roles {
			if role := byRef[migrateproto.Ref{Kind: migrateproto.KindRole, ID: link.ID}.Folded()]; role != nil {
				policies = append(policies, role.TemplatedPolicies()...)
			}
		}
		if name := shadowedTemplate(policies, to.Datacenter); name != "" {
			all = append(all, Widening{
				causeOf(o), fmt.Sprintf("it would be granted %s, which Consul ignores because the token or an earlier role has it for other datacenters", name),
				"Give the token and its roles the same datacenters for that template, or remove it from all but one.",
			})
		}
	}
	return all
}

// shadowedTemplate returns the name of a template that applies in a datacenter although its first occurrence does not, or "".
func shadowedTemplate(policies []api.ACLTemplatedPolicy, datacenter string) string {
	firstApplies := map[string]bool{}
	for i := range policies {
		p, err := aclrules.Render(&policies[i])
		if err != nil { // it grants nothing
			continue
		}
		applies := len(p.Datacenters) == 0 || slices.Contains(p.Datacenters, datacenter)
		if first, repeated := firstApplies[p.ID]; !repeated {
			firstApplies[p.ID] = applies
		} else if applies && !first {
			return policies[i].TemplateName
		}
	}
	return ""
}

// widerSpelling finds deny rules that rely on the source ignoring letter case. Consul would apply them to one spelling
// only.
func widerSpelling(from, to *Info, source objects) (all []Widening) {
	if from.Enforces.ExactRules || to.Product != Consul {
		return nil
	}
	for i := range source {
		var name string
		if o := &source[i]; o.Policy != nil && mayHaveRule(o.Policy, "deny", func(r aclrules.Rule) bool {
			name = r.Name
			return r.Access == aclrules.Deny && r.Resource.Fold(r.Name) != r.Name
		}) {
			all = append(all, Widening{
				causeOf(o), fmt.Sprintf("the source ignores letter case (%s is false), but Consul would apply the deny rule for %q to that spelling only", settings.ExactRules, cmp.Or(name, "a name")),
				fmt.Sprintf("Check the spelling, and run `holdfast settings set %s true`.", settings.ExactRules),
			})
		}
	}
	return all
}
