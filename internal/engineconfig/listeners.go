// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/go-sockaddr/template"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig/hostaddr"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Listeners holds the listeners other than Config.HTTPAddress, Config.DNSAddress and TLS.HTTPSAddress. Each of those three
// is empty if its protocol has no TCP listener.
type Listeners struct {
	// HTTP, HTTPS and DNS are host:port, or unix://PATH.
	HTTP, HTTPS, DNS []string
	HTTPSOptions     HTTPSOptions `json:",omitzero"`
	// Gossip is a second host:port of the server port, or empty.
	Gossip string
	// Plaintext allows listeners without TLS on addresses other than loopback.
	Plaintext bool
	// SocketMode, SocketUID and SocketGID apply to Unix sockets, unless they are zero.
	SocketMode           fs.FileMode
	SocketUID, SocketGID *int
}

// UnixSockets is Consul's unix_sockets block.
type UnixSockets struct {
	Mode  string `json:"mode,omitempty"`
	User  string `json:"user,omitempty"`
	Group string `json:"group,omitempty"`
}

const (
	unixScheme = "unix://"
	// maxSocketPath is the size of sockaddr_un.sun_path, without its terminator.
	maxSocketPath = 107
	// optIn completes the remedy for a listener without TLS.
	optIn = "set allow_plaintext = true (-allow-plaintext) to serve other machines without TLS."
)

func (f *File) allowsPlaintext() bool { return f.AllowPlaintext != nil && *f.AllowPlaintext }

// errPlaintext is wrapped by the errors that allow_plaintext resolves.
var errPlaintext = errors.New("a listener without TLS is not on loopback")

func refusePlaintext(key, host, why, next string) error {
	return &problem.Cause{What: "the configuration is refused", Why: fmt.Sprintf("%s = %q: %s", key, host, why), Next: next, Field: key, Err: errPlaintext}
}

// hostList is the addresses of one protocol, and the key that they come from.
type hostList struct {
	key   string
	hosts []string
}

// clientHosts returns the hosts in a key of the addresses block, or else those in client_addr, or else the bind address.
func (f *File) clientHosts(c *Config, key, own string) hostList {
	if l := f.namedHosts(key, own); len(l.hosts) > 0 {
		return l
	}
	return hostList{"bind_addr", []string{c.BindAddress}}
}

// namedHosts is clientHosts without the bind address.
func (f *File) namedHosts(key, own string) hostList {
	if hosts := strings.Fields(own); len(hosts) > 0 {
		return hostList{key, hosts}
	}
	return hostList{"client_addr", strings.Fields(f.ClientAddr)}
}

// plainHosts is clientHosts for a protocol without TLS. It stays on loopback where the address is meant for TLS.
func (f *File) plainHosts(c *Config, key, own string) hostList {
	l := f.clientHosts(c, key, own)
	if l.key == "bind_addr" || l.key == "client_addr" && f.secured() && !f.allowsPlaintext() && !f.likeConsul() {
		for i := range l.hosts {
			l.hosts[i] = plainHost(l.hosts[i])
		}
	}
	return l
}

// addresses returns the first host:port, if there is one, and the other addresses.
func (l hostList) addresses(port int) (first string, more []string, err error) {
	for _, host := range l.hosts {
		path, unix := strings.CutPrefix(host, unixScheme)
		ip := strings.Trim(host, "[]")
		address := net.JoinHostPort(ip, strconv.Itoa(port))
		switch {
		case unix && l.key != "addresses.http" && l.key != "addresses.https":
			return "", nil, refuse(l.key, host, "not an IP address", "Use addresses.http or addresses.https for a Unix socket.")
		case unix && (path == "" || len(path) > maxSocketPath):
			return "", nil, refuse(l.key, host, "not the path of a socket", "Use unix://PATH, with a path of 107 bytes at most.")
		case unix:
			address = host
		case net.ParseIP(ip) == nil && ip != "localhost":
			return "", nil, refuse(l.key, host, "not an IP address", "Specify an address of this machine, or 0.0.0.0 for all addresses.")
		}
		if first == "" && !unix {
			first = address
		} else if address != first && !slices.Contains(more, address) {
			more = append(more, address)
		}
	}
	return first, more, nil
}

