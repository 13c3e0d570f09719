// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"errors"
	"flag"
	"reflect"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// A flagKind is how the values of a flag become that of its key.
type flagKind int

const (
	scalar  flagKind = iota // the last value
	boolean                 // likewise, and the value is optional
	list                    // all values
	pairs                   // a block with all KEY:VALUE
)

// consulFlags are the flags of "consul agent" and the keys that they set. A flag without a usage text has no effect, and
// is omitted from the help.
var consulFlags = []struct {
	name, key string
	kind      flagKind
	usage     string
}{
	{"node", "node_name", scalar, "`name` of the node"},
	{"node-id", "node_id", scalar, "`UUID` of the node"},
	{"node-meta", "node_meta", pairs, "metadata of the node, as `key:value`; may be repeated"},
	{"datacenter", "datacenter", scalar, "`name` of the datacenter, which also names the cluster unless cluster.name is set"},
	{"data-dir", "data_dir", scalar, "`directory` of the only store"},
	{"pid-file", "pid_file", scalar, "`file` to write the process ID to"},
	{"server", "server", boolean, "run as a server, the default of holdfast engine; -server=false runs a client node"},
	{"bootstrap", "bootstrap", boolean, "bootstrap a cluster with this server alone"},
	{"bootstrap-expect", "bootstrap_expect", scalar, "expected `number` of servers"},
	{"retry-join", "retry_join", list, "`address` of a server to join, which may be this one; may be repeated"},
	{"join", "retry_join", list, "`address` of a server to join, like -retry-join"},
	{"retry-interval", "retry_interval", scalar, "maximum `duration` between attempts to join"},
	{"rejoin", "rejoin_after_leave", boolean, "rejoin the remembered members after a leave"},
	{"encrypt", "encrypt", scalar, "gossip `key`; other users can see it in the process list, so prefer a file"},
	{"bind", "bind_addr", scalar, "`address` of the listeners"},
	{"advertise", "advertise_addr", scalar, "`address` that other servers use"},
	{"client", "client_addr", scalar, "`addresses` of the HTTP API and DNS, separated by spaces"},
	{"allow-plaintext", "allow_plaintext", boolean, "allow listeners without TLS on addresses other than loopback"},
	{"allow-write-http-from", "http_config.allow_write_http_from", list, "`network` that may send writes; may be repeated"},
	{"http-port", "ports.http", scalar, "`port` of the plain HTTP API; -1 disables it"},
	{"https-port", "ports.https", scalar, "`port` of the HTTP API over TLS; -1 disables it"},
	{"dns-port", "ports.dns", scalar, "`port` of DNS; -1 disables it"},
	{"server-port", "ports.server", scalar, "`port` between servers"},
	{"serf-lan-port", "ports.serf_lan", scalar, "second `port` at which nodes can join"},
	{"retry-join-wan", "retry_join_wan", list, "`address` of a server in any datacenter, for consul agent; may be repeated"},
	{"join-wan", "start_join_wan", list, "`address` of such a server, like -retry-join-wan"},
	{"serf-wan-bind", "serf_wan", scalar, "`address` of the WAN port, which -retry-join-wan opens"},
	{"serf-wan-port", "ports.serf_wan", scalar, "`number` of the WAN port"},
	{"advertise-wan", "advertise_addr_wan", scalar, "`address` at which other datacenters reach the WAN port"},
	{"domain", "domain", scalar, "DNS `domain`"},
	{"alt-domain", "alt_domain", scalar, "second DNS `domain`"},
	{"recursor", "recursors", list, "`address` of a DNS server for other domains; may be repeated"},
	{"enable-local-script-checks", "enable_local_script_checks", boolean, "allow script checks in configuration files"},
	{"enable-script-checks", "enable_script_checks", boolean, "also allow script checks through the API, with default-deny ACLs"},
	{"default-query-time", "default_query_time", scalar, "default `duration` of a blocking query"},
	{"max-query-time", "max_query_time", scalar, "maximum `duration` of a blocking query"},
	{"log-level", "log_level", scalar, "minimum log `level`"},
	{"syslog", "enable_syslog", boolean, "also send the log to the machine's syslog daemon"},
	{"log-json", "log_json", boolean, "write the log as JSON"},
	{"log-file", "log_file", scalar, "`file` that also receives the log"},
	{"log-rotate-bytes", "log_rotate_bytes", scalar, "`size` at which that file is rotated"},
	{"log-rotate-duration", "log_rotate_duration", scalar, "`period` after which that file is rotated; 24h by default"},
	{"log-rotate-max-files", "log_rotate_max_files", scalar, "`number` of rotated files to keep; 0 keeps all, and -1 none"},

	{"auto-reload-config", "auto_reload_config", boolean, ""},
	{"check_output_max_size", "check_output_max_size", scalar, ""}, {"disable-host-node-id", "disable_host_node_id", boolean, ""},
	{"disable-keyring-file", "disable_keyring_file", boolean, ""}, {"grpc-port", "ports.grpc", scalar, ""}, {"grpc-tls-port", "ports.grpc_tls", scalar, ""},
	{"protocol", "protocol", scalar, ""}, {"raft-protocol", "raft_protocol", scalar, ""},
	{"retry-interval-wan", "retry_interval_wan", scalar, ""}, {"retry-max", "retry_max", scalar, ""},
	{"retry-max-wan", "retry_max_wan", scalar, ""}, {"serf-lan-bind", "serf_lan", scalar, ""},
	{"ui", "ui", boolean, ""},
	{"ui-content-path", "ui_content_path", scalar, ""}, {"ui-dir", "ui_dir", scalar, ""},
}

