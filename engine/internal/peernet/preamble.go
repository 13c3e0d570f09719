// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lineage"
)

// A connection between servers begins with a preamble, which says what it is
// for; the acceptor answers before anything else is sent, so that a foreign
// cluster is refused with words, and refused before raft sees a byte of it.
//
//	preamble  0        4         5      6
//	         ┌────────┬─────────┬──────┬────────┬────────────┬───────────┬──────┬────┐
//	         │ "HFRP" │ version │ kind │ length │ cluster id │ partition │ from │ to │
//	         │        │ 1       │ 1    │ 2, LE  │ str        │ str       │ str  │ str│
//	         └────────┴─────────┴──────┴────────┴────────────┴───────────┴──────┴────┘
//
//	answer    0         1
//	         ┌─────────┬────────┬──────┐
//	         │ 0 taken │ length │ text │   text is empty when taken
//	         │ 1 refused│ 2, LE │      │
//	         └─────────┴────────┴──────┘
//
// str is one length byte and that many bytes; length counts all four. from is the
// caller's node, to the ID of the server that it looks for; a hello is for a node, and gossip
// for a node or, where to is empty, for whoever is there.
//
// In version 2 the caller's lineage.ID follows, as JSON, and length includes it. Version 1 means the zero ID, so servers
// that know only version 1 connect to clusters that they bootstrapped and that were never recovered, and to no others.
const (
	preambleMagic   = "HFRP"
	preambleVersion = 1
	lineageVersion  = 2
	preambleHeader  = len(preambleMagic) + 4
)

// Kind is what a connection is for. The values cross the wire.
type Kind byte

const (
	KindRaft      Kind = 1
	KindForward   Kind = 2
	KindHello     Kind = 3 // membership
	KindHTTP      Kind = 4 // calls to the leader
	KindGossip    Kind = 5 // of no partition
	KindAPI       Kind = 6 // requests that client nodes relay; of no partition
	KindDiscovery Kind = 7 // discovery of servers; of no partition
	KindAppend    Kind = 8
)

// open tells whether any node of the cluster may ask for a connection of the kind, and of whoever has the address: a
// node that is no server, and one that is known by its address alone.
func (k Kind) open() bool { return k == KindGossip || k.anonymous() }

// anonymous tells whether somebody who does not know the cluster's ID may ask for a connection of the kind, to find out.
func (k Kind) anonymous() bool { return k == KindAPI || k == KindDiscovery }

// fenced reports whether a connection of the kind requires the same lineage on both sides.
func (k Kind) fenced() bool { return !k.open() && k != KindHello }

// preamble is the meaning of the first bytes.
type preamble struct {
	kind                           Kind
	clusterID, partition, from, to string
	lineage                        lineage.ID
}

func (p *preamble) append(b []byte) ([]byte, error) {
	b = append(b, preambleMagic...)
	b = append(b, preambleVersion, byte(p.kind), 0, 0)
	start := len(b)
	for _, s := range []string{p.clusterID, p.partition, p.from, p.to} {
		if len(s) > 255 {
			return nil, fmt.Errorf("%q is too long for a preamble: 255 bytes at most", s)
		}
		b = append(append(b, byte(len(s))), s...)
	}
	if !p.lineage.IsZero() {
		id, err := json.Marshal(p.lineage)
		if err != nil {
			return nil, err
		}
		b[start-4] = lineageVersion
		b = append(b, id...)
	}
	binary.LittleEndian.PutUint16(b[start-2:], uint16(len(b)-start))
	return b, nil
}

// readPreamble reads exactly the preamble, so that what follows it is still
// in the connection.
func readPreamble(r io.Reader) (preamble, error) {
	var head [preambleHeader]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return preamble{}, err
	}
	switch n := len(preambleMagic); {
	case string(head[:n]) != preambleMagic:
		return preamble{}, fmt.Errorf("%w: it begins with %q", errHandshake, head[:n])
	case head[n] != preambleVersion && head[n] != lineageVersion:
		return preamble{}, fmt.Errorf("%w: version %d, this node knows %d", errHandshake, head[n], lineageVersion)
	}
	p := preamble{kind: Kind(head[len(preambleMagic)+1])}
	b := make([]byte, binary.LittleEndian.Uint16(head[preambleHeader-2:]))
	if _, err := io.ReadFull(r, b); err != nil {
		return preamble{}, err
	}
	for _, s := range []*string{&p.clusterID, &p.partition, &p.from, &p.to} {
		if len(b) == 0 || len(b) < 1+int(b[0]) {
			return preamble{}, fmt.Errorf("%w: the preamble is cut off", errHandshake)
		}
		*s, b = string(b[1:1+int(b[0])]), b[1+int(b[0]):]
	}
	if head[len(preambleMagic)] == lineageVersion {
		if err := json.Unmarshal(b, &p.lineage); err != nil {
			return preamble{}, fmt.Errorf("%w: the lineage in a preamble of version 2: %w", errHandshake, err)
		}
	} else if len(b) != 0 {
		return preamble{}, fmt.Errorf("%w: the preamble is too long", errHandshake)
	}
	return p, nil
}
