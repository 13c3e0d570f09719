// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// File holds the keys of one configuration file, or of several merged files. A nil pointer or an empty value means that
// the key is not set.
type File struct {
	NodeName string  `json:"node_name,omitempty"`
	NodeID   string  `json:"node_id,omitempty"`
	Cluster  Cluster `json:"cluster,omitzero"`
	// Datacenter names the cluster, as in the configuration of a Consul server.
	Datacenter string `json:"datacenter,omitempty"`

	// Locality is the server's location: region=R,zone=Z, or Consul's block with these two keys.
	Locality string `json:"locality,omitempty"`

	BindAddr      string    `json:"bind_addr,omitempty"`
	AdvertiseAddr string    `json:"advertise_addr,omitempty"`
	ClientAddr    string    `json:"client_addr,omitempty"`
	Addresses     Addresses `json:"addresses,omitzero"`
	Ports         Ports     `json:"ports,omitzero"`
	// Domain is the DNS domain.
	Domain string `json:"domain,omitempty"`
	// AltDomain, Recursors and DNSConfig are as in options.Options.
	AltDomain string            `json:"alt_domain,omitempty"`
	Recursors []string          `json:"recursors,omitempty"`
	DNSConfig options.DNSConfig `json:"dns_config,omitzero"`
	// AcceptExposure is that of the Input.
	AcceptExposure bool `json:"-"`
	// StrictChecks makes a node that has AcceptExposure check the Host header and the roles of certificates nonetheless, and keep
	// its server port on loopback unless the configuration implies other machines. It is a stored fact of the node, not a key.
	StrictChecks bool `json:"-"`
	// AllowPlaintext allows listeners without TLS on addresses other than loopback.
	AllowPlaintext *bool       `json:"allow_plaintext,omitempty"`
	UnixSockets    UnixSockets `json:"unix_sockets,omitzero"`
	// HTTPHosts are additional host names that the plain HTTP API accepts.
	HTTPHosts []string `json:"http_hosts,omitempty"`

	// CertsDir holds ca.crt, node.crt and node.key. CAFile, CertFile and KeyFile override the individual files. Setting
	// these keys enables TLS.
	CertsDir string `json:"certs_dir,omitempty"`
	CAFile   string `json:"ca_file,omitempty"`
	CertFile string `json:"cert_file,omitempty"`
	KeyFile  string `json:"key_file,omitempty"`
	// VerifyIncoming = false admits HTTPS clients without a certificate. VerifyIncomingHTTPS overrides it. Servers
	// always need a certificate.
	VerifyIncoming      *bool `json:"verify_incoming,omitempty"`
	VerifyIncomingHTTPS *bool `json:"verify_incoming_https,omitempty"`

	AutoEncrypt AutoEncrypt `json:"auto_encrypt,omitzero"`

	ACL         ACL        `json:"acl,omitzero"`
	HTTPConfig  HTTPConfig `json:"http_config,omitzero"`
	EnableDebug *bool      `json:"enable_debug,omitempty"`
	// OtherSecurityKeys are the values, by path, of the security keys that have no field. Config checks that each is satisfied.
	OtherSecurityKeys map[string]string `json:"-"`
	// UnknownKeys are the other keys that have no field. Config checks whether one is a misspelled security key.
	UnknownKeys []string `json:"-"`

	Server          *bool    `json:"server,omitempty"`
	Bootstrap       bool     `json:"bootstrap,omitempty"`
	BootstrapExpect int      `json:"bootstrap_expect,omitempty"`
	RetryJoin       []string `json:"retry_join,omitempty"`
	// Servers lists every server with its name, whereas retry_join needs only addresses.
	Servers []Server `json:"servers,omitempty"`

	// DataDir is the only store if stores is empty.
	DataDir string  `json:"data_dir,omitempty"`
	Stores  []Store `json:"stores,omitempty"`

	RaftLogStore options.RaftLogStore `json:"raft_logstore,omitzero"`
	// ConvertLog converts a log in another backend to RaftLogStore.Backend at the next start. Otherwise the log keeps
	// its backend.
	ConvertLog bool `json:"convert_log,omitempty"`
	// Consul's options for raft snapshots. The log's size in bytes is limited independently of them.
	RaftSnapshotThreshold int    `json:"raft_snapshot_threshold,omitempty"`
	RaftSnapshotInterval  string `json:"raft_snapshot_interval,omitempty"`
	RaftTrailingLogs      int    `json:"raft_trailing_logs,omitempty"`

	Performance Performance    `json:"performance,omitzero"`
	Limits      options.Limits `json:"limits,omitzero"`
	// LoadBalancer adds listeners for a load balancer.
	LoadBalancer LoadBalancer `json:"load_balancer,omitzero"`
	// LeaderPlacement configures automatic leadership transfers.
	LeaderPlacement options.LeaderPlacement `json:"leader_placement,omitzero"`
	// SessionTTLMin, DefaultQueryTime and MaxQueryTime limit the durations that clients may request.
	SessionTTLMin    string `json:"session_ttl_min,omitempty"`
	DefaultQueryTime string `json:"default_query_time,omitempty"`
	MaxQueryTime     string `json:"max_query_time,omitempty"`
	// Autopilot is Consul's autopilot block.
	Autopilot Autopilot `json:"autopilot,omitzero"`

	WALFailover string `json:"wal_failover,omitempty"`
	// Backup, if set, enables scheduled backups.
	Backup *options.Backup `json:"backup,omitempty"`

	LogLevel string `json:"log_level,omitempty"`
	// LogConfigFile is a logs.yaml; package logs reads it.
	LogConfigFile string `json:"log_config_file,omitempty"`
	// EnableSyslog also sends the log to the machine's syslog daemon. A host agent uses log_sinks instead.
	EnableSyslog   bool   `json:"enable_syslog,omitempty"`
	SyslogFacility string `json:"syslog_facility,omitempty"`

	LeaveOnTerminate     bool `json:"leave_on_terminate,omitempty"`
	SkipLeaveOnInterrupt bool `json:"skip_leave_on_interrupt,omitempty"`
	RejoinAfterLeave     bool `json:"rejoin_after_leave,omitempty"`
	// LeaveOnInterrupt is true if skip_leave_on_interrupt is explicitly false.
	LeaveOnInterrupt bool `json:"leave_on_interrupt,omitempty"`

	// Encrypt is the base64-encoded gossip key. It adds another layer of encryption to gossip messages.
	Encrypt string `json:"encrypt,omitempty"`
	// RetryInterval is the maximum time between attempts to join other nodes. ReconnectTimeout is how long a failed
	// node is remembered.
	RetryInterval    string `json:"retry_interval,omitempty"`
	ReconnectTimeout string `json:"reconnect_timeout,omitempty"`
	// AdvertiseReconnectTimeout replaces the ReconnectTimeout of the other nodes for this client node.
	AdvertiseReconnectTimeout string `json:"advertise_reconnect_timeout,omitempty"`

	// OtherDatacenters are clusters that clients may query through this node.
	OtherDatacenters []OtherDatacenter `json:"other_datacenters,omitempty"`
	// RetryJoinWAN and StartJoinWAN are servers through which further datacenters are found. SerfWAN is the address of
	// the WAN port, and AdvertiseAddrWAN the one that they use. All four need Federate.
	RetryJoinWAN     []string `json:"retry_join_wan,omitempty"`
	StartJoinWAN     []string `json:"start_join_wan,omitempty"`
	SerfWAN          string   `json:"serf_wan,omitempty"`
	AdvertiseAddrWAN string   `json:"advertise_addr_wan,omitempty"`
	// Federate is that of the Input.
	Federate bool `json:"-"`

	NodeMeta                map[string]string `json:"node_meta,omitempty"`
	EnableScriptChecks      bool              `json:"enable_script_checks,omitempty"`
	EnableLocalScriptChecks bool              `json:"enable_local_script_checks,omitempty"`
	Definitions             Definitions       `json:"-"`
	PIDFile                 string            `json:"pid_file,omitempty"`

	// Options holds the engine options that have no field above. Do not add a field for a new one; see options.go.
	Options options.Options `json:"-"`

	// Defaults is the set of defaults that the keys were merged into.
	Defaults Defaults `json:"-"`

	// StaysOnTerminate is true if leave_on_terminate is explicitly false. It matters only for a client node.
	StaysOnTerminate bool `json:"-"`
}

