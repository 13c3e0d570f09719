// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package aclrules parses ACL policy rules in Consul's format, and defines the templates of templated policies and the
// valid names of ACL objects. The engine uses the rules to authorize requests. The provider applies the same checks while
// planning, so that a mistake is reported before anything changes.
package aclrules

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile/hcltext"
)

// Access is the permission that a rule grants. Each level includes the permissions of the lower levels.
type Access byte

// Access levels, in ascending order.
const (
	Unspecified Access = iota // no rule applies
	Deny
	Read
	List // Read, and listing keys if the key list policy is enabled
	Write
)

var accesses = [...]string{Unspecified: "", Deny: "deny", Read: "read", List: "list", Write: "write"}

func (a Access) String() string { return accesses[a] }

// Resource is the kind of object that a rule applies to.
type Resource byte

// Resource kinds. Rules for the kinds before ACL take a name; rules for ACL and later kinds do not.
const (
	Key Resource = iota
	Node
	Service
	Session // by node name
	Event
	Query
	Agent  // by node name
	Enroll // by the name of the client node that may obtain a certificate
	ACL
	Operator
	Keyring
	Mesh
	Peering

	Resources // the number of kinds
)

var resourceNames = [Resources]string{"key", "node", "service", "session", "event", "query", "agent", "enroll", "acl", "operator", "keyring", "mesh", "peering"}

func (r Resource) String() string { return resourceNames[r] }

// Named reports whether rules for the resource take a name.
func (r Resource) Named() bool { return r < ACL }

// Fold returns the form that all spellings of a name share. Only the names of keys and events are case-sensitive.
func (r Resource) Fold(name string) string {
	if r == Key || r == Event {
		return name
	}
	return strings.ToLower(name)
}

// Rule is one rule of a policy.
type Rule struct {
	Resource Resource
	Name     string // the exact name, or a prefix if Prefix is set; empty for unnamed resources
	Prefix   bool
	Access   Access
}

// ErrRules is wrapped by the errors for invalid rule text.
var ErrRules = errors.New("Failed to parse ACL rules") //nolint:staticcheck // Consul's text, capital and all

// MaxRules is the maximum size of a policy's text in bytes.
const MaxRules = 128 << 10

func parseError(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrRules, fmt.Errorf(format, args...))
}

// Parse parses rules in HCL or JSON:
//
//	key_prefix "app/" { policy = "write" }
//	key "app/secret"  { policy = "deny" }
//	operator = "read"
//
// Rule types and attributes are case-insensitive. Those in ignoredTypes have no effect, and unknown ones are errors. Several
// rules for one name combine like those of several policies.
func Parse(text string) ([]Rule, error) {
	p, err := parse(text)
	return p.rules, err
}

// ignoredTypes are the rule types, each also with the suffix _prefix, that Consul's community edition accepts without
// effect. The value is true for those that contain rules which Consul Enterprise enforces.
var ignoredTypes = map[string]bool{"identity": false, "namespace": true, "partition": true}

// policy is the result of parsing.
type policy struct {
	rules []Rule
	// ignored lists the types of the rules that have no effect.
	ignored []string
	// enterprise means that Consul Enterprise would enforce something that is ignored.
	enterprise bool
}

// parse returns the zero policy with an error.
func parse(text string) (policy, error) {
	if len(text) > MaxRules {
		return policy{}, parseError("%d bytes of rules, the limit is %d: split them over several policies", len(text), MaxRules)
	}
	tree, err := decode([]byte(text))
	if err != nil {
		return policy{}, parseError("%w", err)
	}
	var p policy
	for _, key := range slices.Sorted(maps.Keys(tree)) {
		if err := p.add(strings.ToLower(key), tree[key]); err != nil {
			return policy{}, err
		}
	}
	return p, nil
}

func (p *policy) ignore(what string, enterprise bool) {
	if p.enterprise = p.enterprise || enterprise; !slices.Contains(p.ignored, what) {
		p.ignored = append(p.ignored, what)
	}
}

// ForEnterprise reports whether a valid policy has parts that only Consul Enterprise enforces.
func ForEnterprise(text string) bool {
	p, _ := parse(text) // an invalid policy has no rules
	return p.enterprise
}

// Validate checks rules before they are stored. Unlike Parse, which must accept what earlier versions stored, it refuses
// text that is costly to parse.
func Validate(text string) error {
	_, _, err := Inspect(text)
	return err
}

// Inspect is Validate, and also returns the results of Parse and of Warnings. It parses the text once.
func Inspect(text string) (rules []Rule, warnings []string, err error) {
	if len(text) <= MaxRules { // parse reports the length, and an invalid encoding
		if decoded, err := textfile.Text([]byte(text)); err == nil {
			if err := hcltext.CheckShape(decoded); err != nil {
				return nil, nil, parseError("%w: write each rule as TYPE \"NAME\" { policy = \"read\" }", err)
			}
		}
	}
	p, err := parse(text)
	return p.rules, p.warnings(), err
}

// decode reads a policy. It rejects repeated attributes, because the ignored one may be the one that was meant.
func decode(text []byte) (map[string]any, error) {
	text, err := textfile.Text(text)
	if err != nil {
		return nil, err
	}
	once := attributesOnce
	if textfile.IsJSON(text) {
		once = textfile.Value.CheckUniqueKeys
	}
	return hcltext.CheckedMap(text, once)
}

