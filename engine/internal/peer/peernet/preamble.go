// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/keyproof"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// Every connection starts with a preamble that states its purpose. The acceptor responds before anything else is sent, so a
// node of another cluster is refused with an explanation, before raft sees any of its bytes.
//
//	preamble  0        4         5      6
//	         ┌────────┬─────────┬──────┬────────┬────────────┬───────────┬──────┬────┐
//	         │ "HFRP" │ version │ kind │ length │ cluster id │ partition │ from │ to │
//	         │        │ 1       │ 1    │ 2, LE  │ str        │ str       │ str  │ str│
//	         └────────┴─────────┴──────┴────────┴────────────┴───────────┴──────┴────┘
//
//	response  0            1
//	         ┌────────────┬────────┬──────┬─────────┐
//	         │ 0 accepted │ length │ text │ refusal │   only if refused: text and refusal
//	         │ 1 refused  │ 2, LE  │      │ 1       │
//	         └────────────┴────────┴──────┴─────────┘
//
// str is a length byte followed by that many bytes, and length covers all four strings. The field "from" is the caller's
// node, and "to" is the server ID that it expects. Hellos and gossip are addressed to a node instead. For gossip, an empty
// "to" accepts any node.
//
// In version 2 a preambleTail follows, as JSON, and length includes it. Version 1 means that the tail is empty. Every release reads
// that version, so a starting server can ask any other which one it runs. The tail has the caller's lineage.ID, and its process,
// which extends the handshake (process_handshake.go). Running servers and client nodes also state their release there.
const (
	preambleMagic   = "HFRP"
	preambleVersion = 1
	lineageVersion  = 2
	preambleHeader  = len(preambleMagic) + 4
)

// A refusal states who has refused a connection. The values are part of the wire format.
type refusal byte

const (
	byExpectedNode         refusal = 0
	byOtherNode            refusal = 1
	byServerWithoutCluster refusal = 2
	ofReplacedProcess      refusal = 3 // by the expected node; only for a caller that has stated its process
)

// forLackOfKey follows byOtherNode if the caller has not proved the gossip key.
const forLackOfKey = 1

// encodeRefusal returns the response that refuses a connection.
func encodeRefusal(cause error, r refusal) []byte {
	text := cause.Error()
	response := binary.LittleEndian.AppendUint16([]byte{1}, uint16(len(text)))
	return append(append(response, text...), byte(r))
}

func (r refusal) err() error {
	switch r {
	case byOtherNode:
		return ErrOtherNode
	case byServerWithoutCluster:
		return ErrNoCluster
	default:
		return ErrRejected
	}
}

// Kind is the purpose of a connection. The values are part of the wire format.
type Kind byte

// The kinds of connections.
const (
	KindRaft        Kind = 1
	KindForward     Kind = 2
	KindHello       Kind = 3 // membership
	KindHTTP        Kind = 4 // calls to the leader
	KindGossip      Kind = 5 // of no partition
	KindAPI         Kind = 6 // requests that client nodes relay; of no partition
	KindDiscovery   Kind = 7 // discovery of servers; of no partition
	KindAppend      Kind = 8
	KindProbe       Kind = 9  // leader placement
	KindPing        Kind = 10 // checks the path to a server; of no partition
	KindTunnel      Kind = 11 // to another server; of no partition
	KindRefill      Kind = 12 // entries and snapshots for a server that repairs its own
	KindTimeline    Kind = 13 // events for the timeline; of no partition
	KindDiagnostics Kind = 14 // from a server to any node, which checks that it is a member; of no partition
)

// forClientNodes reports whether a client node may use the kind.
func (k Kind) forClientNodes() bool { return k == KindGossip || k == KindAPI }

// ofClientNodes reports whether a client node may accept the kind.
func (k Kind) ofClientNodes() bool { return k == KindGossip || k == KindDiagnostics }

// open reports whether a node that is not in the list of servers may use the kind, and may address the peer without
// knowing its ID.
func (k Kind) open() bool { return k.ofClientNodes() || k.anonymous() }

// anonymous reports whether a node may use the kind before it knows the cluster's ID, in order to learn it.
func (k Kind) anonymous() bool { return k == KindAPI || k == KindDiscovery }

