// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package engineconfig reads the engine's configuration: HCL or JSON files with Consul's keys, CockroachDB's store and
// failover flags, and the engine.json that the host agent generates from a node spec.
//
// Every source results in a Config, which contains a node spec. Defaults and validation are therefore defined once, in
// package agentapi. Errors name the key as the user wrote it.
//
// table.go has one row for each key. The decoder (decode.go) merges each source into a File by those rows, and reports all
// keys that it cannot decode. File.Config (build.go) then builds the Config of a server or a client node.
//
// The package never writes files.
package engineconfig

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nodename"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// Config is the complete, validated configuration of an engine.
type Config struct {
	*agentapi.Spec
	// NodeID identifies this node permanently. See the function NodeID.
	NodeID string
	// Datacenter is the cluster's name for Consul's clients, or empty for the default.
	Datacenter string
	// StoreIDs maps store paths to their required identities. A store that is not listed is accepted with any identity,
	// and is initialized if it is empty.
	StoreIDs map[string]string
	// HTTPAddress is the first host:port of the plain HTTP API, or empty.
	HTTPAddress string
	// DNSAddress is the host:port on which the node serves DNS, or empty if DNS is disabled. Domain is the DNS domain.
	DNSAddress, Domain string
	// Listeners are the other listeners.
	Listeners Listeners
	// TLS is nil if no certificates are configured.
	TLS *TLS
	// Access restricts clients.
	Access Access
	// Unenforced are the security keys that the engine cannot enforce. They are accepted only if the engine listens on
	// loopback alone.
	Unenforced []Unenforced
	// WAN is nil unless the server looks for other datacenters.
	WAN *WAN `json:",omitempty"`
	// Unfederated has what prevents that, and the result of Source.Unfederated if the caller adds it.
	Unfederated []Unfederated `json:",omitempty"`
	// Review has the weaknesses that the profile admits.
	Review profile.Review `json:",omitzero"`
	// Exposed lists the listeners that only Input.AcceptExposure permits.
	Exposed []Exposure `json:",omitempty"`
	// Misspelled are unknown keys in or near the blocks that protect data or restrict access. See CheckSpelling.
	Misspelled []Unenforced
	// Snapshots configures raft's snapshots.
	Snapshots Snapshots
	// Locality is the server's location, as KEY=VALUE,KEY=VALUE.
	Locality string
	// Times holds timeouts and limits on durations.
	Times Times
	// DisableHTTPFastPath makes net/http serve every request.
	DisableHTTPFastPath bool
	// Datacenters are the other datacenters.
	Datacenters []OtherDatacenter
	// Finds is nil if the configuration lists all servers.
	Finds *Finds
	// Client is nil for a server.
	Client *Client
	// Gossip configures gossip.
	Gossip Gossip
	// ConvertLog converts logs to the configured backend at startup. It has no effect on a running engine, so it is not
	// part of the hash.
	ConvertLog bool
	// LogConfigFile is the path of a logs.yaml, or empty. The file is reloaded on SIGHUP.
	LogConfigFile string
	// EnableSyslog and SyslogFacility are as in File.
	EnableSyslog   bool
	SyslogFacility string
	// Missed are the results of Source.Missed, if the caller adds them.
	Missed []api.Problem `json:",omitempty"`
	// DerivedID is true if the cluster ID was not configured but derived from the list of servers. Every server derives
	// the same ID.
	DerivedID bool
	// Running is the configuration as the engine reports it. It is nil for an engine that reads no configuration files.
	Running *api.RunningConfig
	// Definitions, NodeMeta and the switches of script checks are as in File.
	Definitions                     Definitions
	NodeMeta                        map[string]string
	ScriptChecks, LocalScriptChecks bool
	// Invalid holds the errors of invalid definitions, which are removed from Definitions. An engine refuses them.
	Invalid []error
	// Defaults is the set of defaults that the configuration was built with.
	Defaults Defaults
	// PIDFile is where the engine writes its process ID, or empty.
	PIDFile string
	// OwnName is the configured node_name, if a retry_join that lists all servers assigned a different name. See
	// WithOwnName.
	OwnName string
	// DefaultName means that nothing configures the node's name: it follows from the host name, or from the position of
	// the server's address in retry_join. See WithName.
	DefaultName bool
	// Ignored has the reasons why known keys or blocks have no effect, whether or not they are set.
	Ignored map[string]string
	// Alerts are warnings that no log level hides.
	Alerts []string
	// Warnings are for the operator. They do not make the configuration invalid.
	Warnings []string
}

