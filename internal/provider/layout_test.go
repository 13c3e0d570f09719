// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// block is one resource of a layout.
type block struct {
	kind, name string
	// object is its key, its prefix or the name of its ACL object.
	object string
	// route has the attributes that select the cluster.
	route string
}

func (b block) address() string { return b.kind + "." + b.name }

// layout is a configuration. All layouts of a seed declare the same objects, and differ in which resources do.
type layout struct {
	random *rand.Rand
	space  string // starts the names of all objects
	routes []string
	link   string // the attribute by which policies, roles and auth methods are referred to
	issuer string // a public key
	blocks []block
	named  int // counts the names given to resources
	// secrets has every secret that the token has had.
	secrets []string
}

const (
	kvType     = "holdfast_kv"
	prefixType = "holdfast_kv_prefix"
	policyType = "holdfast_acl_policy"
	roleType   = "holdfast_acl_role"
	tokenType  = "holdfast_acl_token"
	methodType = "holdfast_acl_auth_method"
	ruleType   = "holdfast_acl_binding_rule"

	// secretMarker is the write-only value.
	secretMarker = "s3cr3t-marker"
)

// plainKeys are the keys below app/. Each is its own value.
var plainKeys = []string{"a/0", "a/1", "b/0", "b/1", "top"}

func (l *layout) root() string      { return l.space + "/app/" }
func (l *layout) secretKey() string { return l.space + "/password" }

// renewSecret gives the token another secret, and returns it.
func (l *layout) renewSecret() string {
	l.secrets = append(l.secrets, uuids.Derive(uuids.OID, fmt.Append(nil, l.space, "/", len(l.secrets))).String())
	return l.secrets[len(l.secrets)-1]
}

func (l *layout) newBlock(kind, object string) block {
	l.named++
	return block{kind, fmt.Sprint("r", l.named), object, l.routes[l.random.IntN(len(l.routes))]}
}

// fill creates the first layout.
func (l *layout) fill() {
	l.blocks = []block{l.newBlock(kvType, l.secretKey())}
	for _, kind := range []string{policyType, roleType, tokenType, methodType, ruleType} {
		l.blocks = append(l.blocks, l.newBlock(kind, l.space))
	}
	l.regroup()
}

// regroup splits and merges the resources of the plain keys. A resource stays if the new layout has its key or prefix too.
func (l *layout) regroup() {
	for named := l.named; named == l.named; {
		l.group()
	}
}

// group chooses the resources of the plain keys, which may be the current ones.
func (l *layout) group() {
	objects := []string{""}
	if l.random.IntN(3) > 0 {
		objects = []string{"top"}
		for _, group := range []string{"a/", "b/"} {
			objects = append(objects, [][]string{{group}, {group + "0", group + "1"}}[l.random.IntN(2)]...)
		}
	}
	l.blocks = slices.DeleteFunc(l.blocks, func(b block) bool {
		name, plain := strings.CutPrefix(b.object, l.root())
		return plain && !slices.Contains(objects, name)
	})
	for _, name := range objects {
		object, kind := l.root()+name, kvType
		if strings.HasSuffix(object, "/") {
			kind = prefixType
		}
		if !slices.ContainsFunc(l.blocks, func(b block) bool { return b.object == object }) {
			l.blocks = append(l.blocks, l.newBlock(kind, object))
		}
	}
}

// rotate passes each resource's key or prefix to the next resource of its type, as the removal of an element does with count.
func (l *layout) rotate() {
	first := map[string]int{}
	for i, b := range l.blocks {
		if j, ok := first[b.kind]; ok {
			l.blocks[i].object, l.blocks[j].object = l.blocks[j].object, b.object
		} else {
			first[b.kind] = i
		}
	}
}

func (l *layout) addresses() (all []string) {
	for _, b := range l.blocks {
		all = append(all, b.address())
	}
	return all
}

func (l *layout) addressOf(kind string) string {
	return l.blocks[slices.IndexFunc(l.blocks, func(b block) bool { return b.kind == kind })].address()
}

func (l *layout) arguments(b block) map[string]string {
	quoted := fmt.Sprintf("%q", b.object)
	switch b.kind {
	case kvType:
		if name, plain := strings.CutPrefix(b.object, l.root()); plain && slices.Contains(plainKeys, name) {
			return map[string]string{"key": quoted, "value": quoted}
		}
		return map[string]string{"key": quoted, "value_wo": "var.password", "value_wo_version": "1"}
	case prefixType:
		values := ""
		for _, key := range plainKeys {
			if name, below := strings.CutPrefix(l.root()+key, b.object); below {
				values += fmt.Sprintf("%q = %q, ", name, l.root()+key)
			}
		}
		return map[string]string{"prefix": quoted, "values": "{ " + values + "}"}
	case policyType:
		return map[string]string{"name": quoted, "rules": `"operator = \"read\""`}
	case roleType:
		return map[string]string{"name": quoted, "policies": "[" + l.addressOf(policyType) + l.link + "]"}
	case tokenType:
		return map[string]string{"description": quoted, "secret_id_wo": "var.token", "secret_id_wo_version": "1",
			"policies": "[" + l.addressOf(policyType) + l.link + "]", "roles": "[" + l.addressOf(roleType) + l.link + "]"}
	case methodType:
		return map[string]string{"name": quoted, "config_json": fmt.Sprintf(`jsonencode({ JWTValidationPubKeys = [%q], JWTSupportedAlgs = ["ES256"] })`, l.issuer)}
	}
	return map[string]string{"auth_method": l.addressOf(methodType) + l.link, "bind_type": `"service"`, "bind_name": quoted}
}

// text returns the resources. The one at the address createFirst, if any, has create_before_destroy.
func (l *layout) text(createFirst string) string {
	var text strings.Builder
	for _, b := range l.blocks {
		fmt.Fprintf(&text, "resource %q %q {\n  %s\n", b.kind, b.name, b.route)
		arguments := l.arguments(b)
		for _, name := range slices.Sorted(maps.Keys(arguments)) {
			fmt.Fprintf(&text, "  %s = %s\n", name, arguments[name])
		}
		if b.address() == createFirst {
			text.WriteString("  lifecycle { create_before_destroy = true }\n")
		}
		text.WriteString("}\n")
	}
	return text.String()
}
