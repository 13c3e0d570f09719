// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// A row is everything that the package knows about a key or block, apart from its use. See table.go.
type row struct {
	// name is the key's path without indexes, such as stores.path. former are its other names.
	name   string
	former []string
	// attribute is its name in a node spec, if that differs. agentapi.Compare decides by that name whether a reload applies it.
	attribute string
	role      role
	// secret keys can also be set as NAME_file or NAME_env.
	secret bool
	guard  guard

	// typ is the type of the key's field, and index its place in File. Both come from the tags. index is nil for a key
	// in a list of blocks, which is decoded with the list.
	typ   reflect.Type
	index []int
	// block makes the key a single block although it has no struct.
	block bool
	merge mergeRule
	// adapt rewrites the key in the block that contains it, from a form that its field cannot hold.
	adapt func(f *File, block map[string]any) error
	// least is the smallest number or duration that has an effect. Consul accepts smaller ones, so they are only ignored.
	least string
	// tolerant means that a value of the wrong type is only ignored, because a release started with any value.
	tolerant bool
	// definitions returns the list that the key's blocks are added to.
	definitions func(*Definitions) *[]Definition

	// obeyed means that the key can have an effect. That is implied for a key with a field or with definitions.
	obeyed bool
	// ignored is why a security key has no effect even if it passes its check.
	ignored string
	// unsupported is why the key has no effect. It also covers the keys that start with name and have no field.
	unsupported string
	// always is the value of an unsupported key that matches what the engine does anyway.
	always string
	// missed is what an operator would otherwise notice only in an incident, if the key or one that starts with it is ignored.
	missed *consequence
	// suggest offers the name as the correction of a misspelling, although the key is not obeyed.
	suggest bool

	// check decides whether the engine does what a security key requires, if no field holds the value. checkRest does so
	// for the other keys that start with name. A key that has neither cannot be enforced.
	check, checkRest check
	// perListener applies check to the key in the blocks of tls too.
	perListener bool

	// needs are the keys without which a valid value of this one may be refused.
	needs []string
	// enablesTLS means that the key decides whether a node has certificates.
	enablesTLS bool
	// standIn is the value that other keys are checked against while this one is missing or invalid.
	standIn any
}

// A role selects the nodes on which a key has an effect.
type role int

const (
	asTagged role = iota // all nodes, unless the key is an option with the tag on:"servers"
	allNodes
	serversOnly
	serversQuietly // the host agent writes the key for client nodes too, so they do not warn about it
	clientsOnly
)

// whyIgnored returns why keys of this role have no effect on a node, or the empty string.
func (r role) whyIgnored(client bool) string {
	switch {
	case client && r == serversOnly:
		return "this node is not a server"
	case client && r == serversQuietly:
		return usedByServers
	case !client && r == clientsOnly:
		return "it applies only to client nodes"
	}
	return ""
}

// A guard is how a key matters for security.
type guard int

const (
	// restricts marks security keys: the name and all keys that start with it. They are never ignored as unknown.
	restricts guard = iota + 1
	// protects marks an ordinary key or block. Its misspelling would silently remove a protection, and is refused.
	protects
	// harmless marks keys that start like security keys, but restrict nothing.
	harmless
)

// A mergeRule is what a later source does to a list.
type mergeRule int

const (
	appends  mergeRule = iota + 1 // as in Consul
	replaces                      // for lists of blocks, whose entries would otherwise be mixed
)

func (r *row) kind() reflect.Kind {
	switch {
	case r.typ == nil:
		return reflect.Invalid
	case r.typ.Kind() == reflect.Pointer:
		return r.typ.Elem().Kind()
	}
	return r.typ.Kind()
}

// isBlock reports whether repeated blocks of this name are merged into one.
func (r *row) isBlock() bool {
	nested := r.kind() == reflect.Struct || r.kind() == reflect.Map
	return r.block || (nested && !isSecurityKey(r.name))
}

// isWhole reports whether a block is reported as one key, because its content is the user's or has its own validation.
func (r *row) isWhole() bool { return r.kind() == reflect.Map || r.definitions != nil }