// ServerAddress returns the host:port at which peers reach this server's RPC port.
func (c *Config) ServerAddress() string {
	for _, s := range c.Servers {
		if s.Name == c.Node {
			return s.Address
		}
	}
	return "" // unreachable for a server: Validate requires it to be in the list
}

// Hash identifies the configuration that an engine was started with. It excludes settings that matter only at startup, and
// most of those that an engine reloads. It includes the list of servers and some options that an engine
// reloads, so only agentapi.Compare determines whether a restart is needed.
func (c *Config) Hash() string {
	s := *c.Spec
	s.Log, s.ServerRules, s.Backup = agentapi.Log{}, agentapi.ServerRules{}, nil
	s.WALFailover.PrevPaths = nil
	s.Options = optionLifecycles().OnlyHashed(s.Options)
	// An engine gets these from its agent. They are not encoded, but would keep an empty Access from being omitted.
	access := c.Access
	access.PersistTokens = false
	access.DeclaredDNSToken = ""
	access.ExpectACLs, access.NoACLs = false, false // these matter only at startup
	b, err := json.Marshal(struct {
		Spec       agentapi.Spec
		HTTP       string
		TLS        *TLS `json:",omitempty"`
		Snapshots  `json:",omitzero"`
		Times      `json:",omitzero"`
		Locality   string `json:",omitempty"`
		NoFastPath bool   `json:",omitzero"`

		Datacenter, DNS, Domain string            `json:",omitempty"`
		Datacenters             []OtherDatacenter `json:",omitempty"`
		Gossip                  Gossip            `json:",omitzero"`
		Access                  Access            `json:",omitzero"`
		Listeners               Listeners         `json:",omitzero"`
	}{s, c.HTTPAddress, c.TLS, c.Snapshots, c.Times, c.Locality, c.DisableHTTPFastPath, c.Datacenter, c.DNSAddress, c.Domain, c.Datacenters, c.Gossip, access, c.Listeners})
	if err != nil {
		panic(fmt.Sprintf("config: a spec does not encode: %v", err)) // strings, numbers and booleans only
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}

// servers fills in the servers from servers, from retry_join, or with this node alone.
func (f *File) servers(c *Config) error {
	advertise := net.JoinHostPort(cmp.Or(f.AdvertiseAddr, c.BindAddress), strconv.Itoa(c.Ports.Server))
	switch {
	case len(f.Servers) > 0:
		c.ignore("servers is set", "retry_join")
		if f.NodeName != "" {
			c.ignore("servers has the address of this server", "advertise_addr")
		}
		for _, s := range f.Servers {
			c.Servers = append(c.Servers, agentapi.Server{Name: s.Name, Address: s.Address, Voter: s.Voter == nil || *s.Voter})
		}
		if c.Node == "" {
			for _, s := range c.Servers {
				if s.Address == advertise {
					c.Node = s.Name
				}
			}
		}
	case f.finds(c, advertise):
		return f.find(c, advertise)
	case len(f.RetryJoin) > 0:
		if err := f.serversFromJoin(c, advertise); err != nil {
			return err
		}
	default:
		if f.BootstrapExpect > 1 {
			return &problem.Cause{What: "the configuration is refused", Why: fmt.Sprintf("bootstrap_expect = %d: the other servers are not specified", f.BootstrapExpect),
				Next: "Specify the address of another server in retry_join, or list all servers in servers.", Field: "bootstrap_expect"}
		}
		c.Node = cmp.Or(c.Node, "n1")
		c.Servers = []agentapi.Server{{Name: c.Node, Address: advertise, Voter: true}}
	}
	if len(c.Servers) > 1 {
		c.ignore("a static list of servers waits for all of them", "bootstrap")
	}
	if n := len(c.Servers); f.BootstrapExpect > 0 && f.BootstrapExpect != n {
		return &problem.Cause{What: "the configuration is refused", Why: fmt.Sprintf("bootstrap_expect = %d: the configuration lists %s", f.BootstrapExpect, plural.Count(n, "server")),
			Next: "Set it to the number of listed servers, or omit it.", Field: "bootstrap_expect"}
	}
	return nil
}

// serversFromJoin builds the list of servers from retry_join. Every node must derive the same names without communicating, so
// unnamed servers are called n1, n2 … in the order of their addresses.
func (f *File) serversFromJoin(c *Config, advertise string) error {
	var shown []string
	refuse := func(why, next string) error {
		return &problem.Cause{What: "the configuration is refused", Why: fmt.Sprintf("retry_join has %q: %s", strings.Join(shown, ","), why), Next: next, Field: "retry_join"}
	}
	if err := f.checkJoin(); err != nil { // ignoring an entry would change the cluster's membership
		return err
	}
	named, self := 0, false
	for _, entry := range f.RetryJoin {
		shown = append(shown, joinentry.Redact(entry))
		name, address, ok := strings.Cut(entry, "=")
		if ok {
			named++
		} else {
			name, address = "", entry
		}
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), strconv.Itoa(c.Ports.Server))
		}
		c.Servers = append(c.Servers, agentapi.Server{Name: name, Address: address, Voter: true})
		self = self || address == advertise
	}
	slices.SortFunc(c.Servers, func(a, b agentapi.Server) int { return strings.Compare(a.Address, b.Address) })
	c.Servers = slices.CompactFunc(c.Servers, func(a, b agentapi.Server) bool { return a == b })
	switch {
	case !self: // see finds
		return refuse("this server, "+advertise+", is not listed", "List every server, including this one, or set bootstrap_expect.")
	case named > 0 && named < len(f.RetryJoin):
		return refuse("some servers have names and some do not", "Name all (name=host:port) or none.")
	}
	c.DefaultName = named == 0 && f.NodeName == ""
	for i := range c.Servers {
		if named == 0 {
			c.Servers[i].Name = fmt.Sprintf("n%d", i+1)
		}
		if c.Servers[i].Address != advertise {
			continue
		}
		if name := c.Servers[i].Name; c.Node != name && c.Node != "" {
			c.Warnings = append(c.Warnings, nameNotUsed+fmt.Sprintf("%q is not used: the cluster knows this server as %s, from retry_join", c.Node, name))
			c.ignore("the cluster knows this server as "+name, "node_name")
			if named == 0 && nodename.Check(c.Node) == nil {
				c.OwnName = c.Node
			}
		}
		c.Node = c.Servers[i].Name
	}
	return nil
}