// public returns the first host that other machines can reach, or the empty string.
func (l hostList) public() string {
	for _, host := range l.hosts {
		if !strings.HasPrefix(host, unixScheme) && !loopback(strings.Trim(host, "[]")) {
			return host
		}
	}
	return ""
}

// listeners fills in all addresses that the engine listens on. An address that other machines can reach requires TLS or
// the permission of mayExpose.
func (f *File) listeners(c *Config) error {
	c.Listeners.Plaintext = f.allowsPlaintext()
	if f.secured() {
		if err := f.tls(c); err != nil {
			return err
		}
	} else if f.httpsOnly() {
		if err := f.https(c); err != nil {
			return err
		}
	} else if f.Ports.HTTPS > 0 || f.Addresses.HTTPS != "" {
		c.Warnings = append(c.Warnings, "ports.https and addresses.https have no effect without certificates: set certs_dir")
		c.ignore(noCertificates, "ports.https", "addresses.https")
	}
	if c.TLS == nil && !f.httpsOnly() && f.nodeFiles() != (Certificates{}) {
		c.idle("tls", incompleteFiles, "Set ca_file, cert_file and key_file")
		c.ignore(incompleteFiles, "ca_file", "ca_path", "cert_file", "key_file")
	}
	for _, set := range []func(*Config) error{f.serverPort, f.http, f.dns, f.unixSockets} {
		if err := set(c); err != nil {
			return err
		}
	}
	if c.HTTPAddress != "" && (c.TLS != nil && c.TLS.HTTPSAddress == c.HTTPAddress || slices.Contains(c.Listeners.HTTPS, c.HTTPAddress)) {
		return refuse("ports.https", c.HTTPAddress, "the same as the plain HTTP address", "Give each listener its own port.")
	}
	return nil
}

func (f *File) serverPort(c *Config) error {
	advertised := c.ServerAddress()
	if c.Client != nil {
		advertised = c.Client.Advertise
	}
	if host, _, err := net.SplitHostPort(advertised); err == nil && unspecified(host) {
		return refuse("advertise_addr", host, "the other servers cannot connect to it", "Specify the address at which they can reach this server.")
	}
	if c.TLS == nil && !loopback(c.BindAddress) {
		f.expose(c, Exposure{"the server port at " + c.BindAddress, "anyone who can reach it can join, read and write, regardless of ACLs"})
	}
	switch port := f.Ports.SerfLAN; {
	case port > 65535:
		return refuse("ports.serf_lan", strconv.Itoa(port), "not a port", "Use a number from 1 to 65535, or -1 to disable it.")
	case port > 0 && port != c.Ports.Server:
		c.Listeners.Gossip = net.JoinHostPort(c.BindAddress, strconv.Itoa(port))
	}
	return nil
}

func (f *File) http(c *Config) (err error) {
	if f.Ports.HTTP < 0 {
		c.ignore("ports.http is disabled", "addresses.http", "http_hosts")
		return nil
	}
	l := f.plainHosts(c, "addresses.http", f.Addresses.HTTP)
	if c.HTTPAddress, c.Listeners.HTTP, err = l.addresses(c.Ports.HTTP); err != nil {
		return err
	}
	host := l.public()
	switch {
	case host == "":
		f.acceptAnyHost(c)
		return nil
	case !f.mayExpose():
		return refusePlaintext(l.key, host, "not a loopback address, and plain HTTP is not encrypted",
			"Use an address in 127.0.0.0/8; or serve HTTPS, with certificates and ports.http = -1; or "+optIn)
	case len(c.HTTPHosts) == 0:
		c.HTTPHosts = []string{"*"} // other machines use names that this one cannot know
	}
	risk := "tokens and values can be read on the network"
	if !f.denies() {
		risk = "without default-deny ACLs, anyone who can reach it can read and write everything"
	}
	f.expose(c, Exposure{"HTTP at " + host, risk})
	return nil
}

