// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package remotedc decides which other datacenters a node can forward requests to. The node spec, the engine's
// configuration files and package node share these rules. It reads no files.
package remotedc

import (
	"net"
	"net/netip"
	"strings"
)

// A Datacenter is another cluster.
type Datacenter struct {
	Name      string
	Addresses []string
	// TLS is whether the node has certificates for it.
	TLS bool
}

// The keys that a Fault may refer to.
const (
	Name      = "name"
	Addresses = "addresses"
)

// A Fault is why the datacenter at Index is refused.
type Fault struct {
	Index      int
	Key, Value string
	Why, Next  string
}

// Check returns the first fault of each datacenter that has one. own is the name of the node's datacenter.
func Check(own string, others []Datacenter) (faults []Fault) {
	taken := map[string]bool{strings.ToLower(own): true}
	for i, d := range others {
		name := strings.ToLower(d.Name)
		if f := d.check(taken[name]); f != nil {
			f.Index = i
			faults = append(faults, *f)
		}
		taken[name] = true
	}
	return faults
}

func (d Datacenter) check(taken bool) *Fault {
	switch {
	case d.Name == "":
		return &Fault{Key: Name, Why: "empty", Next: "Set it to the datacenter of that cluster."}
	case taken:
		return &Fault{Key: Name, Value: d.Name, Why: "two datacenters have this name", Next: "Give each cluster its own datacenter name."}
	case len(d.Addresses) == 0:
		return &Fault{Key: Addresses, Why: "the datacenter " + d.Name + " has no address", Next: "Specify the host:port of one of its nodes."}
	}
	for _, address := range d.Addresses {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return &Fault{Key: Addresses, Value: address, Why: "not host:port", Next: "Specify the host and the port of that node's HTTP API."}
		}
		if ip, _ := netip.ParseAddr(host); !d.TLS && host != "localhost" && !ip.IsLoopback() {
			return &Fault{Key: Addresses, Value: address, Why: "not a loopback address, so it requires TLS", Next: AddCertificates}
		}
	}
	return nil
}

// AddCertificates is the remedy for a datacenter that lacks certificates.
const AddCertificates = "Set ca_file, cert_file and key_file. Run holdfast cert create-client on a server of that cluster to issue them."
