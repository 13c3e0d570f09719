// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package security

import (
	"fmt"
	"slices"
	"strings"
)

// A Setting is one value of a dimension.
type Setting int

// The settings, grouped by dimension.
const (
	RPCPlain      Setting = iota
	RPCTLS                // certificates, and no verify_ key
	RPCOutgoing           // verify_outgoing
	RPCHostname           // verify_outgoing and verify_server_hostname
	RPCMutual             // verify_outgoing and verify_incoming
	RPCStrict             // all three
	RPCIncomplete         // verify_incoming without certificates

	HTTPSOff
	HTTPS
	HTTPSMutual // verify_incoming

	HTTP
	HTTPOff

	RoleNames // server.dc1.consul and client.dc1.consul
	HostNames

	PrivateKeyFile
	ReadableKeyFile

	IssuedClients
	AutoEncrypt // no node has the key of the CA

	NoGossipKey
	GossipKey

	ACLOff
	ACLAllow
	ACLDeny

	Loopback // client_addr
	AllAddresses

	ProtocolBlocks // tls.https and tls.internal_rpc
	DefaultsBlock  // tls.defaults
	FlatKeys       // ca_file and the like, as before Consul 1.12

	settings
)

// dimensions lists the alternatives. The first of each is its default.
var dimensions = [][]Setting{
	{RPCPlain, RPCTLS, RPCOutgoing, RPCHostname, RPCMutual, RPCStrict, RPCIncomplete},
	{HTTPSOff, HTTPS, HTTPSMutual},
	{HTTP, HTTPOff},
	{RoleNames, HostNames},
	{PrivateKeyFile, ReadableKeyFile},
	{IssuedClients, AutoEncrypt},
	{NoGossipKey, GossipKey},
	{ACLOff, ACLAllow, ACLDeny},
	{Loopback, AllAddresses},
	{ProtocolBlocks, DefaultsBlock, FlatKeys},
}

var settingNames = [settings]string{
	RPCPlain: "rpc-plain", RPCTLS: "rpc-tls", RPCOutgoing: "rpc-outgoing", RPCHostname: "rpc-hostname",
	RPCMutual: "rpc-mutual", RPCStrict: "rpc-strict", RPCIncomplete: "rpc-incomplete",
	HTTPSOff: "https-off", HTTPS: "https", HTTPSMutual: "https-mutual",
	HTTP: "http", HTTPOff: "http-off",
	RoleNames: "role-names", HostNames: "host-names",
	PrivateKeyFile: "key-0600", ReadableKeyFile: "key-0644",
	IssuedClients: "issued-clients", AutoEncrypt: "auto-encrypt",
	NoGossipKey: "no-gossip-key", GossipKey: "gossip-key",
	ACLOff: "acl-off", ACLAllow: "acl-allow", ACLDeny: "acl-deny",
	Loopback: "loopback", AllAddresses: "all-addresses",
	ProtocolBlocks: "protocol-blocks", DefaultsBlock: "defaults-block", FlatKeys: "flat-keys",
}

func (s Setting) String() string { return settingNames[s] }

// A Cell is a set with one setting of each dimension.
type Cell uint64

// NewCell returns the cell with these settings, and the defaults of the other dimensions.
func NewCell(chosen ...Setting) Cell {
	var c Cell
	for _, dimension := range dimensions {
		c |= 1 << dimension[0]
	}
	return c.With(chosen...)
}

// With returns the cell in which these settings replace those of their dimensions.
func (c Cell) With(chosen ...Setting) Cell {
	for _, s := range chosen {
		for _, alternative := range dimensionOf(s) {
			c &^= 1 << alternative
		}
		c |= 1 << s
	}
	return c
}

func dimensionOf(s Setting) []Setting {
	i := slices.IndexFunc(dimensions, func(dimension []Setting) bool { return slices.Contains(dimension, s) })
	return dimensions[i]
}

// Has reports whether the cell has one of the settings.
func (c Cell) Has(alternatives ...Setting) bool {
	return slices.ContainsFunc(alternatives, func(s Setting) bool { return c&(1<<s) != 0 })
}

func (c Cell) settings() []Setting {
	all := make([]Setting, 0, len(dimensions))
	for s := range settings {
		if c.Has(s) {
			all = append(all, s)
		}
	}
	return all
}

// String names the setting of the server port, and the others that are not defaults.
func (c Cell) String() string {
	var names []string
	for i, s := range c.settings() {
		if i == 0 || s != dimensions[i][0] {
			names = append(names, s.String())
		}
	}
	return strings.Join(names, ",")
}

// Parse is the inverse of [Cell.String].
func Parse(text string) (Cell, error) {
	c := NewCell()
	for name := range strings.SplitSeq(text, ",") {
		i := slices.Index(settingNames[:], name)
		if i < 0 {
			return 0, fmt.Errorf("%q is not a setting: use %s", name, strings.Join(settingNames[:], ", "))
		}
		c = c.With(Setting(i))
	}
	if reason := c.conflict(); reason != "" {
		return 0, fmt.Errorf("%s is not a cell of the matrix: %s", c, reason)
	}
	return c, nil
}

func (c Cell) rpcHasTLS() bool       { return !c.Has(RPCPlain, RPCIncomplete) }
func (c Cell) hasCertificates() bool { return c.rpcHasTLS() || !c.Has(HTTPSOff) }

// conflict returns why a combination is left out, or the empty string.
func (c Cell) conflict() string {
	switch {
	case c.Has(RPCIncomplete) && c != NewCell(RPCIncomplete):
		return "Consul does not start with rpc-incomplete, so other settings would have no effect"
	case c.Has(HTTPOff) && c.Has(HTTPSOff):
		return "it has no API"
	case !c.hasCertificates() && c.Has(HostNames, ReadableKeyFile, DefaultsBlock, FlatKeys):
		return "it describes certificates, but has none"
	case !c.rpcHasTLS() && c.Has(AutoEncrypt):
		return "auto_encrypt needs certificates on the server port"
	case !c.rpcHasTLS() && c.Has(HTTPSMutual) && !c.Has(ProtocolBlocks):
		return "a shared ca_file also applies to the server port, as in rpc-tls"
	case c.Has(HostNames) && c.Has(RPCHostname, RPCStrict):
		return "no peer could verify the server, so there would be no control"
	}
	return ""
}