func (f *File) dns(c *Config) (err error) {
	if f.Ports.DNS <= 0 || f.Ports.DNS > 65535 {
		c.ignore("DNS is disabled: set ports.dns", "addresses.dns", "domain", "alt_domain", "recursors", "dns_config")
		if f.Ports.DNS > 0 {
			c.ignore("it is not a port", "ports.dns")
		}
		return nil
	}
	l := f.plainHosts(c, "addresses.dns", f.Addresses.DNS)
	if f.Addresses.DNS == "" && !f.likeConsul() && loopback(f.Addresses.HTTP) {
		l.hosts = []string{f.Addresses.HTTP}
	}
	switch host := l.public(); {
	case host == "":
	case f.allowsPlaintext():
		if len(f.Recursors) > 0 {
			c.Warnings = append(c.Warnings, "allow_plaintext: DNS at "+host+" forwards queries to recursors for anyone who can reach it")
		}
	case f.mayExpose():
		risk := "anyone who can reach it can look up nodes and services"
		if len(f.Recursors) > 0 {
			risk += ", and query the recursors"
		}
		f.expose(c, Exposure{"DNS at " + host, risk})
	default:
		return refusePlaintext(l.key, host, "not a loopback address, and DNS has no TLS", "Set addresses.dns to an address of 127.0.0.0/8, or ports.dns = -1; or "+optIn)
	}
	c.Domain = f.Domain
	c.DNSAddress, c.Listeners.DNS, err = l.addresses(f.Ports.DNS)
	return err
}

func (f *File) unixSockets(c *Config) error {
	s, l := &f.UnixSockets, &c.Listeners
	if !slices.ContainsFunc(slices.Concat(l.HTTP, l.HTTPS), func(a string) bool { return strings.HasPrefix(a, unixScheme) }) {
		c.ignore("no address is a Unix socket", "unix_sockets")
		return nil
	}
	if s.Mode != "" {
		mode, err := strconv.ParseUint(s.Mode, 8, 9)
		if err != nil || mode == 0 {
			return refuse("unix_sockets.mode", s.Mode, "not a file mode", `Use octal digits in quotes, such as "0660".`)
		}
		l.SocketMode = fs.FileMode(mode)
	}
	uid, gid := s.User, s.Group
	if u, err := user.Lookup(uid); err == nil {
		uid = u.Uid
	}
	if g, err := user.LookupGroup(gid); err == nil {
		gid = g.Gid
	}
	for _, id := range []struct {
		key, text string
		to        **int
	}{{"unix_sockets.user", uid, &l.SocketUID}, {"unix_sockets.group", gid, &l.SocketGID}} {
		if n, err := strconv.Atoi(id.text); err == nil && n >= 0 {
			*id.to = &n
		} else if id.text != "" {
			return refuse(id.key, id.text, "it does not exist on this machine", "Use an existing name, or a numeric ID.")
		}
	}
	return nil
}

// publicAddress returns the host of a listener that is not on loopback, or the empty string.
func (c *Config) publicAddress() string {
	l := &c.Listeners
	addresses := slices.Concat([]string{net.JoinHostPort(c.BindAddress, "0"), c.HTTPAddress, c.DNSAddress}, l.HTTP, l.HTTPS, l.DNS)
	if c.TLS != nil {
		addresses = append(addresses, c.TLS.HTTPSAddress)
	}
	for _, address := range addresses {
		if host, _, err := net.SplitHostPort(address); err == nil && !strings.HasPrefix(address, unixScheme) && !loopback(host) {
			return host
		}
	}
	return ""
}

func unspecified(host string) bool {
	ip := net.ParseIP(host)
	return ip != nil && ip.IsUnspecified()
}

// findAddresses resolves Consul's address templates, such as {{ GetPrivateIP }} and {{ GetInterfaceIP "eth0" }}, to
// addresses of this machine.
func (f *File) findAddresses(*Config) error {
	type templated struct {
		key     string
		address *string
		several bool
	}
	all := []templated{
		{"bind_addr", &f.BindAddr, false}, {"advertise_addr", &f.AdvertiseAddr, false}, {"client_addr", &f.ClientAddr, true},
		{"addresses.http", &f.Addresses.HTTP, true}, {"addresses.https", &f.Addresses.HTTPS, true}, {"addresses.dns", &f.Addresses.DNS, true},
	}
	firstJoin := len(all)
	for i := range f.RetryJoin {
		all = append(all, templated{"retry_join", &f.RetryJoin[i], false})
	}
	for i, t := range all {
		if !strings.Contains(*t.address, "{{") {
			continue
		}
		found, err := f.expandAddress(t.key, *t.address, hostaddr.Read)
		found = strings.TrimSpace(found)
		if i >= firstJoin && (err != nil || found == "" || strings.Contains(found, " ")) {
			return refuseJoin(joinFault(i-firstJoin, "its template does not result in one address")) // err and found would repeat the entry
		}
		if err != nil {
			return refuse(t.key, *t.address, err.Error(), "Specify an address of this machine.")
		}
		if found == "" || !t.several && strings.Contains(found, " ") {
			return refuse(t.key, *t.address, "not exactly one address of this machine: "+found, "Specify the intended address.")
		}
		*t.address = found
	}
	return f.findRecursors()
}

