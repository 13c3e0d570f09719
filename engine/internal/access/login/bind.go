// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package login

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/filter"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

var (
	variableRE = lazyregexp.New(`\$\{\s*([^{}\s]*)\s*\}`)

	nameChecks = map[api.BindType]aclrules.NameCheck{
		api.BindService: aclrules.CheckIdentityName, api.BindNode: aclrules.CheckIdentityName, api.BindRole: aclrules.CheckRoleName, api.BindPolicy: aclrules.CheckPolicyReference,
	}
)

// A Binding is one thing that a login is granted. A role or policy of that name need not exist.
type Binding struct {
	Type      api.BindType
	Name      string
	Variables api.ACLTemplateVariables // of a template
}

// TemplatedPolicy returns what a binding of the type api.BindTemplatedPolicy grants.
func (b Binding) TemplatedPolicy() api.ACLTemplatedPolicy {
	return api.ACLTemplatedPolicy{TemplateName: b.Name, TemplateVariables: b.Variables}
}

func knownType(t api.BindType) bool { return nameChecks[t] != nil || t == api.BindTemplatedPolicy }

// check validates a binding of a known type.
func (b Binding) check() error {
	if b.Type == api.BindTemplatedPolicy {
		_, err := aclrules.Render(new(b.TemplatedPolicy()))
		return err
	}
	if nameChecks[b.Type](b.Name) != nil {
		return fmt.Errorf("%q is not a valid %s name", b.Name, b.Type)
	}
	return nil
}

// CheckRule validates a binding rule for this method.
func (m *Method) CheckRule(ctx context.Context, r *api.ACLBindingRule) error {
	switch {
	case !knownType(r.BindType):
		return fmt.Errorf("unknown BindType %q: use service, node, role, policy or templated-policy", r.BindType)
	case r.BindName == "":
		return errors.New("no BindName is set")
	case r.BindVars.Name != "" && r.BindType != api.BindTemplatedPolicy:
		return errors.New("only the BindType templated-policy has BindVars")
	}
	sample := m.verifier.sample()
	if _, err := sample.matches(ctx, r.Selector); err != nil {
		return fmt.Errorf("invalid Selector: %w", err)
	}
	b, missing := sample.binding(r)
	if missing != "" {
		return fmt.Errorf("invalid BindName or BindVars: the auth method does not provide %s: check its ClaimMappings", missing)
	}
	if err := b.check(); err != nil {
		return fmt.Errorf("invalid BindName or BindVars: %w", err)
	}
	return nil
}

// Bind returns what the rules grant to an identity. A rule grants nothing if its selector cannot be evaluated, or if its
// name needs a field that the identity lacks. A name that is not valid is an error.
func (id Identity) Bind(ctx context.Context, rules []api.ACLBindingRule) ([]Binding, error) {
	var all []Binding
	for i := range rules {
		r := &rules[i]
		b, missing := id.binding(r)
		if ok, err := id.matches(ctx, r.Selector); !ok || err != nil || missing != "" || !knownType(r.BindType) {
			continue
		}
		if err := b.check(); err != nil {
			return nil, rejected("binding rule %s: %w", r.ID, err)
		}
		if !slices.Contains(all, b) {
			all = append(all, b)
		}
	}
	return all, ctx.Err()
}

// binding applies a rule, regardless of its selector. The name of a template is not expanded, so that no claim can choose it.
func (id Identity) binding(r *api.ACLBindingRule) (b Binding, missing string) {
	b = Binding{Type: r.BindType, Name: r.BindName}
	if r.BindType == api.BindTemplatedPolicy {
		b.Variables.Name, missing = id.expand(r.BindVars.Name)
	} else {
		b.Name, missing = id.expand(r.BindName)
	}
	return b, missing
}

func (id Identity) matches(ctx context.Context, selector string) (bool, error) {
	if selector == "" {
		return true, nil
	}
	work := cpugate.Begin(ctx)
	defer work.Done()
	f, err := filter.Parse(work, selector)
	if err != nil {
		return false, err
	}
	m, err := filter.NewMatcher[Identity](work, f, 0)
	if err != nil {
		return false, err
	}
	return m.Match(id)
}

// expand replaces the variables in template with the identity's fields, in lowercase as in Consul. If a variable has no
// value, it is returned as missing.
func (id Identity) expand(template string) (name, missing string) {
	name = variableRE.ReplaceAllStringFunc(template, func(variable string) string {
		group, field, _ := strings.Cut(variableRE.FindStringSubmatch(variable)[1], ".")
		var value string
		switch group {
		case "value":
			value = id.Values[field]
		case "serviceaccount":
			value = id.ServiceAccount[field]
		}
		if value == "" {
			missing = variable
		}
		return strings.ToLower(value)
	})
	return name, missing
}
