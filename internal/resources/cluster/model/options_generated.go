// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Code generated from options.Options by make generate. DO NOT EDIT.

package model

import "github.com/hashicorp/terraform-plugin-framework/types"

// optionValues holds the attributes of options.Options, which may be unknown. The framework requires a field for each.
type optionValues struct {
	Datacenter            types.String `tfsdk:"datacenter"`
	OtherDatacenters      types.List   `tfsdk:"other_datacenters"`
	Domain                types.String `tfsdk:"domain"`
	Addresses             types.Object `tfsdk:"addresses"`
	AllowPlaintext        types.Bool   `tfsdk:"allow_plaintext"`
	NodeMeta              types.Map    `tfsdk:"node_meta"`
	VerifyIncoming        types.Bool   `tfsdk:"verify_incoming"`
	TLSMinVersion         types.String `tfsdk:"tls_min_version"`
	HTTPConfig            types.Object `tfsdk:"http_config"`
	Telemetry             types.Object `tfsdk:"telemetry"`
	Performance           types.Object `tfsdk:"performance"`
	Limits                types.Object `tfsdk:"limits"`
	LoadBalancer          types.Object `tfsdk:"load_balancer"`
	LeaderPlacement       types.Object `tfsdk:"leader_placement"`
	AltDomain             types.String `tfsdk:"alt_domain"`
	Recursors             types.List   `tfsdk:"recursors"`
	DNSConfig             types.Object `tfsdk:"dns_config"`
	RaftSnapshotThreshold types.Int64  `tfsdk:"raft_snapshot_threshold"`
	RaftSnapshotInterval  types.String `tfsdk:"raft_snapshot_interval"`
	RaftTrailingLogs      types.Int64  `tfsdk:"raft_trailing_logs"`
	SessionTTLMin         types.String `tfsdk:"session_ttl_min"`
	DefaultQueryTime      types.String `tfsdk:"default_query_time"`
	MaxQueryTime          types.String `tfsdk:"max_query_time"`
	RetryInterval         types.String `tfsdk:"retry_interval"`
	ReconnectTimeout      types.String `tfsdk:"reconnect_timeout"`
	GossipKeyVersion      types.String `tfsdk:"gossip_key_version"`
	DNSTokenVersion       types.String `tfsdk:"dns_token_version"`
	AutoEncrypt           types.Object `tfsdk:"auto_encrypt"`
	EnableDebug           types.Bool   `tfsdk:"enable_debug"`
	AgentTLSForChecks     types.Bool   `tfsdk:"enable_agent_tls_for_checks"`
	CheckUpdateInterval   types.String `tfsdk:"check_update_interval"`
	LogJSON               types.Bool   `tfsdk:"log_json"`
	LogFile               types.String `tfsdk:"log_file"`
	LogRotateBytes        types.Int64  `tfsdk:"log_rotate_bytes"`
	LogRotateDuration     types.String `tfsdk:"log_rotate_duration"`
	LogRotateMaxFiles     types.Int64  `tfsdk:"log_rotate_max_files"`
	LogSinks              types.List   `tfsdk:"log_sinks"`
	ObserverKeys          types.List   `tfsdk:"observer_keys"`
}
