// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

import "net/netip"

// A ClientKind is what identifies a client.
type ClientKind uint8

// The kinds of client.
const (
	ByAddress ClientKind = iota
	ByToken
	ByNode  // a node that acts for itself
	ByRelay // an application without a token, whose requests a client node relays
)

// String returns the kind's name in the API.
func (k ClientKind) String() string { return [...]string{"address", "token", "node", "relayed"}[k] }

// A Client is whoever makes a node hold something: a host, and the token that it uses, if any. The clients of one token form
// a group, and a client without a token is a group of its own. Resources are shared among the groups first, and then among
// the hosts of each group.
//
// A Client is comparable, and contains no secret. The zero value stands for the clients that have neither a token nor an IP
// address, such as those of a Unix socket.
type Client struct {
	accessor string
	node     string // the node that acts for itself, or the client node that relays
	addr     netip.Addr
	host     ClientKind // what identifies the host; never ByToken
}

// Address returns the client at an IP address.
func Address(addr netip.Addr) Client { return Client{addr: addr.Unmap()} }

// Remote returns the client at a host:port, as in net.Addr.String. Any other text gives the zero Client.
func Remote(address string) Client {
	parsed, _ := netip.ParseAddrPort(address)
	return Address(parsed.Addr())
}

// Token returns the group of a token, which must have been resolved. accessor must not be the secret. At adds a host.
func Token(accessor string) Client { return Client{accessor: accessor} }

// Node returns a node that has authenticated, and acts for itself.
func Node(name string) Client { return Client{host: ByNode, node: name} }

// Relayed returns an application without a token that reaches a client node from addr, which is invalid if unknown.
func Relayed(node string, addr netip.Addr) Client {
	return Client{host: ByRelay, node: node, addr: addr.Unmap()}
}

// At returns the client that uses c's token at the host of another client.
func (c Client) At(host Client) Client {
	host.accessor = c.accessor
	return host
}

// Group returns a client with a token without its host, and any other client as it is.
func (c Client) Group() Client {
	if c.accessor == "" {
		return c
	}
	return Token(c.accessor)
}

// Host returns the client without its token.
func (c Client) Host() Client {
	c.accessor = ""
	return c
}

// Kind returns what identifies the client's group.
func (c Client) Kind() ClientKind {
	if c.accessor != "" {
		return ByToken
	}
	return c.host
}

// Accessor returns the accessor ID of the client's token, or the empty string.
func (c Client) Accessor() string { return c.accessor }

// Addr returns the IP address of the client's host. Behind a client node, that is the application's address as that node sees
// it. It is invalid for a node, for the group of a token, and on a Unix socket.
func (c Client) Addr() netip.Addr { return c.addr }

// Via returns the name of the client node that relays the client's requests, or the empty string.
func (c Client) Via() string {
	if c.host != ByRelay {
		return ""
	}
	return c.node
}

// Name returns the name of the client's group: the accessor, the node's name or the address.
func (c Client) Name() string {
	switch {
	case c.accessor != "":
		return c.accessor
	case c.host == ByRelay && c.addr.IsValid():
		return c.addr.String() + " via " + c.node
	case c.host != ByAddress:
		return c.node
	case c.addr.IsValid():
		return c.addr.String()
	}
	return "local"
}

// String returns the kind and the name, and the host of a token if it has one.
func (c Client) String() string {
	text := c.Kind().String() + " " + c.Name()
	if c != c.Group() {
		text += " at " + c.Host().Name()
	}
	return text
}
