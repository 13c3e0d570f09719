// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// Connections for membership and discovery carry one request and one response. Unknown fields are ignored.
//
//	 0        4
//	┌────────┬──────┐
//	│ length │ JSON │   64 KiB at most
//	│ 4, LE  │      │
//	└────────┴──────┘

// maxMessage limits the size of a message.
const maxMessage = 64 << 10

// WriteMessage sends v as a message.
func WriteMessage(w io.Writer, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = w.Write(append(binary.LittleEndian.AppendUint32(nil, uint32(len(body))), body...))
	return err
}

// ReadMessage decodes a message into v.
func ReadMessage(r io.Reader, v any) error {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return err
	}
	n := binary.LittleEndian.Uint32(head[:])
	if n > maxMessage {
		return fmt.Errorf("%w: a hello of %d bytes", errHandshake, n)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return err
	}
	if err := json.Unmarshal(body, v); err != nil {
		return fmt.Errorf("%w: %w", errHandshake, err)
	}
	return nil
}

// Exchange sends a request on a new connection and decodes the response. It treats ctx as Dial does.
func (m *Mux) Exchange(ctx context.Context, to Peer, r Route, request, response any) error {
	conn, err := m.Dial(ctx, to, r)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(HandshakeTimeout)); err != nil {
		return err
	}
	return abortOnCancel(ctx, conn, func() error {
		if err := WriteMessage(conn, request); err != nil {
			return err
		}
		return ReadMessage(conn, response)
	})
}

// abortOnCancel runs a round trip on conn. If ctx is canceled first, it closes conn and returns the error of ctx, so that a
// shutdown does not wait for a frozen server.
//
// The round trip has a deadline of its own, so that a distant server still has time to respond after a slow connection
// setup. Once the deadline of ctx has passed, only that one ends it.
func abortOnCancel(ctx context.Context, conn net.Conn, roundTrip func() error) error {
	canceled := func() bool { return errors.Is(ctx.Err(), context.Canceled) }
	stop := context.AfterFunc(ctx, func() {
		if canceled() {
			_ = conn.Close() // the round trip sees the error
		}
	})
	err := roundTrip()
	if !stop() && canceled() {
		return ctx.Err()
	}
	return err
}
