// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

// Limits is the limits block of Options. Keys that Consul has keep their name and meaning.
type Limits struct {
	Memory    string `json:"memory,omitempty" tfsdk:"memory" is:"memory" on:"servers" doc:"Memory that the engine of a server may use, from which its other limits are derived. By default, the limit of its cgroup or the memory of its machine."`
	DataQuota string `json:"data_quota,omitempty" tfsdk:"data_quota" is:"quota" on:"servers" doc:"Size of the data in memory at which writes that add data are refused. By default, half of what 'memory' exceeds 256 MiB by."`

	HTTPMaxConns          int    `json:"http_max_conns,omitempty" tfsdk:"http_max_conns" min:"16" doc:"Maximum number of HTTP connections of a node, including those from client nodes. By default, and at most, what its file descriptors allow."`
	HTTPMaxConnsPerClient int    `json:"http_max_conns_per_client,omitempty" tfsdk:"http_max_conns_per_client" min:"1" doc:"Maximum number of HTTP connections from one IP address to a node. Unlimited by default."`
	HTTPBodyTimeout       string `json:"http_body_timeout,omitempty" tfsdk:"http_body_timeout" default:"30s" is:"duration" min:"1s" doc:"Time in which a client must send a request body, or each 64 KiB of a snapshot."`

	FilterMaxCost int    `json:"filter_max_cost,omitempty" tfsdk:"filter_max_cost" default:"2000" min:"1" max:"1000000" doc:"Average number of steps that '?filter' may take per element of a response. A step is about one comparison."`
	ServerChecks  string `json:"server_checks,omitempty" tfsdk:"server_checks" default:"all" oneof:"all ttl" on:"servers" doc:"Health checks that can be registered with a server. 'ttl' forbids HTTP and TCP checks, with which a client can send requests from the server and read the responses."`

	RequestLimits RequestLimits `json:"request_limits,omitzero" tfsdk:"request_limits" on:"servers" doc:"Rate limits of each server, in requests per second. A rate that is omitted is unlimited."`
}

// RequestLimits is Consul's limits.request_limits, with additional rates for each client.
type RequestLimits struct {
	Mode            string `json:"mode,omitempty" tfsdk:"mode" default:"disabled" oneof:"disabled permissive enforcing" doc:"'enforcing' refuses requests above a rate with status 429, and 'permissive' only counts and logs them."`
	ReadRate        int    `json:"read_rate,omitempty" tfsdk:"read_rate" min:"1" doc:"Reads of all clients together."`
	WriteRate       int    `json:"write_rate,omitempty" tfsdk:"write_rate" min:"1" doc:"Writes of all clients together."`
	ClientReadRate  int    `json:"client_read_rate,omitempty" tfsdk:"client_read_rate" min:"1" doc:"Reads of one token. Requests without a token are counted by IP address or client node."`
	ClientWriteRate int    `json:"client_write_rate,omitempty" tfsdk:"client_write_rate" min:"1" doc:"Writes of one token. Requests without a token are counted by IP address or client node."`
}

// The modes of RequestLimits in which the rates apply.
const (
	PermissiveMode = "permissive"
	EnforcingMode  = "enforcing"
)

// sizeFrom returns a check for sizes of at least the given number of bytes.
func sizeFrom(least int64) func(string) bool {
	return func(v string) bool {
		size, err := ParseSize(v)
		return err == nil && size >= least
	}
}