// field returns the key's field. If it is in an optional block, that block must exist.
func (r *row) field(f *File) reflect.Value { return reflect.ValueOf(f).Elem().FieldByIndex(r.index) }

// A keyTable holds the rows. It does not change once it is built.
type keyTable struct {
	rows   []*row
	byName map[string]*row
	// current maps former names to current ones.
	current map[string]string
	// obeyed are the keys that can get that verdict, sorted. TestEveryObeyedKeyHasAnEffect requires an observation for each.
	obeyed []string
	// suggested are the corrections for misspellings. Of two that are equally near, the first is offered.
	suggested []string
}

var table = sync.OnceValue(newKeyTable)

// newKeyTable combines the declared rows with the tags of File and options.Options.
func newKeyTable() *keyTable {
	t := &keyTable{byName: map[string]*row{}, current: map[string]string{}}
	for _, r := range declaredRows() {
		*t.add(r.name) = r
	}
	t.addFields("", reflect.TypeFor[File](), []int{})
	options, _ := reflect.TypeFor[File]().FieldByName("Options")
	for _, o := range plainOptions() {
		t.addField(o.key, o.field.Type, slices.Concat(options.Index, o.index))
	}
	for _, o := range allOptions() {
		if o.field.Tag.Get("on") == "servers" && t.row(o.key).role == asTagged {
			t.add(o.key).role = serversOnly
		}
	}

	var others []string
	for _, r := range t.rows {
		for _, name := range r.former {
			t.current[name] = r.name
		}
		r.obeyed = r.obeyed || r.definitions != nil
		if r.obeyed {
			t.obeyed = append(t.obeyed, r.name)
		} else if r.suggest {
			others = append(others, r.name)
		}
	}
	slices.Sort(t.obeyed)
	t.suggested = slices.Concat(t.obeyed, slices.Sorted(maps.Keys(t.current)), others)
	return t
}

// add returns the row of a name, which it creates if necessary.
func (t *keyTable) add(name string) *row {
	if t.byName[name] == nil {
		t.byName[name] = &row{name: name}
		t.rows = append(t.rows, t.byName[name])
	}
	return t.byName[name]
}

func (t *keyTable) addFields(prefix string, block reflect.Type, index []int) {
	names, fields := textfile.Fields(block, "json")
	for _, name := range names {
		var at []int
		if index != nil {
			at = slices.Concat(index, fields[name].Index)
		}
		t.addField(prefix+name, fields[name].Type, at)
	}
}

func (t *keyTable) addField(name string, typ reflect.Type, index []int) {
	r := t.add(name)
	r.typ = typ
	r.index = index
	if typ.Kind() == reflect.Slice {
		index = nil
	}
	if typ.Kind() == reflect.Slice || typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	if typ.Kind() == reflect.Struct {
		t.addFields(name+".", typ, index)
	} else {
		r.obeyed = true
	}
}

// noRow is the row of an unknown key.
var noRow = &row{}

// row returns the row with a current name, or noRow.
func (t *keyTable) row(name string) *row {
	if r, ok := t.byName[name]; ok {
		return r
	}
	return noRow
}

// member returns the row of a name in a block. A name with a dot is not a path, so it has none.
func (t *keyTable) member(prefix, name string) *row {
	if strings.Contains(name, ".") {
		return noRow
	}
	return t.row(prefix + name)
}

// covering returns the matching row with the longest name that key starts with in whole words, or noRow.
func (t *keyTable) covering(key string, match func(*row) bool) *row {
	for end := len(key); end > 0; end = strings.LastIndexAny(key[:end], "._") {
		if r := t.row(key[:end]); match(r) {
			return r
		}
	}
	return noRow
}

// hasGuard reports whether a key starts with the name of a row that has the guard.
func hasGuard(key string, g guard) bool {
	return table().covering(key, func(r *row) bool { return r.guard == g }) != noRow
}

// isSecurityKey reports whether a key is decoded by the rules of decoder.securityKey.
func isSecurityKey(key string) bool {
	r := table().row(key)
	topLevelField := len(r.index) == 1 && r.kind() != reflect.Struct // these have always been decoded by their type
	return !topLevelField && hasGuard(strings.ToLower(key), restricts)
}