// expandAddress executes the template of a key. Only the advertised address of a node that binds no specific one follows the
// kernel's default route. The others keep the library's result, so that an upgrade moves no listener to another network.
func (f *File) expandAddress(key, text string, readHost func() (hostaddr.Host, error)) (string, error) {
	specific := f.BindAddr != "" && !unspecified(strings.Trim(f.BindAddr, "[]"))
	if key != "advertise_addr" || specific {
		return template.Parse(text)
	}
	host, err := readHost()
	if err != nil {
		return "", err
	}
	return host.Expand(text)
}

// findRecursors resolves the templates in recursors, each of which may result in any number of addresses.
func (f *File) findRecursors() error {
	var all []string
	for _, entry := range f.Recursors {
		if !strings.Contains(entry, "{{") {
			all = append(all, entry)
			continue
		}
		found, err := template.Parse(entry)
		if err != nil {
			return refuse("recursors", entry, err.Error(), "Specify the address of a DNS server.")
		}
		for address := range strings.FieldsSeq(found) {
			if !slices.Contains(all, address) {
				all = append(all, address)
			}
		}
	}
	f.Recursors = all
	return nil
}

// maxLocality limits the length of a locality, because each server sends it to the leader repeatedly.
const maxLocality = 256

// locality validates and sets the server's locality.
func (f *File) locality(c *Config) error {
	if f.Locality == "" {
		return nil
	}
	for part := range strings.SplitSeq(f.Locality, ",") {
		if key, value, ok := strings.Cut(part, "="); !ok || key == "" || value == "" || len(f.Locality) > maxLocality {
			return refuse("locality", f.Locality, "not a comma-separated list of KEY=VALUE pairs", "Use a value such as region=us-east4,zone=us-east4-a, with the widest scope first.")
		}
	}
	c.Locality = f.Locality
	return nil
}

// LoadBalancer is the block load_balancer.
type LoadBalancer struct {
	Address    string `json:"address,omitempty"`
	HealthPort int    `json:"health_port,omitempty"`
}

// loadBalancer validates the block and copies it to c, whose listeners are set.
func (f *File) loadBalancer(c *Config) error {
	lb := options.LoadBalancer{Address: f.LoadBalancer.Address, HealthPort: f.LoadBalancer.HealthPort}
	if problems := (options.Options{LoadBalancer: lb}).Problems(); len(problems) > 0 {
		return f.withConfigKeys(problems[0])
	}
	ports := c.Ports
	ports.DNS = f.Ports.DNS
	if c.TLS != nil {
		_, port, _ := net.SplitHostPort(c.TLS.HTTPSAddress) // validated
		ports.HTTPS, _ = strconv.Atoi(port)
	}
	if e := agentapi.CheckBalancerPorts(lb, ports, c.TLS != nil); e != nil {
		return f.withConfigKeys(e)
	}
	c.LoadBalancer = lb
	return nil
}

// dnsOptions validates dns_config, recursors and alt_domain, and sets them in c. Consul accepts any name in the last two.
func (f *File) dnsOptions(c *Config) error {
	if problems := (options.Options{DNSConfig: f.DNSConfig}).Problems(); len(problems) > 0 {
		return f.withConfigKeys(problems[0])
	}
	c.DNSConfig = f.DNSConfig
	if !c.omitInvalid(options.Options{AltDomain: f.AltDomain}) {
		c.AltDomain = f.AltDomain
	}
	for _, recursor := range f.Recursors {
		if !c.omitInvalid(options.Options{Recursors: []string{recursor}}) {
			c.Recursors = append(c.Recursors, recursor)
		}
	}
	return nil
}