// NodeID derives the default ID of a node from the cluster ID and the node's name, so that the agent and the engine
// agree on it without sharing a file.
func NodeID(clusterID, node string) string {
	space, err := uuids.Parse(clusterID)
	if err != nil {
		space = uuids.URL // Validate rejects such an ID before the result is used
	}
	return uuids.Derive(space, []byte("node:"+node)).String()
}

// derivedID derives a cluster's UUID from its name and its servers' addresses.
func derivedID(s *agentapi.Spec) string {
	var addresses []string
	for _, srv := range s.Servers {
		addresses = append(addresses, srv.Address)
	}
	slices.Sort(addresses)
	return uuids.Derive(uuids.URL, []byte("holdfast:"+s.Cluster.Name+":"+strings.Join(addresses, ","))).String()
}

// withConfigKeys rewrites a spec's validation error to name configuration keys instead of spec attributes.
func (f *File) withConfigKeys(err error) error {
	e, ok := errors.AsType[*problem.Cause](err)
	if !ok {
		return err
	}
	key := f.keyOf(e.Field)
	next, cause := e.Next, error(nil)
	if e.Field == "bind_address" {
		next = strings.TrimSuffix(next, ".") + ", or enable TLS with certs_dir."
		if !f.secured() && net.ParseIP(f.BindAddr) != nil {
			next, cause = publicBind, errPlaintext
		}
	}
	return &problem.Cause{What: "the configuration is refused", Why: key + strings.TrimPrefix(e.Why, e.Field), Next: next, Field: key, Err: cause}
}

// keyOf returns the configuration key that an attribute of the spec was built from.
func (f *File) keyOf(attribute string) string {
	switch {
	case attribute == "stores":
		return "stores or data_dir"
	case attribute == "stores.0.path" && len(f.Stores) == 0:
		return "data_dir"
	case attribute == "cluster.name" && f.Cluster.Name == "":
		return "datacenter"
	case attribute == "wal_failover.mode", attribute == "wal_failover.prev_path":
		return "wal_failover"
	case attribute == "side_disk.path":
		return "wal_failover path"
	}
	for _, r := range table().rows {
		if r.attribute != "" && r.attribute == attribute {
			return r.name
		}
	}
	return attribute
}
