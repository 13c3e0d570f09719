// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"encoding/json"
	"iter"
	"slices"
)

// Readers find ACL objects through the catalogIndex, and share their decoded form. No command depends on either.

// A Reference is a kind of name that a token, a role or a binding rule contains.
type Reference string

// The kinds of references.
const (
	ToPolicy Reference = "p" // by its ID
	ToRole   Reference = "r" // by its ID
	ToMethod Reference = "m"
	// ToService is the name in a service identity, or the variable of any templated policy.
	ToService Reference = "s"
)

const bindingRulePrefix = "rule/"

// referringPrefixes start the names of the ACL objects that have references.
var referringPrefixes = [...]string{tokenPrefix, rolePrefix, bindingRulePrefix}

// objectKeys is indexKeys for an ACL object. Only the kinds of objects that are worth keeping decoded have a summary.
func objectKeys(name []byte, r *row) ([][]byte, *summary) {
	for _, prefix := range referringPrefixes {
		if bytes.HasPrefix(name, []byte(prefix)) {
			return referenceKeys(prefix, name, r), &summary{}
		}
	}
	if bytes.HasPrefix(name, []byte(policyPrefix)) {
		return nil, &summary{}
	}
	return nil, nil
}

func referenceKeys(prefix string, name []byte, r *row) (keys [][]byte) {
	o := decode[struct {
		Policies, Roles   []struct{ ID string }
		ServiceIdentities []struct{ ServiceName string }
		TemplatedPolicies []struct{ TemplateVariables struct{ Name string } }
		AuthMethod        string
	}](tableACL, r)
	long := false
	add := func(to Reference, target string) {
		if target != "" {
			keys = append(keys, append(term(termReference, prefix, string(to), target), name...))
			long = long || len(target) > maxIndexedTag
		}
	}
	add(ToMethod, o.AuthMethod)
	for _, l := range o.Policies {
		add(ToPolicy, l.ID)
	}
	for _, l := range o.Roles {
		add(ToRole, l.ID)
	}
	for _, s := range o.ServiceIdentities {
		add(ToService, s.ServiceName)
	}
	for _, p := range o.TemplatedPolicies {
		add(ToService, p.TemplateVariables.Name)
	}
	if long || tooLarge(keys, name, r) {
		return [][]byte{append(term(termLargeReferences, prefix), name...)}
	}
	return keys
}

// MayRefer yields, in order, the tokens, roles or binding rules that have a reference to a target, which must not be empty. prefix
// starts the names of their kind. It also yields the rare ones whose references are too large to index, so the caller must check.
func (c Catalog) MayRefer(prefix string, to Reference, target string) iter.Seq[Object] {
	return func(yield func(Object) bool) {
		x := &c.v.catalog
		names := append(x.rows(term(termReference, prefix, string(to), target)), x.rows(term(termLargeReferences, prefix))...)
		slices.SortFunc(names, bytes.Compare)
		for _, name := range names {
			if !yield(c.object(tableACL, name, c.v.tables[tableACL].get(name))) {
				return
			}
		}
	}
}

// A decodedJSON is a result of Decoded, and the text that it is from.
type decodedJSON struct {
	text  []byte // shared with the row, so that the comparison with an unchanged one is of pointers
	value any
}

// Decoded returns the JSON of an object as a T. Fields that fail to decode stay zero.
//
// A stored token, policy, role or binding rule keeps the result until it is replaced or deleted, so each version is decoded once
// if all callers use the same T for it. They share the result, and must not modify it.
func Decoded[T any](o *Object) *T {
	if o.summary != nil {
		if known := o.summary.decoded.Load(); known != nil && bytes.Equal(known.text, o.JSON) {
			if v, ok := known.value.(*T); ok {
				return v
			}
		}
	}
	v := new(T)
	_ = json.Unmarshal(o.JSON, v) // a newer version may have written it
	if o.summary != nil {
		o.summary.decoded.Store(&decodedJSON{text: o.JSON, value: v})
	}
	return v
}
