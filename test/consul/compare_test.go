// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// A difference is one place at which two responses differ.
type difference struct {
	request          request
	at               string // "status", or the path of a JSON field without list positions
	consul, holdfast string
}

func (d difference) String() string {
	return fmt.Sprintf("%v\n\t%s: Consul %.600s\n\t%[2]s: Holdfast %.600[4]s", d.request, d.at, d.consul, d.holdfast)
}

// compare returns the differences between two responses. Holdfast may add JSON fields, as later versions of Consul do. Of
// indexes, only their presence is compared, and of errors only the status.
func compare(r request, consul, holdfast response) []difference {
	if consul.status != holdfast.status {
		return []difference{{r, "status", fmt.Sprint(consul.status, " ", consul.body), fmt.Sprint(holdfast.status, " ", holdfast.body)}}
	}
	var all []difference
	report := func(at string, a, b any) { all = append(all, difference{r, at, encode(a), encode(b)}) }
	for _, name := range []string{"X-Consul-Index", "X-Consul-Knownleader"} {
		if consul.status < 400 && consul.header.Get(name) != "" && holdfast.header.Get(name) == "" {
			report(name, consul.header.Get(name), nil)
		}
	}
	a, isJSON := decode(consul.body)
	b, _ := decode(holdfast.body)
	switch {
	case isJSON:
		if hasRandomOrder(r) {
			sortLists(a)
			sortLists(b)
		}
		compareJSON("", a, b, report)
	case consul.status < 400 && consul.body != holdfast.body:
		report("body", consul.body, holdfast.body)
	}
	return all
}

// hasRandomOrder reports whether Consul returns a list in no particular order.
func hasRandomOrder(r request) bool {
	return strings.Contains(r.path, "passing") || r.method == "GET" && slices.ContainsFunc([]string{"/v1/session/", "/v1/query", "/v1/catalog/services", "/v1/agent/health/", "/v1/acl/"},
		func(prefix string) bool { return strings.HasPrefix(r.path, prefix) })
}

// decode returns JSON as a tree in which every index is 0 or 1.
func decode(text string) (tree any, ok bool) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if !json.Valid([]byte(text)) || d.Decode(&tree) != nil { // an error may start with a number
		return text, false
	}
	walk(tree, func(v any) {
		object, _ := v.(map[string]any)
		for _, name := range []string{"CreateIndex", "ModifyIndex", "Index"} {
			if n, ok := object[name]; ok && n != json.Number("0") {
				object[name] = json.Number("1")
			}
		}
	})
	return tree, true
}

func encode(tree any) string {
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(tree) // it was decoded from JSON
	return strings.TrimSpace(text.String())
}

// walk visits every value of a tree, children first.
func walk(tree any, visit func(any)) {
	switch v := tree.(type) {
	case map[string]any:
		for _, child := range v {
			walk(child, visit)
		}
	case []any:
		for _, child := range v {
			walk(child, visit)
		}
	}
	visit(tree)
}

// sortLists sorts every list by the fields that identify its elements.
func sortLists(tree any) {
	identity := func(v any) (id string) {
		if s, ok := v.(string); ok {
			return s
		}
		var parts []string
		walk(v, func(v any) {
			object, _ := v.(map[string]any)
			for _, name := range []string{"ID", "Node", "CheckID", "AccessorID"} {
				if s, ok := object[name].(string); ok {
					parts = append(parts, s)
				}
			}
		})
		slices.Sort(parts)
		return strings.Join(slices.Compact(parts), " ")
	}
	walk(tree, func(v any) {
		if list, ok := v.([]any); ok {
			slices.SortStableFunc(list, func(a, b any) int { return strings.Compare(identity(a), identity(b)) })
		}
	})
}

func compareJSON(at string, consul, holdfast any, report func(at string, consul, holdfast any)) {
	switch a := consul.(type) {
	case map[string]any:
		if b, ok := holdfast.(map[string]any); ok {
			names := maps.Clone(a)
			for name := range b {
				if name != "" && name[0] >= 'a' { // the key of a map, not a field
					names[name] = nil
				}
			}
			for _, name := range slices.Sorted(maps.Keys(names)) {
				compareJSON(at+"."+name, a[name], b[name], report)
			}
			return
		}
	case []any:
		if b, ok := holdfast.([]any); ok && len(a) == len(b) {
			for i := range a {
				compareJSON(at, a[i], b[i], report)
			}
			return
		}
	}
	if !reflect.DeepEqual(consul, holdfast) {
		report(at, consul, holdfast)
	}
}