// defineConsulFlags defines consulFlags. It returns the tree that parsing fills, in the form of a configuration file.
func defineConsulFlags(flags *flag.FlagSet) map[string]any {
	tree := map[string]any{}
	block := func(name string) map[string]any {
		in, ok := tree[name].(map[string]any)
		if !ok {
			in = map[string]any{}
			tree[name] = in
		}
		return in
	}
	for _, f := range consulFlags {
		define := flags.Func
		if f.kind == boolean {
			define = flags.BoolFunc
		}
		define(f.name, f.usage, func(value string) (err error) {
			in, key := tree, f.key
			if outer, inner, nested := strings.Cut(key, "."); nested {
				in, key = block(outer), inner
			}
			switch f.kind {
			case scalar:
				in[key] = value
			case boolean:
				if in[key], err = strconv.ParseBool(value); err != nil {
					return errors.New("use true or false")
				}
			case list:
				all, _ := in[key].([]any)
				in[key] = append(all, value)
			case pairs:
				name, text, _ := strings.Cut(value, ":")
				block(key)[name] = text
			}
			return nil
		})
	}
	return tree
}

// optionsHelp lists the keys of options.Options that the engine reads: first the plain ones, then one block per line.
func optionsHelp() string {
	var plain, lines []string
	for _, key := range optionKeys(reflect.TypeFor[options.Options]()) {
		if strings.Contains(key, "{") {
			lines = append(lines, wrapKeys(key))
		} else {
			plain = append(plain, key)
		}
	}
	return wrapKeys(strings.Join(plain, ", ")) + "\n" + strings.Join(lines, "\n")
}

// optionKeys returns the keys of a struct of options. A block is followed by its own keys.
func optionKeys(t reflect.Type) (keys []string) {
	for f := range t.Fields() {
		key := f.Tag.Get("tfsdk")
		switch {
		case f.Tag.Get("on") == "agent":
			continue
		case f.Type.Kind() == reflect.Struct:
			key += " { " + strings.Join(optionKeys(f.Type), ", ") + " }"
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			key += " [{ " + strings.Join(optionKeys(f.Type.Elem()), ", ") + " }]"
		}
		keys = append(keys, key)
	}
	return keys
}

// reloadableHelp lists the options that a reload applies.
func reloadableHelp() string {
	return wrapKeys(strings.Join(reloadableKeys(reflect.TypeFor[options.Options](), ""), ", "))
}

// reloadableKeys returns the paths of the keys and whole blocks that the engine reloads.
func reloadableKeys(t reflect.Type, prefix string) (keys []string) {
	for f := range t.Fields() {
		key := prefix + f.Tag.Get("tfsdk")
		switch {
		case f.Tag.Get("on") == "agent":
		case f.Tag.Get("reload") != "":
			keys = append(keys, key)
		case f.Type.Kind() == reflect.Struct:
			keys = append(keys, reloadableKeys(f.Type, key+".")...)
		}
	}
	return keys
}

// wrapKeys indents a list of keys, and breaks it after commas to fit the width of the help.
func wrapKeys(list string) string {
	const width = 100
	text := "  "
	for part := range strings.SplitAfterSeq(list, ", ") {
		if len(text)-strings.LastIndexByte(text, '\n')+len(part) > width {
			text = strings.TrimSuffix(text, " ") + "\n    "
		}
		text += part
	}
	return text
}
