// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package product

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
)

// Servers is the number of servers of a site. They are its first nodes.
const Servers = 3

// The ports of both products. They are the defaults, except that HTTPS and DNS must be configured.
const ServerPort, HTTPPort, HTTPSPort, DNSPort = "8300", "8500", "8501", "8600"

// Object is a JSON object in a request or a configuration file.
type Object = map[string]any

// Config is a configuration file, with shortcuts to the objects in it. None is nil.
type Config struct{ Top, Tokens, Ports Object }

// A Site is what the nodes of one cluster share.
type Site struct {
	Product Product
	Dir     string // holds the CA and a directory for each node
	Network string // the first three bytes of the nodes' addresses
	// RootToken is the initial management token.
	RootToken string
	// Connections is the most that the load opens from one address. Consul's default would refuse all above 200.
	Connections int
}

// NewNetwork returns a random Site.Network within the loopback addresses.
func NewNetwork() string { return fmt.Sprintf("127.%d.%d", 128+rand.N(127), rand.N(256)) }

// IP returns the address of a node. The first has the number 1.
func (s *Site) IP(number int) string { return fmt.Sprintf("%s.%d", s.Network, number) }

// A Node is a server or a client node.
type Node struct {
	Name, IP, Dir string
	Server        bool
}

// DataDir returns the node's data_dir.
func (n Node) DataDir() string { return filepath.Join(n.Dir, "data") }

// ConfigFile returns the file that Site.Configure writes.
func (n Node) ConfigFile() string { return filepath.Join(n.Dir, "config.json") }

// Configure creates a node's directory, and writes its certificate and its configuration. config has the caller's own settings.
func (s *Site) Configure(ctx context.Context, n Node, config Config) error {
	if err := errors.Join(os.Mkdir(n.Dir, 0o700), checkPorts(n.IP)); err != nil {
		return err
	}
	top := config.Top
	top["node_name"], top["node_id"], top["server"], top["datacenter"] = n.Name, uuid.NewV4().String(), n.Server, "dc1"
	top["bind_addr"], top["client_addr"], top["ports"], top["data_dir"] = n.IP, n.IP, config.Ports, n.DataDir()
	top["retry_join"], top["retry_interval"] = []string{s.IP(1), s.IP(2), s.IP(3)}, "1s"
	top["acl"] = Object{"enabled": true, "default_policy": "deny", "tokens": config.Tokens}
	if n.Server {
		top["bootstrap_expect"] = Servers
	}
	if err := s.Product.configure(ctx, s, n, config); err != nil {
		return err
	}
	return harness.WriteConfig(n.ConfigFile(), top)
}

// checkPorts keeps the load away from a program that listens on all addresses, such as a developer's own cluster.
func checkPorts(ip string) error {
	for _, port := range []string{ServerPort, HTTPPort, HTTPSPort, DNSPort} {
		if err := harness.CheckUnused(net.JoinHostPort(ip, port)); err != nil {
			return fmt.Errorf("%w: stop the program that uses the port, or run the benchmark in a network namespace", err)
		}
	}
	return nil
}
