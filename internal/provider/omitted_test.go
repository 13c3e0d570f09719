// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider/protocol"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/omitted"
)

// unwarned lists the optional nested keys that are not in omitted.Keys, by the reason. An entry has the name of an object
// and some of its keys. It applies to all objects of that name; those of the provider's block have a prefix.
var unwarned = map[string][]string{
	"its absence grants less, or is refused": {
		"addresses: dns http https", "auto_encrypt: allow_tls", "backup: allow_unencrypted", "http_config: response_headers",
		"disk: allow_ephemeral wipe", "side_disk: allow_ephemeral wipe", "stores: allow_ephemeral wipe",
		"file: content group owner secret_vars template vars", "shell: inline script secret_env valid_exit_codes", "provision: file shell",
		"gce: block_project_ssh_keys client_ranges client_tags datacenter_ranges datacenter_tags dns_ranges dns_tags external_addresses",
		"gce: network service_account ssh_ranges ssh_via", "nodes: address instance_id replace_store", "ports: dns", "ssh: user",
		"consul_agent: cert_file data_dir dns_address http_address https_address key_file",
		"other_datacenters: ca_file cert_file key_file", "tls: ca_certificates hosts", "templated_policies: template_variables",
		"provider.ssh: record_host_keys private_key_passphrase", "provider.gce: skip_permission_check",
	},
	"known_hosts decides instead, and only an explicit record_host_keys accepts an unknown key": {
		"nodes: host_keys", "provider.jump: host_keys", "provider.ssh: known_hosts_file",
	},
	"the warning about provision.only covers it": {"provision: except"},
	"a token exists in only one datacenter":      {"templated_policies: datacenters"},
	"the plan's steps show the difference": {
		"nodes: server voter reboot_trigger recreate_trigger", "tls: ca_rotation certificate_rotation", "rollout: keep_level",
	},
	"it replaces one protection with another, or is for a policy outside the cluster; the resource's page lists it": {
		"auto_encrypt: cert_ttl", "nodes: subnetwork",
		"gce: firewall_by_service_account kms_key manage_firewall metadata os_login public_key resource_manager_tags tags",
	},
	"the credentials and CAs of the environment apply instead": {
		"backup: credentials_file", "consul_agent: ca_file token_file",
		"provider.api: ca_certificate client_certificate client_key endpoints tls_server_name token",
		"provider.gce: access_token credentials credentials_file external_credentials scopes",
		"provider.gce: impersonate_service_account impersonate_service_account_delegates",
		"provider.ssh: agent_socket private_key private_key_file", "provider.jump: private_key_file",
	},
	"it selects among blank disks": {
		"disk: match", "side_disk: match", "stores: match", "nodes: side_disk stores",
		"match: azure_lun by_id ebs_volume_id link name serial size_bytes wwn",
	},
	"it concerns capacity, timing, placement or naming": {
		"backup: interval retain_age retain_count", "boltdb: no_freelist_sync", "buffering: flush_trigger_size max_buffer_size max_staleness",
		"disk: iops size_gb throughput type", "side_disk: iops size_gb throughput type", "stores: attrs disk filesystem",
		"dns_config: a_record_limit allow_stale cache_max_age disable_compression enable_additional_node_meta_txt enable_truncate",
		"dns_config: max_stale node_ttl only_passing recursor_strategy recursor_timeout service_ttl soa udp_answer_limit use_cache",
		"gce: boot_disk_gb boot_disk_type image instance_groups labels machine_type project user zones", "leader_placement: mode preferred_locality",
		"limits: data_quota filter_max_cost http_body_timeout http_max_conns http_max_conns_per_client kv_max_value_size memory",
		"limits: request_limits txn_max_req_len", "request_limits: client_read_rate client_write_rate read_rate write_rate",
		"load_balancer: address dns_name drain_time rejoin_time", "log: buffering level",
		"log_sinks: address facility filter format max_file_size max_group_size net timeout",
		"nodes: cluster_address data_disk_type image locality machine_type port raft_logstore user zone",
		"performance: http_fast_path raft_multiplier rpc_hold_timeout", "ports: http https server",
		"provision: backoff pause_before retries then timeout", "raft_logstore: backend boltdb disable_log_cache verification wal",
		"server: leave_on_terminate rejoin_after_leave skip_leave_on_interrupt", "shell: dir env", "soa: expire min_ttl refresh retry",
		"ssh: port", "telemetry: disable_hostname dogstatsd_addr dogstatsd_tags filter_default metrics_prefix prefix_filter statsd_address statsite_address", "timeouts: create delete update",
		"verification: enabled interval", "wal: segment_size_mb", "wal_failover: mode",
		"provider.gce: billing_project endpoint request_reason user_project_override",
		"provider.ssh: boot_timeout jump proxy_command", "provider.jump: port",
	},
}

