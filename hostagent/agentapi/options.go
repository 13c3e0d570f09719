// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import "github.com/holdfastdb/terraform-provider-holdfast/engine/options"

// Options are the engine options that a cluster declares for all of its nodes. This struct is their only definition:
// the node spec, the engine's configuration file, the cluster file, the Terraform schema, validation and drift are
// derived from it. A zero value selects the engine's default. The engine receives a new option in node.Config.Options.
//
// The tags of a field:
//
//	json, tfsdk  its name, which is also the key in the engine's configuration file
//	default      the engine's default
//	is           the format of a string, or of each string in a list: a key of formats
//	oneof        the allowed strings, separated by spaces
//	min, max     the range of a number or a duration
//	required     "true" if it cannot be omitted from its object
//	on           "servers" if client nodes do not get it, "agent" if it is not a key of the engine's configuration file
//	doc          its description; 'text' is code
type Options struct {
	Datacenter       string            `json:"datacenter,omitempty" tfsdk:"datacenter" default:"dc1" is:"label" doc:"Name of the datacenter, which clients use in '?dc=' and in DNS names. It cannot be changed while the cluster exists."`
	OtherDatacenters []OtherDatacenter `json:"other_datacenters,omitempty" tfsdk:"other_datacenters" on:"servers" doc:"Other clusters, to which requests with '?dc=' are forwarded."`
	Domain           string            `json:"domain,omitempty" tfsdk:"domain" default:"consul" is:"domain" doc:"Domain of the names that 'ports.dns' serves."`
	Addresses        Addresses         `json:"addresses,omitzero" tfsdk:"addresses" doc:"Listen addresses, for clusters with 'ssh' or 'gce'."`
	AllowPlaintext   *bool             `json:"allow_plaintext,omitempty" tfsdk:"allow_plaintext" default:"false" doc:"Allow 'addresses.http' and 'addresses.dns' beyond loopback. They have no TLS, so tokens and data can be read on the network. Enable ACLs, and restrict access with a firewall."`
	NodeMeta         map[string]string `json:"node_meta,omitempty" tfsdk:"node_meta" doc:"Metadata of every node in the catalog. Changes take effect without a restart."`
	VerifyIncoming   *bool             `json:"verify_incoming,omitempty" tfsdk:"verify_incoming" default:"true" doc:"Require a client certificate for HTTPS. With 'false', enable ACLs: otherwise anyone who can connect has full access. Nodes always verify each other."`
	Performance      Performance       `json:"performance,omitzero" tfsdk:"performance" doc:"Raft timing and request handling."`
	Limits           Limits            `json:"limits,omitzero" tfsdk:"limits" doc:"Limits on memory, data, connections and request rates."`

	LoadBalancer LoadBalancer `json:"load_balancer,omitzero" tfsdk:"load_balancer" on:"servers" doc:"A load balancer in front of the servers. An apply drains each server before it restarts, stops, replaces or removes it."`

	LeaderPlacement options.LeaderPlacement `json:"leader_placement,omitzero" tfsdk:"leader_placement" on:"servers" doc:"Which server leads. Changes take effect without a restart."`

	AltDomain string    `json:"alt_domain,omitempty" tfsdk:"alt_domain" is:"domain" doc:"Second domain with the same names."`
	Recursors []string  `json:"recursors,omitempty" tfsdk:"recursors" is:"recursor" doc:"DNS servers that receive queries for other domains, as 'host' or 'host:port'. Without them, such queries are refused."`
	DNSConfig DNSConfig `json:"dns_config,omitzero" tfsdk:"dns_config" doc:"TTLs, response sizes and consistency of DNS."`

	RaftSnapshotThreshold int    `json:"raft_snapshot_threshold,omitempty" tfsdk:"raft_snapshot_threshold" default:"8192" min:"1" on:"servers" doc:"Number of log entries between two raft snapshots."`
	RaftSnapshotInterval  string `json:"raft_snapshot_interval,omitempty" tfsdk:"raft_snapshot_interval" default:"2m" is:"duration" min:"5ms" on:"servers" doc:"How often raft checks whether a snapshot is due."`
	RaftTrailingLogs      int    `json:"raft_trailing_logs,omitempty" tfsdk:"raft_trailing_logs" default:"4096" min:"1" on:"servers" doc:"Number of log entries that are kept after a snapshot."`

	SessionTTLMin    string `json:"session_ttl_min,omitempty" tfsdk:"session_ttl_min" default:"10s" is:"duration" doc:"Minimum TTL of a session."`
	DefaultQueryTime string `json:"default_query_time,omitempty" tfsdk:"default_query_time" default:"5m" is:"duration" doc:"Wait time of a blocking query that specifies none."`
	MaxQueryTime     string `json:"max_query_time,omitempty" tfsdk:"max_query_time" default:"10m" is:"duration" doc:"Maximum wait time of a blocking query."`

	RetryInterval    string `json:"retry_interval,omitempty" tfsdk:"retry_interval" default:"30s" is:"duration" min:"1s" doc:"Maximum time between two attempts to join the gossip pool."`
	ReconnectTimeout string `json:"reconnect_timeout,omitempty" tfsdk:"reconnect_timeout" default:"72h" is:"duration" min:"8h" doc:"How long a failed node remains in the gossip pool."`
	GossipKeyVersion string `json:"gossip_key_version,omitempty" tfsdk:"gossip_key_version" on:"agent" doc:"Arbitrary string that identifies 'gossip_key'. Change it whenever the key changes. A change is refused while the cluster has client nodes."`

	AutoEncrypt AutoEncrypt `json:"auto_encrypt,omitzero" tfsdk:"auto_encrypt" on:"servers" doc:"Certificates for client nodes that are not in 'nodes', such as those of an autoscaled group."`

	EnableDebug *bool `json:"enable_debug,omitempty" tfsdk:"enable_debug" default:"false" doc:"Serve Go profiles at '/debug/pprof/' even if ACLs are disabled. With ACLs, they always require operator read permission."`

	LogSinks []LogSink `json:"log_sinks,omitempty" tfsdk:"log_sinks" on:"agent" doc:"Additional destinations for the engine log or the audit log. Changes take effect without a restart."`
}

