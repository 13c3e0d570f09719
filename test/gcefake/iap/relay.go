// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package iap emulates the TCP forwarding of Identity-Aware Proxy: the relay, which Google's gcloud can use, and a stand-in for
// gcloud on machines that lack it.
//
// A tunnel is a WebSocket whose binary messages start with a tag. The facts are from iap_tunnel_websocket_utils.py of gcloud:
//
//	0x0001  connected  uint32 length, session ID
//	0x0004  data       uint32 length, up to 16 KiB
//	0x0007  ack        uint64 number of bytes received so far
//
// Resuming a tunnel after a lost connection is not emulated.
package iap

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"golang.org/x/net/websocket"
)

// Path is where the relay is served.
const Path = "/v4/connect"

// Source is the address from which the relay connects to instances. It is in Google's range 35.235.240.0/20.
const Source = "35.235.240.1"

const (
	subprotocol = "relay.tunnel.cloudproxy.app"

	tagConnected uint16 = 1
	tagData      uint16 = 4
	tagAck       uint16 = 7

	headerSize = 6
	maxData    = 16 << 10
)

// Request asks for a tunnel to an instance's port.
type Request struct{ Token, Project, Zone, Instance, Port string }

// Refusal is the status and the reason with which the relay closes a WebSocket instead of connecting it.
type Refusal struct {
	Status uint16
	Reason string
}

func (r Refusal) Error() string { return fmt.Sprintf("%d: %s", r.Status, r.Reason) }

// These are the refusals of Google's relay.
var (
	ErrBackend    = Refusal{4003, "failed to connect to backend"}
	ErrForbidden  = Refusal{4033, "not authorized"}
	ErrNoInstance = Refusal{4047, "Failed to lookup instance"}
)

// Relay returns the handler for Path. connect opens the connection to the instance; an error other than a Refusal is ErrBackend.
func Relay(connect func(context.Context, Request) (net.Conn, error)) http.Handler {
	return websocket.Server{Handler: func(ws *websocket.Conn) {
		r := ws.Request()
		query := r.URL.Query()
		backend, err := connect(r.Context(), Request{Token: strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "),
			Project: query.Get("project"), Zone: query.Get("zone"), Instance: query.Get("instance"), Port: query.Get("port")})
		if err != nil {
			refusal, ok := errors.AsType[Refusal](err)
			if !ok {
				refusal = ErrBackend
			}
			ws.PayloadType = websocket.CloseFrame
			_, _ = ws.Write(append(binary.BigEndian.AppendUint16(nil, refusal.Status), refusal.Reason...)) // the client may have gone
			return
		}
		defer backend.Close()
		if send(ws, tagConnected, []byte("session")) == nil {
			pump(ws, backend, backend)
		}
	}}
}

// send sends a message that consists of a length and bytes.
func send(ws *websocket.Conn, tag uint16, data []byte) error {
	message := binary.BigEndian.AppendUint16(nil, tag)
	message = binary.BigEndian.AppendUint32(message, uint32(len(data))) // at most maxData
	return websocket.Message.Send(ws, append(message, data...))
}

// receive returns the tag of the next message, and what follows its header.
func receive(ws *websocket.Conn) (tag uint16, data []byte, err error) {
	var message []byte
	if err := websocket.Message.Receive(ws, &message); err != nil {
		return 0, nil, err
	}
	if len(message) < headerSize {
		return 0, nil, io.ErrUnexpectedEOF
	}
	return binary.BigEndian.Uint16(message), message[headerSize:], nil
}

// pump copies in to the tunnel and the tunnel to out, until either is closed. The caller then closes in, or exits, which ends
// the goroutine that reads it.
func pump(ws *websocket.Conn, in io.Reader, out io.Writer) {
	const ackInterval = 2 * maxData
	received := make(chan uint64, 1) // the latest count to acknowledge; closed when pump returns
	defer close(received)
	go func() {
		defer ws.Close()
		buffer := make([]byte, maxData)
		for {
			n, err := in.Read(buffer)
			if err != nil || send(ws, tagData, buffer[:n]) != nil {
				return
			}
		}
	}()
	go func() { // separately, so that receiving never waits for the other side to read
		for count := range received {
			_ = websocket.Message.Send(ws, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(nil, tagAck), count)) // receive fails too
		}
	}()
	var count, acknowledged uint64
	for {
		tag, data, err := receive(ws)
		if err != nil {
			return
		}
		if tag != tagData {
			continue
		}
		if _, err := out.Write(data); err != nil {
			return
		}
		count += uint64(len(data))
		if count-acknowledged >= ackInterval && len(received) == 0 {
			received <- count
			acknowledged = count
		}
	}
}