func allSchemas(t *testing.T) *tfprotov6.GetProviderSchemaResponse {
	t.Helper()
	all, err := protocol.New(provider.New("test")()).GetProviderSchema(t.Context(), &tfprotov6.GetProviderSchemaRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestNestedKeysAreClassified requires a decision for every key that Terraform would discard if it were misspelled.
// Terraform itself reports required keys, and those of blocks.
func TestNestedKeysAreClassified(t *testing.T) {
	classified := map[string]bool{}
	for _, entry := range slices.Concat(slices.Collect(maps.Values(unwarned))...) {
		object, keys, _ := strings.Cut(entry, ":")
		for key := range strings.FieldsSeq(keys) {
			classified[object+"."+key] = true
		}
	}
	for _, k := range omitted.Keys {
		steps := strings.Split(k.Path, ".")
		classified[strings.Join(steps[len(steps)-2:], ".")] = true
	}
	unused := maps.Clone(classified)
	var walk func(prefix, object string, attributes []*tfprotov6.SchemaAttribute)
	walk = func(prefix, object string, attributes []*tfprotov6.SchemaAttribute) {
		for _, a := range attributes {
			key := prefix + object + "." + a.Name
			delete(unused, key)
			if object != "" && a.Optional && !classified[key] {
				t.Errorf("%s is not classified: add it to omitted.Keys if its absence weakens security, and otherwise to unwarned", key)
			}
			if a.NestedType != nil {
				walk(prefix, a.Name, a.NestedType.Attributes)
			}
		}
	}
	all := allSchemas(t)
	walk("provider.", "", all.Provider.Block.Attributes)
	for _, schemas := range []map[string]*tfprotov6.Schema{all.ResourceSchemas, all.DataSourceSchemas, all.EphemeralResourceSchemas} {
		for _, s := range schemas {
			walk("", "", s.Block.Attributes)
		}
	}
	for key := range unused {
		t.Errorf("%s is classified, but is not in the schema", key)
	}
}

func TestOmittedKeys(t *testing.T) {
	// In each configuration, REST stands for the key or for the explicit choice.
	cases := map[string]struct {
		config, explicit string
		repeats          bool // in a plan without changes
	}{
		"backup.recipients":          {`"backup": {"destination": "gs://b" REST}`, `"allow_unencrypted": true`, true},
		"limits.server_checks":       {`"limits": {"memory": "1GiB" REST}`, `"server_checks": "all"`, false},
		"limits.request_limits.mode": {`"limits": {"server_checks": "ttl", "request_limits": {"read_rate": 1 REST}}`, `"mode": "disabled"`, true},
		"gce.scopes":                 {`"gce": {"service_account": "default" REST}`, `"scopes": ["cloud-platform"]`, true},
		"log_sinks.channels":         {`"log_sinks": [{"channels": "audit"}, {"name": "b" REST}]`, `"channels": "all"`, false},
		"provision.shell.user":       {`"provision": [{"shell": {"script": "true" REST}}]`, `"user": "root"`, false},
		"provision.file.mode":        {`"provision": [{"file": {"path": "/a" REST}}]`, `"mode": "0644"`, false},
		"provision.only":             {`"provision": [{"file": {"secret_vars": {"a": "b"}} REST}]`, `"except": []`, false},
	}
	kind := allSchemas(t).ResourceSchemas["holdfast_cluster"].ValueType()
	absent := tftypes.NewValue(kind, nil)
	for _, k := range omitted.Keys {
		tc := cases[k.Path]
		with := func(rest string) tftypes.Value {
			v, err := tftypes.ValueFromJSONWithOpts([]byte("{"+strings.Replace(tc.config, "REST", rest, 1)+"}"), kind, tftypes.ValueFromJSONOpts{})
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		dropped, explicit := with(""), with(","+tc.explicit)
		unknown, err := tftypes.Transform(dropped, func(_ *tftypes.AttributePath, v tftypes.Value) (tftypes.Value, error) {
			if v.IsNull() {
				v = tftypes.NewValue(v.Type(), tftypes.UnknownValue)
			}
			return v, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for name, p := range map[string]struct {
			planned, prior tftypes.Value
			warns          bool
		}{
			"created": {dropped, absent, true}, "edited": {dropped, explicit, true}, "unchanged": {dropped, dropped, tc.repeats},
			"explicit": {explicit, absent, false}, "unknown": {unknown, absent, false}, "destroyed": {absent, dropped, false},
		} {
			if got := omitted.Warnings(p.planned, p.prior); len(got) > 1 || (len(got) == 1) != p.warns {
				t.Errorf("%s, %s: the warnings are %v", k.Path, name, got)
			}
		}
	}
}
