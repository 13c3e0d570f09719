// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
)

// otherNames are the engine's keys whose attribute has another name.
var otherNames = map[string]string{
	"cluster.name": "name", "node_name": "nodes", "servers": "nodes", "server": "nodes.server", "locality": "nodes.locality",
	"bind_addr": "nodes.cluster_address", "stores.attrs": "stores.attrs", "wal_failover": "wal_failover.mode", "encrypt": "gossip_key",
	"acl.tokens.dns": "dns_token", "log_level": "log.level", "log_config_file": "log_sinks", "verify_incoming_https": "verify_incoming",
	"leave_on_terminate": "server.leave_on_terminate", "rejoin_after_leave": "server.rejoin_after_leave",
	"skip_leave_on_interrupt": "server.skip_leave_on_interrupt", "leave_on_interrupt": "server.skip_leave_on_interrupt",
}

// notDeclared are the engine's keys that have no attribute, with the reason.
var notDeclared = map[string]string{
	"cluster.id":       "generated when the cluster is created",
	"node_id":          "derived from the cluster's ID and the node's name",
	"advertise_addr":   "nodes reach each other at the address that they bind",
	"client_addr":      "addresses sets each listener",
	"certs_dir":        "the agent issues and renews the certificates",
	"ca_file":          "as certs_dir",
	"cert_file":        "as certs_dir",
	"key_file":         "as certs_dir",
	"bootstrap":        "nodes lists all servers, so none has to be discovered",
	"bootstrap_expect": "as bootstrap",
	"retry_join":       "as bootstrap",
	"data_dir":         "the platform chooses directories",
	"stores.path":      "as data_dir",
	"stores.id":        "the agent generates and records it",
	"convert_log":      "an apply converts a log when raft_logstore.backend changes",

	"retry_join_wan":     "only consul agent has a WAN port; other_datacenters connects managed clusters",
	"start_join_wan":     "as retry_join_wan",
	"advertise_addr_wan": "as retry_join_wan",
	"serf_wan":           "as retry_join_wan",
	"ports.serf_wan":     "as retry_join_wan",

	"ports.serf_lan":                      "nodes are given the server port",
	"enable_syslog":                       "log_sinks has a sink for syslog",
	"syslog_facility":                     "as enable_syslog",
	"pid_file":                            "the agent supervises the engine",
	"unix_sockets.mode":                   "addresses has no Unix sockets: the agent needs the plain HTTP API on loopback",
	"unix_sockets.user":                   "as unix_sockets.mode",
	"unix_sockets.group":                  "as unix_sockets.mode",
	"enable_local_script_checks":          "a managed engine has no definitions in files",
	"enable_script_checks":                "a managed engine holds the cluster's keys, and runs no programs for clients",
	"autopilot.server_stabilization_time": "a rollout waits for the default",

	"auto_encrypt.tls":            "for client nodes that are not in nodes; an apply signs the certificates of the others",
	"auto_encrypt.token_file":     "as auto_encrypt.tls",
	"auto_encrypt.dns_san":        "as auto_encrypt.tls",
	"auto_encrypt.ip_san":         "as auto_encrypt.tls",
	"advertise_reconnect_timeout": "as auto_encrypt.tls",
	"auto_encrypt.ca_key_file":    "an apply never receives the key of an external CA",

	"acl.enabled":                       "settings enables ACLs for the whole cluster",
	"acl.default_policy":                "as acl.enabled",
	"acl.down_policy":                   "it belongs to the acl block, which exists for Consul's configuration files",
	"acl.tokens.initial_management":     "holdfast_acl_token creates tokens without a secret in a file",
	"acl.tokens.default":                "the policies of the anonymous token apply to requests without a token",
	"acl.tokens.agent_recovery":         "the agent has an owner token",
	"http_config.block_endpoints":       "the agent and the provider need the whole API; ACLs restrict other clients",
	"http_config.allow_write_http_from": "as http_config.block_endpoints",
	"http_config.use_cache":             "each request chooses its consistency mode; the key exists for Consul's configuration files",

	"autopilot.cleanup_dead_servers": "it is a cluster setting",
	"autopilot.min_quorum":           "nodes lists the servers, and only an apply removes one",
}

// TestEveryEngineOptionIsDeclared fails for a key of the engine's configuration that has neither an attribute nor a reason.
func TestEveryEngineOptionIsDeclared(t *testing.T) {
	attributes := attributePaths("", Schema(t.Context()).Attributes)
	keys := keyPaths("", reflect.TypeFor[engineconfig.File]())
	for _, key := range keys {
		name, renamed := otherNames[key]
		if !renamed {
			name = key
		}
		if has, excused := slices.Contains(attributes, name), notDeclared[key] != ""; has == excused {
			t.Errorf("%s has an attribute: %t; has a reason for none: %t. Add it to options.Options or to notDeclared", key, has, excused)
		}
	}
	for _, table := range []map[string]string{otherNames, notDeclared} {
		for key := range table {
			if !slices.Contains(keys, key) {
				t.Errorf("the engine has no key %s", key)
			}
		}
	}
}