// fenced reports whether a connection of the kind requires the same lineage on both sides.
func (k Kind) fenced() bool { return !k.open() && k != KindHello }

// preamble is the decoded start of a connection.
type preamble struct {
	kind                           Kind
	clusterID, partition, from, to string
	lineage                        lineage.ID
	process                        *process      // may be nil
	release                        build.Release // 0 if it is not stated
	demandsProof                   bool          // see key_tls.go
}

// preambleTail is the JSON in a preamble of version 2.
type preambleTail struct {
	lineage.ID
	Process *process      `json:"process,omitempty"`
	Release build.Release `json:"release,omitempty"`
}

func (p *preamble) encode() ([]byte, error) {
	b := append([]byte(preambleMagic), preambleVersion, byte(p.kind), 0, 0)
	start := len(b)
	if p.demandsProof {
		b[start-3] |= demandsProof
	}
	for _, s := range []string{p.clusterID, p.partition, p.from, p.to} {
		if len(s) > 255 {
			return nil, fmt.Errorf("%q is too long for a preamble: the limit is 255 bytes", s)
		}
		b = append(append(b, byte(len(s))), s...)
	}
	if !p.lineage.IsZero() || p.process != nil || p.release != 0 {
		id, err := json.Marshal(preambleTail{p.lineage, p.process, p.release})
		if err != nil {
			return nil, err
		}
		b[start-4] = lineageVersion
		b = append(b, id...)
	}
	binary.LittleEndian.PutUint16(b[start-2:], uint16(len(b)-start))
	return b, nil
}

// checkRelease refuses a caller whose release does not work with this one. The previous release does not state its own.
func (p *preamble) checkRelease() error {
	if p.release == 0 || build.Current.WorksWith(p.release) {
		return nil
	}
	return fmt.Errorf("%w: a node of %v does not work with one of %v. Upgrade all nodes one release at a time", errHandshake, build.Current, p.release)
}

// readPreamble reads exactly the preamble, and leaves the following bytes in the connection.
func readPreamble(r io.Reader) (preamble, error) {
	var head [preambleHeader]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return preamble{}, err
	}
	switch n := len(preambleMagic); {
	case keyproof.StartsHandshake(head[0]):
		return preamble{}, fmt.Errorf("%w: it has certificates or a gossip key, but this node has neither. If both belong to one cluster, configure them alike", errHandshake)
	case string(head[:n]) != preambleMagic:
		return preamble{}, fmt.Errorf("%w: it starts with %q", errHandshake, head[:n])
	case head[n] != preambleVersion && head[n] != lineageVersion:
		return preamble{}, fmt.Errorf("%w: version %d, but this node supports %d", errHandshake, head[n], lineageVersion)
	}
	kind := head[len(preambleMagic)+1]
	p := preamble{kind: Kind(kind &^ demandsProof), demandsProof: kind&demandsProof != 0}
	b := make([]byte, binary.LittleEndian.Uint16(head[preambleHeader-2:]))
	if _, err := io.ReadFull(r, b); err != nil {
		return preamble{}, err
	}
	for _, s := range []*string{&p.clusterID, &p.partition, &p.from, &p.to} {
		if len(b) == 0 || len(b) < 1+int(b[0]) {
			return preamble{}, fmt.Errorf("%w: the preamble is truncated", errHandshake)
		}
		*s, b = string(b[1:1+int(b[0])]), b[1+int(b[0]):]
	}
	if head[len(preambleMagic)] == lineageVersion {
		var tail preambleTail
		if err := json.Unmarshal(b, &tail); err != nil {
			return preamble{}, fmt.Errorf("%w: the lineage in a preamble of version 2: %w", errHandshake, err)
		}
		if tail.Process != nil && !tail.Process.validFor(p.from) {
			return preamble{}, fmt.Errorf("%w: the preamble states no process of node %q", errHandshake, p.from)
		}
		p.lineage, p.process, p.release = tail.ID, tail.Process, tail.Release
	} else if len(b) != 0 {
		return preamble{}, fmt.Errorf("%w: the preamble is too long", errHandshake)
	}
	return p, nil
}
