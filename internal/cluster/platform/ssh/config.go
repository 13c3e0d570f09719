// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/observer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Config lists the nodes' machines and how to connect to them.
type Config struct {
	// Nodes maps node names to machines.
	Nodes  map[string]Node
	Access Access
	// Replaceable is set if another platform replaces the machines and reattaches each node's disks. A machine without
	// a record is then accepted as an existing node, but a blank disk is not accepted as one of that node's disks. Such
	// machines create their users during boot.
	Replaceable bool
}

// Node is one machine. Its strings are not secret, and may appear in a state or an import ID.
type Node struct {
	User    string
	Address string // a name or an IP address, without a port
	Port    int    // default 22
	// HostKeys are known_hosts lines or fingerprints. If it is empty, Access.KnownHosts is used.
	HostKeys []string
	// MoreHostKeys, if not nil, fetches the machine's currently published host keys when it presents none of HostKeys.
	// See sshhost.HostKey.Again.
	MoreHostKeys func(context.Context) ([]string, error)
	// ClusterAddress is the IP address that the node's server binds and the other nodes dial. It defaults to Address.
	ClusterAddress string
	// Instance is set by the platform that creates the machine, for Access.Proxy.
	Instance sshhost.Instance
	// ForeignID is the ID of a machine that another tool has created. It is the machine's alias in Access.KnownHosts, and
	// its instance name for Access.Proxy. Such a machine may create its users during boot.
	ForeignID string
	// Route, if not nil, replaces the jump hosts and the proxy command of Access for this machine.
	Route *Route
	// LoginAdvice is set by a platform that manages the keys of the machine. See sshhost.Config.
	LoginAdvice func(key string) string
}

// Route is how a connection gets to one machine. The fields are as in sshhost.Config.
type Route struct {
	// Name distinguishes the routes of one platform.
	Name     string
	Jump     []sshhost.Endpoint
	Proxy    sshhost.ProxyCommand
	ProxyEnv func(context.Context) ([]string, error)
	Tunnels  *sshhost.Tunnels
	Advice   string
}

// route returns the route to a machine.
func (a Access) route(n Node) Route {
	if n.Route != nil {
		return *n.Route
	}
	return Route{Jump: a.Jump, Proxy: a.Proxy}
}

// Access holds the credentials and route for logging in to all machines. It must not be stored in a state.
type Access struct {
	Key        sshhost.Key
	KnownHosts []string // known_hosts files; "~/" is the home directory
	// Record appends an unknown machine's key to the first file of KnownHosts.
	Record bool
	// PinStore, if not nil, keeps the machines' keys beyond that file.
	PinStore *sshhost.PinStore
	// Jump lists the jump hosts in connection order.
	Jump []sshhost.Endpoint
	// Proxy, if set, connects to the first jump host, or else to each machine.
	Proxy sshhost.ProxyCommand
	// Dial is as in sshhost.Config.
	Dial sshhost.Dialer
	// BootTimeout and AttemptTimeout are as in sshhost.Config. Zero selects the default.
	BootTimeout, AttemptTimeout time.Duration
	// ReadOnly logs in as an observer instead of each node's user. The platform can then only observe; see observer.go.
	ReadOnly bool
}

var (
	errNodes     = errors.New("it is not set")
	errName      = errors.New("names have up to 63 letters, digits and hyphens, and start and end with a letter or digit")
	errNoIP      = errors.New("it is not the IP address of a single machine")
	errNeedsIP   = errors.New("the address is a name, and cluster_address is empty")
	errSame      = errors.New("two nodes use it")
	errNoMachine = errors.New("no machine is configured for it")
)

var nameRE = lazyregexp.New(`^[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?$`)

// names are the nodes' names, sorted.
func (c Config) names() []string { return slices.Sorted(maps.Keys(c.Nodes)) }

// validate checks the configuration without contacting any machine.
func (c Config) validate() error {
	if len(c.Nodes) == 0 {
		return &problem.Cause{What: "the machines of the cluster are not known", Err: errNodes, Next: "Specify the machine of every node."}
	}
	var found errs
	ssh, cluster := map[string]string{}, map[string]string{} // address to node name
	for _, name := range c.names() {
		n := c.Nodes[name]
		wrong := func(field, value string, err error, next string) {
			found.add(name, &problem.Cause{What: fmt.Sprintf("%s %q cannot be used", field, value), Err: err, Next: next})
		}
		if !nameRE.MatchString(name) {
			wrong("the name", name, errName, "Use another one.")
		}
		at := net.JoinHostPort(strings.ToLower(n.Address), strconv.Itoa(cmp.Or(n.Port, 22)))
		if other, ok := ssh[at]; ok {
			wrong("address", at, fmt.Errorf("%w: this one and %s", errSame, other), "Every node needs a machine of its own.")
		}
		ssh[at] = name
		ip, err := n.clusterAddress()
		if err != nil {
			wrong("cluster_address", cmp.Or(n.ClusterAddress, n.Address), err, "Set it to the IP address at which the other nodes reach the machine.")
			continue
		}
		if other, ok := cluster[ip]; ok {
			wrong("cluster_address", ip, fmt.Errorf("%w: this one and %s", errSame, other), "Every node needs a machine of its own.")
		}
		cluster[ip] = name
	}
	return found.join(len(c.Nodes))
}

// clusterAddress returns the address that the node's server binds.
func (n Node) clusterAddress() (string, error) {
	ip, err := netip.ParseAddr(cmp.Or(n.ClusterAddress, n.Address))
	switch {
	case err != nil && n.ClusterAddress == "":
		return "", errNeedsIP
	case err != nil:
		return "", fmt.Errorf("%w: %w", errNoIP, err)
	case ip.IsUnspecified(), ip.IsMulticast():
		return "", errNoIP
	}
	return ip.Unmap().String(), nil
}

// host returns the SSH client for a machine. attempts, which may be nil, limits the logins that are not direct.
func (c Config) host(n Node, attempts chan struct{}, progress func(string)) (*sshhost.Host, error) {
	way := c.Access.hostConfig(n)
	way.UserCreatedAtBoot = c.Replaceable || n.ForeignID != ""
	way.Progress = progress
	if len(way.Jump) > 0 || len(way.Proxy) > 0 {
		way.Attempts = attempts
	}
	if c.Access.ReadOnly {
		way.User, way.Forced, way.UserCreatedAtBoot = observer.User, true, false
	}
	return sshhost.New(way)
}

// hostConfig returns the SSH configuration for a machine.
func (a Access) hostConfig(n Node) sshhost.Config {
	key := sshhost.HostKey{Given: n.HostKeys, Again: n.MoreHostKeys}
	if len(n.HostKeys) == 0 {
		key = sshhost.HostKey{Files: a.KnownHosts, Record: a.Record}
	}
	key.Alias = n.ForeignID
	key.PinStore = a.PinStore
	n.Instance.Name = cmp.Or(n.Instance.Name, n.ForeignID)
	route := a.route(n)
	return sshhost.Config{
		Endpoint:       sshhost.Endpoint{User: n.User, Address: n.Address, Port: n.Port, Key: a.Key, HostKey: key, Instance: n.Instance},
		Jump:           route.Jump,
		Proxy:          route.Proxy,
		ProxyEnv:       route.ProxyEnv,
		Tunnels:        route.Tunnels,
		RouteAdvice:    route.Advice,
		LoginAdvice:    n.LoginAdvice,
		Dial:           a.Dial,
		AttemptTimeout: a.AttemptTimeout,
		BootTimeout:    a.BootTimeout,
		Bridge:         func(socket string) []string { return []string{binaryPath, "agent", "connect", socket} },
	}
}