// attributesOnce is Value.CheckUniqueKeys for HCL, where blocks may repeat. It must not become stricter: a stored
// policy that no longer parses denies everything.
func attributesOnce(block textfile.Value) error {
	seen := map[string]bool{}
	members, _ := block.Is.(textfile.Object)
	for _, m := range members {
		if _, ok := m.Value.Is.(textfile.Object); ok {
			if err := attributesOnce(m.Value); err != nil {
				return err
			}
			continue
		}
		if seen[m.Written] {
			return &textfile.Error{Line: m.Line, Column: m.Column, Field: m.Written, What: "specified twice"}
		}
		seen[m.Written] = true
	}
	return nil
}

// add adds the rules under one top-level key of a policy.
func (p *policy) add(key string, value any) error {
	name, prefix := strings.CutSuffix(key, "_prefix")
	if enterprise, ignored := ignoredTypes[name]; ignored {
		p.ignore(key, enterprise)
		return nil
	}
	resource := Resource(slices.Index(resourceNames[:], name)) // -1 does not convert to a valid resource
	if resource >= Resources || prefix && !resource.Named() {
		return parseError("unknown rule type %q: the types are %s, and the first %d also have a _prefix form", key, strings.Join(resourceNames[:], ", "), ACL)
	}
	if !resource.Named() {
		return p.addUnnamed(resource, value)
	}
	for _, block := range blocks(value) {
		of, ok := block.(map[string]any)
		if !ok {
			return parseError("%s needs a name: write %s \"NAME\" { policy = \"read\" }", key, key)
		}
		for _, name := range slices.Sorted(maps.Keys(of)) {
			bodies := blocks(of[name])
			if _, ok := of[name].(string); ok || len(bodies) == 0 {
				return parseError("%s needs a name: write %s \"NAME\" { policy = \"read\" }", key, key)
			}
			for _, body := range bodies {
				access, err := p.bodyOf(resource, key, name, body)
				if err != nil {
					return err
				}
				p.rules = append(p.rules, Rule{resource, name, prefix, access})
			}
		}
	}
	return nil
}

func (p *policy) addUnnamed(resource Resource, value any) error {
	text, ok := value.(string)
	switch {
	case !ok:
		return parseError("%v takes no name: write %[1]v = \"read\"", resource)
	case text == "": // Consul treats it as absent
		return nil
	}
	access, err := accessOf(resource, text)
	if err != nil {
		return parseError("%v = %w", resource, err)
	}
	p.rules = append(p.rules, Rule{Resource: resource, Access: access})
	return nil
}

// blocks returns v as a list. HCL decodes blocks to a list, whereas JSON may hold either a list or a single object.
func blocks(v any) []any {
	switch v := v.(type) {
	case []map[string]any:
		all := make([]any, len(v))
		for i := range v {
			all[i] = v[i]
		}
		return all
	case []any:
		return v
	}
	return []any{v}
}

func (p *policy) bodyOf(resource Resource, key, name string, body any) (Access, error) {
	of, ok := body.(map[string]any)
	if !ok {
		return 0, parseError("%s %q is not { policy = \"read\" }", key, name)
	}
	var access any
	for _, field := range slices.Sorted(maps.Keys(of)) {
		switch folded := strings.ToLower(field); {
		case folded == "policy" && access != nil:
			return 0, parseError("%s %q: policy is specified twice", key, name)
		case folded == "policy":
			access = of[field]
		case folded == "sentinel":
			p.ignore(folded, true)
		case folded != "intentions" || resource != Service:
			return 0, parseError("%s %q: unknown attribute %q: write policy", key, name, field)
		}
	}
	text, ok := access.(string)
	if !ok {
		return 0, parseError("%s %q has no policy: write policy = \"read\"", key, name)
	}
	granted, err := accessOf(resource, text)
	if err != nil {
		return 0, parseError("%s %q = %w", key, name, err)
	}
	return granted, nil
}

func accessOf(resource Resource, text string) (Access, error) {
	a := Access(slices.Index(accesses[1:], strings.ToLower(text)) + 1)
	if a == Unspecified || a == List && resource != Key {
		choice := "read, write or deny"
		if resource == Key {
			choice = "read, list, write or deny"
		}
		return 0, fmt.Errorf("%q: write %s", text, choice)
	}
	return a, nil
}

// Warnings describes the rules of a valid policy that are unlikely to do what their author meant: those that are ignored,
// and those with an asterisk in the name, which is not a wildcard.
func Warnings(text string) []string {
	p, _ := parse(text) // an invalid policy has no rules
	return p.warnings()
}

func (p *policy) warnings() (warnings []string) {
	for _, what := range p.ignored {
		warnings = append(warnings, what+" blocks neither grant nor deny anything, as in Consul's community edition: remove them")
	}
	for _, r := range p.rules {
		before, after, found := strings.Cut(r.Name, "*")
		if !found {
			continue
		}
		kind, effect := r.Resource.String(), "protects"
		if r.Prefix {
			kind += "_prefix"
		}
		if r.Access != Deny {
			effect = "matches"
		}
		next := fmt.Sprintf("write %v_prefix %q instead", r.Resource, before)
		if strings.Trim(after, "*") != "" {
			next = "write one rule for each name or prefix"
		}
		warnings = append(warnings, fmt.Sprintf(`%s %q %s only names with a literal "*", because rules have no wildcards: %s`, kind, r.Name, effect, next))
	}
	return warnings
}
