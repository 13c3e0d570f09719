// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package login

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/filter"
)

var (
	variableRE = regexp.MustCompile(`\$\{\s*([^{}\s]*)\s*\}`)
	identityRE = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]{0,254}[a-z0-9])?$`)
	roleRE     = regexp.MustCompile(`^[A-Za-z0-9_-]{1,256}$`)
	policyRE   = regexp.MustCompile(`^(builtin/)?[A-Za-z0-9_-]{1,128}$`)

	namePatterns = map[api.BindType]*regexp.Regexp{api.BindService: identityRE, api.BindNode: identityRE, api.BindRole: roleRE, api.BindPolicy: policyRE}
)

// A Binding is one thing that a login is granted. A role or policy of that name need not exist.
type Binding struct {
	Type api.BindType
	Name string
}

// CheckRule validates a binding rule for this method.
func (m *Method) CheckRule(ctx context.Context, r *api.ACLBindingRule) error {
	pattern, ok := namePatterns[r.BindType]
	switch {
	case !ok:
		return fmt.Errorf("unknown BindType %q: use service, node, role or policy", r.BindType)
	case r.BindName == "":
		return errors.New("no BindName is set")
	}
	sample := m.verifier.sample()
	if _, err := sample.matches(ctx, r.Selector); err != nil {
		return fmt.Errorf("invalid Selector: %w", err)
	}
	name, missing := sample.expand(r.BindName)
	switch {
	case missing != "":
		return fmt.Errorf("invalid BindName: the auth method does not provide %s: check its ClaimMappings", missing)
	case !pattern.MatchString(name):
		return fmt.Errorf("invalid BindName: %q does not yield a valid %s name", r.BindName, r.BindType)
	}
	return nil
}

// Bind returns what the rules grant to an identity. A rule grants nothing if its selector cannot be evaluated, or if its
// name needs a field that the identity lacks. A name that is not valid is an error.
func (id Identity) Bind(ctx context.Context, rules []api.ACLBindingRule) ([]Binding, error) {
	var all []Binding
	for i := range rules {
		r := &rules[i]
		name, missing := id.expand(r.BindName)
		pattern := namePatterns[r.BindType]
		if ok, err := id.matches(ctx, r.Selector); !ok || err != nil || missing != "" || pattern == nil {
			continue
		}
		if !pattern.MatchString(name) {
			return nil, rejected("binding rule %s yields %q, which is not a valid %s name", r.ID, name, r.BindType)
		}
		if b := (Binding{r.BindType, name}); !slices.Contains(all, b) {
			all = append(all, b)
		}
	}
	return all, ctx.Err()
}

func (id Identity) matches(ctx context.Context, selector string) (bool, error) {
	if selector == "" {
		return true, nil
	}
	f, err := filter.Parse(ctx, selector)
	if err != nil {
		return false, err
	}
	m, err := filter.NewMatcher[Identity](ctx, f, 0)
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