func keyPaths(prefix string, t reflect.Type) (all []string) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		of := f.Type
		for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
			of = of.Elem()
		}
		switch {
		case name == "-":
		case of.Kind() == reflect.Struct && otherNames[prefix+name] == "":
			all = append(all, keyPaths(prefix+name+".", of)...)
		default:
			all = append(all, prefix+name)
		}
	}
	return all
}

func attributePaths(prefix string, attributes map[string]schema.Attribute) (all []string) {
	for name, a := range attributes {
		all = append(all, prefix+name)
		switch a := a.(type) {
		case schema.SingleNestedAttribute:
			all = append(all, attributePaths(prefix+name+".", a.Attributes)...)
		case schema.ListNestedAttribute:
			all = append(all, attributePaths(prefix+name+".", a.NestedObject.Attributes)...)
		case schema.MapNestedAttribute:
			all = append(all, attributePaths(prefix+name+".", a.NestedObject.Attributes)...)
		}
	}
	return all
}

// fill sets every field of v.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Map:
		v.Set(reflect.ValueOf(map[string]string{"x": "x"}))
	case reflect.Struct:
		for _, field := range v.Fields() {
			fill(field)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Int:
		v.SetInt(7)
	default:
		v.SetString("x")
	}
}

// TestOptionsReachTheEngine follows every option from an import through the state to the values that an engine reports.
func TestOptionsReachTheEngine(t *testing.T) {
	var want options.Options
	fill(reflect.ValueOf(&want).Elem())
	want.ConsulAgent = options.ConsulAgent{} // see TestPoolHasConsulAgent
	ctx, s := t.Context(), Schema(t.Context())
	state := tfsdk.State{Schema: s, Raw: tftypes.NewValue(s.Type().TerraformType(ctx), nil)}
	ds := ImportOptions(ctx, want, &state)
	var m Cluster
	ds.Append(state.Get(ctx, &m)...)
	got, known := m.options(ctx, &ds)
	if diff := cmp.Diff(want, got); diff != "" || !known || ds.HasError() {
		t.Fatalf("known: %t, %v: %s", known, ds, diff)
	}

	text, err := json.Marshal(engineconfig.FromSpec(&agentapi.Spec{Options: got}, nil, ""))
	if err != nil {
		t.Fatal(err)
	}
	var file engineconfig.File
	if unknown, err := engineconfig.Decode(&file, text); err != nil || len(unknown) > 0 {
		t.Fatal(unknown, err)
	}
	values := file.Values()
	got.DNSTokenVersion = ""
	got.LogSinks, got.ObserverKeys, got.GossipKeyVersion = nil, nil, "" // they are not in engine.json
	got.LoadBalancer.DNSName, got.LoadBalancer.DrainTime, got.LoadBalancer.RejoinTime = "", "", ""
	for attribute, value := range agentapi.Flatten(&got) {
		if values[attribute] != value {
			t.Errorf("%s is %q in the engine, not %q", attribute, values[attribute], value)
		}
	}

	var more diag.Diagnostics
	more.Append(state.SetAttribute(ctx, path.Root("performance").AtName("raft_multiplier"), types.Int64Unknown())...)
	more.Append(state.Get(ctx, &m)...)
	if got, known := m.options(ctx, &more); known || got.Domain != "x" || more.HasError() {
		t.Errorf("with an unknown value: known: %t, %+v, %v", known, got, more)
	}
}

// TestPoolHasConsulAgent follows the option from an import through the pool's configuration. A cluster does not have it.
func TestPoolHasConsulAgent(t *testing.T) {
	var want options.Options
	fill(reflect.ValueOf(&want.ConsulAgent).Elem())
	ctx, s := t.Context(), PoolSchema(t.Context())
	state := tfsdk.State{Schema: s, Raw: tftypes.NewValue(s.Type().TerraformType(ctx), nil)}
	ds := ImportOptions(ctx, want, &state)
	if got := PoolOf(state.Raw).ConsulAgent; got != want.ConsulAgent || ds.HasError() {
		t.Errorf("got %+v (%v), want %+v", got, ds, want.ConsulAgent)
	}
	if Schema(ctx).Attributes["consul_agent"] != nil {
		t.Error("a cluster has consul_agent")
	}
}
