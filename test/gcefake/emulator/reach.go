// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
)

// Endpoint is one end of a connection. A source that is not an instance has only an address.
type Endpoint struct {
	Network  string // link
	Address  netip.Addr
	External netip.Addr // zero for none
	Tags     []string
	Account  string
}

// Admits reports whether the rules let a source open a connection to an instance's port. protocol is tcp or udp. The
// matching ingress rule with the lowest priority number decides, a denial wins a tie, and the default is to deny.
// Egress rules are ignored.
func Admits(rules []*computepb.Firewall, from, to Endpoint, protocol string, port int) bool {
	allow, deny := int32(math.MaxInt32), int32(math.MaxInt32)
	for _, f := range rules {
		if f.GetDisabled() || f.GetDirection() == "EGRESS" || !hasTarget(f, to) || !hasSource(f, from) {
			continue
		}
		if hasPort(f.GetAllowed(), protocol, port) {
			allow = min(allow, f.GetPriority())
		}
		if hasPort(f.GetDenied(), protocol, port) {
			deny = min(deny, f.GetPriority())
		}
	}
	return allow < deny
}

func hasTarget(f *computepb.Firewall, to Endpoint) bool {
	tags, accounts := f.GetTargetTags(), f.GetTargetServiceAccounts()
	return f.GetNetwork() == to.Network && (len(tags)+len(accounts) == 0 || to.isAmong(tags, accounts))
}

func hasSource(f *computepb.Firewall, from Endpoint) bool {
	for _, text := range f.GetSourceRanges() {
		prefix, err := netip.ParsePrefix(text)
		if text == from.Address.String() || (err == nil && prefix.Contains(from.Address)) {
			return true
		}
	}
	return f.GetNetwork() == from.Network && from.isAmong(f.GetSourceTags(), f.GetSourceServiceAccounts())
}

func (e Endpoint) isAmong(tags, accounts []string) bool {
	return slices.Contains(accounts, e.Account) || slices.ContainsFunc(e.Tags, func(tag string) bool { return slices.Contains(tags, tag) })
}

// traffic is an entry of a rule's allowed or denied list.
type traffic interface {
	GetIPProtocol() string
	GetPorts() []string
}

// PortRange includes both of its ends.
type PortRange struct{ First, Last int }

var protocolNumbers = map[string]string{"tcp": "6", "udp": "17"}

// portsOf returns the ports of one protocol that the entries name. checkPorts has validated them.
func portsOf[T traffic](entries []T, protocol string) (all []PortRange) {
	for _, entry := range entries {
		if !slices.Contains([]string{"all", protocol, protocolNumbers[protocol]}, strings.ToLower(entry.GetIPProtocol())) {
			continue
		}
		if len(entry.GetPorts()) == 0 {
			all = append(all, PortRange{0, math.MaxUint16})
		}
		for _, text := range entry.GetPorts() {
			ends := strings.Split(text, "-")
			first, _ := strconv.Atoi(ends[0])
			last, _ := strconv.Atoi(ends[len(ends)-1])
			all = append(all, PortRange{first, last})
		}
	}
	return all
}

func hasPort[T traffic](entries []T, protocol string, port int) bool {
	return slices.ContainsFunc(portsOf(entries, protocol), func(r PortRange) bool { return r.First <= port && port <= r.Last })
}

// Network is a read-only snapshot of the firewall rules that are in effect, and of the instances, running or not.
type Network struct {
	Rules     []*computepb.Firewall
	Instances map[string]Endpoint // the first interface of each, by the instance's name
}

// Reaches is Admits for the instance named to. from is the name of an instance, or an IP address.
func (n Network) Reaches(from, to, protocol string, port int) bool {
	source, ok := n.Instances[from]
	if !ok {
		source.Address, _ = netip.ParseAddr(from) // no rule matches an invalid address
	}
	return Admits(n.Rules, source, n.Instances[to], protocol, port)
}

// Closed returns the ports for which Admits is false, in order.
func (n Network) Closed(from, to Endpoint, protocol string) (closed []PortRange) {
	edges := []int{0, math.MaxUint16 + 1} // the result can change only at these ports
	for _, f := range n.Rules {
		for _, r := range slices.Concat(portsOf(f.GetAllowed(), protocol), portsOf(f.GetDenied(), protocol)) {
			edges = append(edges, r.First, r.Last+1)
		}
	}
	slices.Sort(edges)
	edges = slices.Compact(edges)
	for i, first := range edges[:len(edges)-1] {
		if !Admits(n.Rules, from, to, protocol, first) {
			closed = append(closed, PortRange{first, edges[i+1] - 1})
		}
	}
	return closed
}

// Reaches is Network.Reaches for the current state.
func (s *Server) Reaches(from, to, protocol string, port int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.snapshotLocked().Reaches(from, to, protocol, port)
}

func (s *Server) snapshotLocked() Network {
	n := Network{Instances: map[string]Endpoint{}}
	for _, f := range s.mu.firewalls.in("") {
		op := s.mu.busy[ref{s.projectOf("firewalls"), "global", "firewalls", f.GetName()}.path()]
		if op == nil || op.work.verb != "insert" {
			n.Rules = append(n.Rules, f)
		}
	}
	for _, i := range s.mu.instances.in("") {
		m := s.machineLocked(i)
		nic := m.Interfaces[0]
		e := Endpoint{Network: nic.Network, Address: netip.MustParseAddr(nic.Address), Tags: m.Tags, Account: m.ServiceAccount}
		e.External, _ = netip.ParseAddr(nic.External) // it may have none
		n.Instances[m.Name] = e
	}
	return n
}