// OtherDatacenter is another cluster.
type OtherDatacenter struct {
	Name      string   `json:"name,omitempty" tfsdk:"name" required:"true" is:"label" doc:"The 'datacenter' of that cluster."`
	Addresses []string `json:"addresses,omitempty" tfsdk:"addresses" required:"true" is:"hostport" doc:"'host:port' of the HTTPS API of some of its nodes. Without certificates, loopback addresses of its plain HTTP API."`
	CAFile    string   `json:"ca_file,omitempty" tfsdk:"ca_file" is:"path" doc:"Path of its CA certificate on each server. The three files must exist before the engine starts; 'provision' can create them."`
	CertFile  string   `json:"cert_file,omitempty" tfsdk:"cert_file" is:"path" doc:"Path of a client certificate that it issued."`
	KeyFile   string   `json:"key_file,omitempty" tfsdk:"key_file" is:"path" doc:"Path of the key of that certificate."`
}

// Addresses are listen addresses other than the node's own.
type Addresses struct {
	HTTPS string `json:"https,omitempty" tfsdk:"https" oneof:"0.0.0.0 ::" doc:"'0.0.0.0' or '::' serves HTTPS on all addresses of a machine, including that of a passthrough load balancer. By default, only on the address of the node."`
	DNS   string `json:"dns,omitempty" tfsdk:"dns" is:"listen" doc:"IP address of 'ports.dns', by default on loopback. Any other, such as '0.0.0.0', requires 'allow_plaintext'."`
	HTTP  string `json:"http,omitempty" tfsdk:"http" oneof:"0.0.0.0 ::" doc:"'0.0.0.0' or '::' serves plain HTTP on all addresses of a machine, for example to containers. Requires 'allow_plaintext'. By default, only on loopback."`
}

// Performance is Consul's performance block.
type Performance struct {
	RaftMultiplier int    `json:"raft_multiplier,omitempty" tfsdk:"raft_multiplier" default:"1" min:"1" max:"10" on:"servers" doc:"Heartbeat and election timeout in seconds. Raise it for servers that are far apart."`
	RPCHoldTimeout string `json:"rpc_hold_timeout,omitempty" tfsdk:"rpc_hold_timeout" default:"7s" is:"duration" doc:"How long a request waits for a leader."`
	HTTPFastPath   *bool  `json:"http_fast_path,omitempty" tfsdk:"http_fast_path" default:"true" doc:"Serve short requests with a faster HTTP/1.1 server, which does not cancel a request when its client disconnects."`
}

// LogSink is a destination for log lines.
type LogSink struct {
	Name         string `json:"name,omitempty" tfsdk:"name" required:"true" is:"sink" doc:"Name of the sink. A file sink writes 'holdfast-NAME.log' in '/var/log/holdfast', or with 'local' in 'logs/' of the node directory."`
	Type         string `json:"type,omitempty" tfsdk:"type" required:"true" oneof:"file syslog http fluent" doc:"Kind of destination."`
	Channels     string `json:"channels,omitempty" tfsdk:"channels" default:"all" oneof:"all audit" doc:"'audit' selects only denied requests and ACL changes, regardless of 'log.level'."`
	Filter       string `json:"filter,omitempty" tfsdk:"filter" oneof:"trace debug info warn error" doc:"Lowest level that is written. By default, every line that is logged."`
	Format       string `json:"format,omitempty" tfsdk:"format" oneof:"text json" doc:"Line format. By default, 'text' for 'file' and 'syslog', and 'json' for 'http'. Not for 'fluent'."`
	Address      string `json:"address,omitempty" tfsdk:"address" doc:"'host:port' for 'syslog' and 'fluent', a socket path for 'syslog' over 'unix' ('/dev/log' by default), or a URL without credentials for 'http'."`
	Net          string `json:"net,omitempty" tfsdk:"net" default:"udp" oneof:"udp tcp unix" doc:"Transport of 'syslog'."`
	Facility     string `json:"facility,omitempty" tfsdk:"facility" default:"daemon" oneof:"user daemon syslog local0 local1 local2 local3 local4 local5 local6 local7" doc:"Facility of 'syslog'."`
	Timeout      string `json:"timeout,omitempty" tfsdk:"timeout" default:"2s" is:"duration" doc:"Request timeout of 'http'."`
	MaxFileSize  string `json:"max_file_size,omitempty" tfsdk:"max_file_size" default:"10MiB" is:"size" doc:"Size at which a 'file' is rotated."`
	MaxGroupSize string `json:"max_group_size,omitempty" tfsdk:"max_group_size" default:"100MiB" is:"size" doc:"Total size of the files of a 'file' sink, above which the oldest are deleted."`
}

// The types of log sinks.
const (
	FileSink   = "file"
	SyslogSink = "syslog"
	HTTPSink   = "http"
	FluentSink = "fluent"
)

// GossipKeySecret is the name of the gossip key in Secrets. Unlike other secrets, the agent stores it, because the
// engine needs it at every start.
const GossipKeySecret = "holdfast:gossip_key"