// OtherDatacenter is one block of other_datacenters.
type OtherDatacenter struct {
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
	// The certificate is a client certificate that the other cluster issued.
	CAFile   string `json:"ca_file,omitempty"`
	CertFile string `json:"cert_file,omitempty"`
	KeyFile  string `json:"key_file,omitempty"`
}

// Cluster is the block cluster.
type Cluster struct {
	Name string `json:"name,omitempty"`
	ID   string `json:"id,omitempty"`
}

// Addresses is the addresses block: the bind address of each listener. Each value may be a space-separated list.
type Addresses struct {
	HTTP  string `json:"http,omitempty"`
	HTTPS string `json:"https,omitempty"`
	DNS   string `json:"dns,omitempty"`
}

// Ports is the block ports. -1 disables a listener other than Server.
type Ports struct {
	Server int `json:"server,omitempty"`
	HTTP   int `json:"http,omitempty"`
	HTTPS  int `json:"https,omitempty"`
	DNS    int `json:"dns,omitempty"`
	// SerfLAN is a second server port, for nodes that join at Consul's gossip port. With Consul's defaults, the engine uses it
	// instead of Server on a new client node.
	SerfLAN int `json:"serf_lan,omitempty"`
	// SerfWAN is the port for the servers of other datacenters.
	SerfWAN int `json:"serf_wan,omitempty"`
}

