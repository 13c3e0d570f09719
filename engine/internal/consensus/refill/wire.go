// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package refill

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A connection of kind peernet.KindRefill carries requests, each followed by its responses. Every message is JSON in a
// checksummed frame of package peernet, and unknown fields are ignored.
//
//	request     responses
//	inventory   empty ones, which show that the log is still being read; then one with the inventory
//	entries     one per entry
//	snapshot    one per part of the state
//	keep_alive  none
//
// A response with an error ends the connection.
type request struct {
	Inventory *uint64 `json:"inventory,omitempty"` // the first index of interest
	Entries   *run    `json:"entries,omitempty"`
	Snapshot  string  `json:"snapshot,omitempty"` // its ID
	KeepAlive bool    `json:"keep_alive,omitempty"`
}

type response struct {
	Inventory *inventory `json:"inventory,omitempty"`
	Entry     *raft.Log  `json:"entry,omitempty"`
	State     []byte     `json:"state,omitempty"`
	Error     string     `json:"error,omitempty"`
}

const (
	// responseTimeout is how long a supplier may be silent.
	responseTimeout = 5 * time.Second
	// idleTimeout is how long a supplier waits for a receiver that makes no progress.
	idleTimeout = 30 * time.Second
)

// A link is one end of a connection.
type link struct {
	conn     net.Conn
	in       *bufio.Reader
	timeout  time.Duration // of one message
	progress func()        // called for each message
}

func newLink(conn net.Conn, timeout time.Duration, progress func()) link {
	if progress == nil {
		progress = func() {}
	}
	return link{conn, bufio.NewReader(conn), timeout, progress}
}

func (l link) send(message any) error {
	body, err := json.Marshal(message)
	if err != nil {
		return err
	}
	frame := append(peernet.BeginFrame(nil), body...)
	peernet.SealFrame(frame)
	if err := l.conn.SetWriteDeadline(time.Now().Add(l.timeout)); err != nil {
		return err
	}
	l.progress()
	_, err = l.conn.Write(frame)
	return err
}

func (l link) receive(message any) error {
	if err := l.conn.SetReadDeadline(time.Now().Add(l.timeout)); err != nil {
		return err
	}
	body, err := peernet.ReadFrame(l.in, nil)
	if err != nil {
		return err
	}
	l.progress()
	if err := json.Unmarshal(body, message); err != nil {
		return fmt.Errorf("%w: %w", peernet.ErrFrame, err)
	}
	return nil
}

// close ignores the error, because every message that matters has been confirmed.
func (l link) close() { _ = l.conn.Close() }
