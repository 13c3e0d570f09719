// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lifecycle"
)

var optionLifecycles = sync.OnceValue(lifecycle.Of[options.Options])

// Diff returns the changes between two specs, sorted by attribute. Servers and steps are compared by name, and other
// lists by position. Reordered steps are reported as a change of "provision". The values of steps appear as Hidden,
// except for SHA256. A nil from stands for a node without a spec: every attribute is new, and none requires a restart.
func Diff(from, to *Spec) []Change {
	node := ""
	if to != nil {
		node = to.Node
	}
	if from != nil && to != nil && slices.Equal(from.Clients, to.Clients) { // flattening them for every node takes quadratic time
		from, to = new(*from), new(*to)
		from.Clients, to.Clients = nil, nil
	}
	changes := append(reordered(from, to), Compare(flatten(from), flatten(to), node)...)
	for i := range changes {
		changes[i].Restart = changes[i].Restart && from != nil
	}
	slices.SortFunc(changes, byAttribute)
	return changes
}

// Compare returns the differences between two sets of attributes of the named node, sorted. An option that is not
// set appears as its default, and values that may be secret appear as Hidden.
func Compare(from, to map[string]string, node string) []Change {
	names := maps.Clone(from)
	if names == nil {
		names = map[string]string{}
	}
	maps.Copy(names, to)
	var changes []Change
	for attr := range names {
		c := Change{Attribute: attr, From: cmp.Or(from[attr], options.Default(attr)), To: cmp.Or(to[attr], options.Default(attr))}
		if c.From == c.To {
			continue
		}
		if (strings.HasPrefix(attr, "provision.") && !changesSum(c)) || attr == "gossip_key" {
			c.From, c.To = hide(c.From), hide(c.To)
		}
		c.Restart = needsRestart(attr) && !reloaded(attr, node)
		changes = append(changes, c)
	}
	slices.SortFunc(changes, byAttribute)
	return changes
}

func byAttribute(x, y Change) int { return strings.Compare(x.Attribute, y.Attribute) }

// RestartRequired returns the changes in Diff that take effect only when the engine restarts.
func RestartRequired(running, inForce *Spec) []Change {
	if running == nil || inForce == nil {
		return nil
	}
	return slices.DeleteFunc(Diff(running, inForce), func(c Change) bool { return !c.Restart })
}

// needsRestart reports whether the engine reads an attribute only at startup. Other attributes are reloaded on SIGHUP,
// are not passed to the engine, or are irrelevant to a running engine, which has already drained all previous side
// directories.
func needsRestart(attr string) bool {
	if option, ok := optionLifecycles().Find(attr); ok {
		return !option.Reloadable
	}
	if attr == "wal_failover.prev_path" {
		return false
	}
	if strings.HasPrefix(attr, "stores.") || strings.HasPrefix(attr, "side_disk.") {
		// Disk selection and formatting concern only the agent. The engine sees only the directory.
		return !strings.Contains(attr, ".disk.")
	}
	group, _, _ := strings.Cut(attr, ".")
	return !slices.Contains([]string{"version", "log", "server", "tls", "provision", "backup", "clients"}, group)
}

// reloaded reports whether a running engine can reload a change to the server list. It can reload membership, voting
// status and the addresses of other servers, but not its own address.
func reloaded(attr, node string) bool {
	return strings.HasPrefix(attr, "servers.") && attr != "servers."+node+".address"
}

// flatten lists the attributes of a spec by their path.
func flatten(s *Spec) map[string]string {
	if s == nil {
		return nil
	}
	digested := *s
	digested.Provision, digested.New, digested.ReplaceLost, digested.ReplaceStore = digests(WithoutLocalPaths(s.Provision)), false, false, ""
	digested.DefaultLocality, digested.AwaitSetup = "", false
	return Flatten(&digested)
}

// Flatten returns the values in the JSON form of a struct by their paths. List elements that have a name are keyed by
// it. It panics if v cannot be encoded.
func Flatten[T any](v *T) map[string]string {
	flat := map[string]string{}
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("agentapi: a spec does not encode: %v", err)) // it holds strings, numbers and booleans only
	}
	var tree map[string]any
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.UseNumber() // show sizes as written, not as 4.29e+10
	if err := dec.Decode(&tree); err != nil {
		panic(fmt.Sprintf("agentapi: an encoded spec does not decode: %v", err))
	}
	walk(flat, "", tree)
	return flat
}

func walk(flat map[string]string, path string, v any) {
	join := func(name string) string { return strings.TrimPrefix(path+"."+name, ".") }
	switch v := v.(type) {
	case map[string]any:
		for name, child := range v {
			walk(flat, join(name), child)
		}
	case []any:
		var words []string
		for i, child := range v {
			switch child := child.(type) {
			case map[string]any:
				key := fmt.Sprint(i)
				if name, ok := child["name"].(string); ok {
					key = name
					delete(child, "name")
				}
				walk(flat, join(key), child)
			default:
				words = append(words, fmt.Sprint(child))
			}
		}
		if words != nil {
			flat[path] = strings.Join(words, ",")
		}
	case nil:
	default:
		flat[path] = fmt.Sprint(v)
	}
}
