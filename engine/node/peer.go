// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
)

// A peer is a server of a partition as others call it.
//
// Its ID is what the cluster's configuration counts: the store that remembers
// what the server promised. A store that began its log with the cluster has
// the node's name as ID; one that joined later has the name and a word of its
// own, "b.7c1e90d2". No node name has a dot. A call names the ID that it is for, and
// whoever else is at the address refuses it: a blank store in an old one's place would
// vote, and have forgotten what the old one acknowledged.
type peer struct {
	id, addr string
}

// nodeOf is the name of the node that a server ID belongs to.
func nodeOf(id string) string {
	name, _, _ := strings.Cut(id, ".")
	return name
}

// target is the peer as raft's transport hands it to its stream, which gets one
// string alone: ID@address.
func target(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + addr
}

// peerOf takes a target apart.
func peerOf(t raft.ServerAddress) peer {
	id, addr, _ := strings.Cut(string(t), "@")
	return peer{id, addr}
}

// A book has the address at which a server last proved to be the one of its ID. The
// configuration has the one at which it came in, and keeps it: raft's replication reads
// that while a change writes it, so that a server which has moved is found by this book alone.
type book struct {
	mu    sync.Mutex
	addrs map[string]string // by server ID
}

func (b *book) note(p peer) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.addrs == nil {
		b.addrs = map[string]string{}
	}
	b.addrs[p.id] = p.addr
}

func (b *book) addr(id string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.addrs[id]
}

// dial connects to another server of the partition. The error is that of each address that was tried.
func (p *partition) dial(ctx context.Context, to peer, kind connKind) (net.Conn, error) {
	var moved error
	if addr := p.book.addr(to.id); addr != "" && addr != to.addr {
		conn, err := p.mux.dial(ctx, peer{to.id, addr}, route{kind, p.name})
		if err == nil {
			return conn, nil
		}
		moved = err
	}
	conn, err := p.mux.dial(ctx, to, route{kind, p.name})
	if err != nil && moved != nil {
		err = fmt.Errorf("%w; %w", moved, err)
	}
	return conn, err
}
