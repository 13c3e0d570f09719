// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"flag"
	"strings"
)

// consulFlag is a flag of "consul agent" and the key that it stands for. Of those that may be repeated all count.
type consulFlag struct {
	name, key, usage string
	many             bool
}

var consulValues = []consulFlag{
	{name: "node", key: "node_name", usage: "`name` of the server"},
	{name: "node-id", key: "node_id", usage: "`UUID` of the node"},
	{name: "datacenter", key: "datacenter", usage: "`name` of the cluster, unless cluster.name is set"},
	{name: "data-dir", key: "data_dir", usage: "`directory` of the only store"},
	{name: "bind", key: "bind_addr", usage: "`address` of the listeners"},
	{name: "advertise", key: "advertise_addr", usage: "`address` that other servers use"},
	{name: "client", key: "client_addr", usage: "`address` of the HTTP API"},
	{name: "http-port", key: "ports.http", usage: "`port` of the plain HTTP API"},
	{name: "https-port", key: "ports.https", usage: "`port` of the HTTP API over TLS"},
	{name: "server-port", key: "ports.server", usage: "`port` between servers"},
	{name: "bootstrap-expect", key: "bootstrap_expect", usage: "expected `number` of servers"},
	{name: "retry-join", key: "retry_join", usage: "`address` of a server to join, which may be this one; may be repeated", many: true},
	{name: "log-level", key: "log_level", usage: "minimum log `level`"},
}

// given are the values of consulFlags that somebody wrote, by key.
type given map[string]any

// consulFlags defines the flags that people type behind "consul agent".
func consulFlags(flags *flag.FlagSet) given {
	g := given{}
	for _, f := range consulValues {
		flags.Func(f.name, f.usage, func(v string) error {
			if f.many {
				all, _ := g[f.key].([]any)
				g[f.key] = append(all, v)
			} else {
				g[f.key] = v
			}
			return nil
		})
	}
	flags.BoolFunc("server", "run as a server (default); -server=false runs a client node, which forwards requests", func(v string) error {
		g["server"] = v
		return nil
	})
	return g
}

// keys are the values as a configuration file has them.
func (g given) keys() map[string]any {
	tree := map[string]any{}
	for key, v := range g {
		block, name, nested := strings.Cut(key, ".")
		if !nested {
			tree[key] = v
			continue
		}
		in, ok := tree[block].(map[string]any)
		if !ok {
			in = map[string]any{}
			tree[block] = in
		}
		in[name] = v
	}
	return tree
}