// Performance is Consul's block performance.
type Performance struct {
	RaftMultiplier int    `json:"raft_multiplier,omitempty"`
	RPCHoldTimeout string `json:"rpc_hold_timeout,omitempty"`
	// HTTPFastPath is not in Consul. It is enabled by default.
	HTTPFastPath *bool `json:"http_fast_path,omitempty"`
}

// Autopilot is Consul's block autopilot.
type Autopilot struct {
	MinQuorum               int    `json:"min_quorum,omitempty"`
	CleanupDeadServers      *bool  `json:"cleanup_dead_servers,omitempty"`
	ServerStabilizationTime string `json:"server_stabilization_time,omitempty"`
}

// Server is one element of servers. A server is a voter by default.
type Server struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Voter   *bool  `json:"voter,omitempty"`
}

// Store is one element of stores.
type Store struct {
	Path string `json:"path"`
	// ID, if set, is the identity that the store at Path must have. Otherwise an empty directory is initialized as a
	// store.
	ID    string   `json:"id,omitempty"`
	Attrs []string `json:"attrs,omitempty"`
}

// FromSpec converts a node spec to the file that the agent writes and the engine reads, so that both derive the same
// Config. ids holds the store IDs by path. certs is the directory of the engine's certificates, used if the spec has
// TLS. The file does not depend on that directory's contents, so renewing certificates does not change the
// configuration. For a client node, the caller must set DataDir.
func FromSpec(s *agentapi.Spec, ids map[string]string, certs string) *File {
	f := &File{
		NodeName: s.Node,
		Cluster:  Cluster{Name: s.Cluster.Name, ID: s.Cluster.ID},
		BindAddr: s.BindAddress,
		Ports:    Ports{Server: s.Ports.Server, HTTP: s.Ports.HTTP}, HTTPHosts: s.HTTPHosts,
		RaftLogStore:         s.RaftLogStore,
		Backup:               s.Backup,
		WALFailover:          FailoverString(s.WALFailover, s.SideDisk),
		LogLevel:             s.Log.Level,
		LeaveOnTerminate:     s.ServerRules.LeaveOnTerminate,
		SkipLeaveOnInterrupt: s.ServerRules.SkipLeaveOnInterrupt,
		RejoinAfterLeave:     s.ServerRules.RejoinAfterLeave,
		LeaveOnInterrupt:     s.ServerRules.LeaveOnInterrupt,
	}
	if s.TLS != nil {
		f.CertsDir, f.Ports.HTTPS = certs, s.Ports.HTTPS
		f.Addresses = Addresses{HTTP: plainHost(s.BindAddress), HTTPS: s.BindAddress}
	}
	f.Ports.DNS = s.Ports.DNS
	f.setOptions(s.Options)
	for _, srv := range s.Servers {
		f.Servers = append(f.Servers, Server{Name: srv.Name, Address: srv.Address, Voter: new(srv.Voter)})
	}
	if s.IsClient() {
		f.Server, f.NodeID = new(false), NodeID(s.Cluster.ID, s.Node)
		f.StaysOnTerminate = !s.ServerRules.LeaveOnTerminate // a restart must not deregister the node from the catalog
		f.RaftLogStore, f.WALFailover, f.Backup = options.RaftLogStore{}, "", nil
		return f
	}
	f.Locality = cmp.Or(s.Locality, s.DefaultLocality)
	for _, st := range s.Stores {
		f.Stores = append(f.Stores, Store{Path: st.Path, ID: ids[st.Path], Attrs: st.Attrs})
	}
	return f
}

// MarshalJSON writes an explicit leave_on_terminate = false if StaysOnTerminate is set, because a client node leaves by
// default.
func (f *File) MarshalJSON() ([]byte, error) {
	type keys File
	if !f.StaysOnTerminate {
		return marshalWithOptions((*keys)(f), f.Options)
	}
	return marshalWithOptions(struct {
		*keys

		LeaveOnTerminate bool `json:"leave_on_terminate"`
	}{keys: (*keys)(f)}, f.Options)
}

// FailoverString formats f as a value of the key wal_failover.
func FailoverString(f agentapi.WALFailover, side *agentapi.SideDisk) string {
	words := []string{f.Mode}
	if f.Mode == options.SideDisk && side != nil {
		words[0] = "path=" + side.Path
	}
	for _, p := range f.PrevPaths {
		words = append(words, "prev_path="+p)
	}
	return strings.Join(words, ",")
}
