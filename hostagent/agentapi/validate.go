// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/bytesize"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nodename"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// SpecVersion is the version of the spec's format that this package knows.
const SpecVersion = 1

// LogLevels are the allowed values of log.level.
var LogLevels = []string{"trace", "debug", "info", "warn", "error"}

// DefaultBuffering holds the defaults of log.buffering, which come from CockroachDB's guide to WAL failover.
var DefaultBuffering = Buffering{MaxStaleness: "1s", FlushTriggerSize: "256KiB", MaxBufferSize: "50MiB"}

// WithDefaults returns a copy of s with all unset fields set to their defaults.
func (s *Spec) WithDefaults() *Spec {
	d := *s
	setDefault(&d.Version, SpecVersion)
	setDefault(&d.BindAddress, "127.0.0.1")
	setDefault(&d.Ports.Server, 8300)
	setDefault(&d.Ports.HTTP, 8500)
	if d.TLS != nil {
		setDefault(&d.Ports.HTTPS, 8501)
	}
	d.RaftLogStore = d.RaftLogStore.WithDefaults()
	setDefault(&d.WALFailover.Mode, options.Disabled)
	setDefault(&d.Log.Level, "info")
	if d.Log.Buffering != nil {
		b := *d.Log.Buffering
		setDefault(&b.MaxStaleness, DefaultBuffering.MaxStaleness)
		setDefault(&b.FlushTriggerSize, DefaultBuffering.FlushTriggerSize)
		setDefault(&b.MaxBufferSize, DefaultBuffering.MaxBufferSize)
		d.Log.Buffering = &b
	}
	if d.Backup != nil {
		d.Backup = new(d.Backup.WithDefaults())
	}
	d.Options = d.Canonical()
	return &d
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

var (
	nameRE = lazyregexp.New(`^[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?$`)
	uuidRE = lazyregexp.New(`^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$`)
)

// Validate returns an error for the first invalid field, with its value and a remedy. s must already have its defaults.
// Validate considers only s, not the node or its current spec.
func (s *Spec) Validate() error {
	if e := s.checkIdentity(); e != nil {
		return e
	}
	if s.TLS == nil {
		if e := s.checkLoopback(); e != nil {
			return e
		}
	}
	return s.ValidateSecured()
}

// ValidateSecured is like Validate, but for an engine that has certificates and may therefore bind addresses other than
// loopback.
func (s *Spec) ValidateSecured() error {
	for _, check := range []func(*Spec) *problem.Cause{
		(*Spec).checkIdentity, (*Spec).checkAddresses, (*Spec).checkHosts, (*Spec).checkServers, (*Spec).checkStores, (*Spec).checkDisks, (*Spec).checkLog, (*Spec).checkFailover, (*Spec).checkBackup,
		(*Spec).checkOptions,
		(*Spec).checkAutoEncrypt,
	} {
		if e := check(s); e != nil {
			return e
		}
	}
	return nil
}

func bad(field string, value any, why, next string) *problem.Cause {
	return &problem.Cause{What: options.RefusedSpec, Why: fmt.Sprintf("%s = %q: %s", field, fmt.Sprint(value), why), Next: next, Field: field}
}

func (s *Spec) checkIdentity() *problem.Cause {
	const nameRule = "Use up to 63 letters, digits and dashes, with a letter or digit at both ends."
	switch {
	case s.Version != SpecVersion:
		return bad("version", s.Version, fmt.Sprintf("this agent supports version %d", SpecVersion),
			"Use the provider and the holdfast binary from the same release.")
	case !nameRE.MatchString(s.Cluster.Name):
		return bad("cluster.name", s.Cluster.Name, "not a valid name", nameRule)
	case !uuidRE.MatchString(s.Cluster.ID):
		return bad("cluster.id", s.Cluster.ID, "not a lowercase UUID", "Generate one with uuidgen, and use it for every node of the cluster.")
	}
	if err := nodename.Check(s.Node); err != nil {
		return bad("node", s.Node, err.Error(), nodename.Rule)
	}
	return nil
}

// checkLoopback requires a loopback bind address. It leaves malformed addresses to checkAddresses.
func (s *Spec) checkLoopback() *problem.Cause {
	if ip, err := netip.ParseAddr(s.BindAddress); err == nil && !ip.IsLoopback() {
		return bad("bind_address", s.BindAddress, "not a loopback address, and TLS is not enabled",
			"Use an address in 127.0.0.0/8, or enable TLS: tls = {}.")
	}
	return nil
}

func (s *Spec) checkAddresses() *problem.Cause {
	if _, err := netip.ParseAddr(s.BindAddress); err != nil {
		return bad("bind_address", s.BindAddress, "not an IP address", "Specify an address of this node without a port, such as 127.0.0.1.")
	}
	for _, p := range []struct {
		field string
		port  int
	}{{"ports.server", s.Ports.Server}, {"ports.http", s.Ports.HTTP}, {"ports.https", s.Ports.HTTPS}} {
		if p.field == "ports.https" && p.port == 0 && s.TLS == nil {
			continue
		}
		if p.port < 1 || p.port > 65535 {
			return bad(p.field, p.port, "not a port", "Use a number from 1 to 65535; Consul's are 8300 and 8500.")
		}
	}
	switch {
	case s.Ports.Server == s.Ports.HTTP:
		return bad("ports.http", s.Ports.HTTP, "the same as ports.server", "Give each listener its own port.")
	case s.Ports.HTTPS == 0:
	case s.TLS == nil:
		return bad("ports.https", s.Ports.HTTPS, "TLS is not enabled", "Omit it, or enable TLS: tls = {}.")
	case s.Ports.HTTPS == s.Ports.Server, s.Ports.HTTPS == s.Ports.HTTP:
		return bad("ports.https", s.Ports.HTTPS, "the port of another listener", "Give each listener its own port.")
	}
	return nil
}

// CheckHTTPHost returns an error if host is not a valid entry of http_hosts.
func CheckHTTPHost(host string) error {
	if host == "*" {
		return nil
	}
	return options.CheckHost(host)
}

func (s *Spec) checkHosts() *problem.Cause {
	for _, h := range s.HTTPHosts {
		if err := CheckHTTPHost(h); err != nil {
			return bad("http_hosts", h, err.Error(), "Specify the name that clients use, without scheme or port, such as kv.example.com.")
		}
	}
	if s.TLS == nil {
		return nil
	}
	for _, h := range s.TLS.Hosts {
		if err := options.CheckHost(h); err != nil {
			return bad("tls.hosts", h, err.Error(), "Specify the name or address that clients use, such as db1.example.com or 10.0.0.1.")
		}
	}
	return nil
}

func (s *Spec) checkServers() *problem.Cause {
	names, addresses := map[string]bool{}, map[string]string{}
	check := func(list string, i int, name, address string) *problem.Cause {
		field := fmt.Sprintf("%s.%d", list, i)
		if err := nodename.Check(name); err != nil {
			return bad(field+".name", name, err.Error(), "Use the server's node name.")
		}
		field = list + "." + name
		if names[name] {
			return bad(field+".name", name, "listed twice", "List each server once.")
		}
		names[name] = true
		host, port, err := net.SplitHostPort(address)
		n, perr := strconv.Atoi(port)
		if err != nil || host == "" || perr != nil || n < 1 || n > 65535 {
			return bad(field+".address", address, "not host:port", "Specify its server RPC address, such as 127.0.0.1:8300.")
		}
		if other, ok := addresses[address]; ok {
			return bad(field+".address", address, "server "+other+" has the same address", "Give each server its own address.")
		}
		addresses[address] = name
		if name == s.Node && n != s.Ports.Server {
			return bad(field+".address", address, fmt.Sprintf("ports.server is %d", s.Ports.Server), "Use the same port for both.")
		}
		return nil
	}
	voters := 0
	for i, srv := range s.Servers {
		if e := check("servers", i, srv.Name, srv.Address); e != nil {
			return e
		}
		if srv.Voter {
			voters++
		}
	}
	for i, c := range s.Clients {
		if e := check("clients", i, c.Name, c.Address); e != nil {
			return e
		}
	}
	switch {
	case len(s.Servers) == 0:
		return bad("servers", "", "empty", "List every server of the cluster, including this node.")
	case !names[s.Node]:
		return bad("node", s.Node, "not among the servers "+strings.Join(serverNames(s.Servers), ", "), "Add it to servers.")
	case voters == 0:
		return bad("servers", strings.Join(serverNames(s.Servers), ", "), "none of them is a voter", "Set voter on at least one server, or on three to tolerate a failure.")
	}
	return nil
}

func serverNames(servers []Server) []string {
	var names []string
	for _, s := range servers {
		names = append(names, s.Name)
	}
	return names
}

func (s *Spec) checkStores() *problem.Cause {
	if s.IsClient() {
		if len(s.Stores) > 0 || s.SideDisk != nil {
			return bad("clients."+s.Node, s.Node, "it has disks, but a client node stores no data", "Omit stores and side_disk, or list the node in servers.")
		}
		return nil
	}
	if len(s.Stores) == 0 {
		return bad("stores", "", "empty", "Give the node a store: a directory on a data disk.")
	}
	type dir struct{ field, path string }
	var dirs []dir
	check := func(field, path, device string) *problem.Cause {
		if !options.IsCleanPath(path) {
			return bad(field+".path", path, "not a clean absolute path", "Use an absolute path without . or .. elements or a trailing slash.")
		}
		if device != "" && !options.IsCleanPath(device) {
			return bad(field+".device", device, "not an absolute path", "Specify the device by its path in /dev.")
		}
		for _, d := range dirs {
			switch {
			case d.path == path:
				return bad(field+".path", path, "the same as "+d.field+".path", "Give each store and the side disk its own directory.")
			case within(path, d.path), within(d.path, path):
				return bad(field+".path", path, fmt.Sprintf("it is nested with %s.path (%s)", d.field, d.path),
					"Use separate directories, with the side disk on another device.")
			}
		}
		dirs = append(dirs, dir{field, path})
		return nil
	}
	for i, st := range s.Stores {
		field := fmt.Sprintf("stores.%d", i)
		if e := check(field, st.Path, st.Device); e != nil {
			return e
		}
		for _, a := range st.Attrs {
			if a == "" || strings.ContainsAny(a, ",:= \t\n") {
				return bad(field+".attrs", "…", "not a valid attribute", "Use strings without spaces, commas, colons or equals signs.")
			}
		}
	}
	if s.SideDisk != nil {
		if e := check("side_disk", s.SideDisk.Path, s.SideDisk.Device); e != nil {
			return e
		}
	}
	return nil
}

// within reports whether path lies inside dir.
func within(path, dir string) bool { return strings.HasPrefix(path, dir+"/") }

func (s *Spec) checkLog() *problem.Cause {
	if e := s.RaftLogStore.Validate(); e != nil {
		return bad(e.Field, e.Value, e.Why, e.Next)
	}
	if !slices.Contains(LogLevels, s.Log.Level) {
		return oneOf("log.level", s.Log.Level, LogLevels)
	}
	return s.checkBuffering()
}

func (s *Spec) checkBuffering() *problem.Cause {
	b := s.Log.Buffering
	if b == nil {
		return nil
	}
	if d, err := time.ParseDuration(b.MaxStaleness); err != nil || d <= 0 {
		return bad("log.buffering.max_staleness", b.MaxStaleness, "not a positive duration", "Use a duration such as 500ms or 1s.")
	}
	const next = "Use a number and a unit, such as 256KiB or 50MiB."
	trigger, err := bytesize.Parse(b.FlushTriggerSize)
	if err != nil || trigger == 0 {
		return bad("log.buffering.flush_trigger_size", b.FlushTriggerSize, "not a positive size", next)
	}
	size, err := bytesize.Parse(b.MaxBufferSize)
	if err != nil || size == 0 {
		return bad("log.buffering.max_buffer_size", b.MaxBufferSize, "not a positive size", next)
	}
	if size < trigger {
		return bad("log.buffering.max_buffer_size", b.MaxBufferSize, "below flush_trigger_size, "+b.FlushTriggerSize, "Use a buffer that is larger than the flush trigger size.")
	}
	return nil
}

func (s *Spec) checkBackup() *problem.Cause {
	if s.Backup == nil {
		return nil
	}
	if e := s.Backup.Validate(); e != nil {
		return bad(e.Field, e.Value, e.Why, e.Next)
	}
	return nil
}

func (s *Spec) checkFailover() *problem.Cause {
	f := s.WALFailover
	if e := options.CheckFailover(f.Mode, len(s.Stores), s.SideDisk != nil); e != nil {
		return bad(e.Field, e.Value, e.Why, e.Next)
	}
	for _, p := range f.PrevPaths {
		if !options.IsCleanPath(p) {
			return bad("wal_failover.prev_path", p, "not a clean absolute path", "Use an absolute path.")
		}
		if strings.Contains(p, ",") {
			return bad("wal_failover.prev_path", p, "it contains a comma, which separates paths", "Use a path without a comma.")
		}
	}
	if f.Mode == options.SideDisk && strings.Contains(s.SideDisk.Path, ",") {
		return bad("side_disk.path", s.SideDisk.Path, "it contains a comma, which separates paths", "Use a path without a comma.")
	}
	return nil
}

func oneOf(field, value string, choices []string) *problem.Cause {
	return bad(field, value, "unknown value", "Use one of "+strings.Join(choices, ", ")+".")
}
