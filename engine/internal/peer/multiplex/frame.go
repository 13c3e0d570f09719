// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package multiplex

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
)

// A connection carries frames in both directions. The client sends the first.
//
//	 0      1        9        13
//	┌──────┬────────┬────────┬─────────┐
//	│ kind │ stream │ length │ payload │   the numbers are little-endian
//	└──────┴────────┴────────┴─────────┘
//
// The client numbers the streams. Each direction of a stream is a head, followed by any number of data frames. The frame that
// completes it has lastFlag added to its kind. A frame for an unknown stream is ignored, because that may have just been reset.

// Protocol is the name of this format. An incompatible change needs another one.
const Protocol = "holdfast-streams/2"

// A kind is the type of a frame. The values are part of the wire format.
type kind byte

const (
	kindHead    kind = 1 // a head (head.go), and then the start of the body
	kindData    kind = 2 // a part of the body
	kindCredit  kind = 3 // how many more bytes of the body may be sent, as 4 bytes
	kindReset   kind = 4 // aborts both directions
	kindPing    kind = 5 // from the client, without a stream
	kindPong    kind = 6 // the response to that
	kindClosing kind = 7 // the server asks for no further streams

	lastFlag = 0x80
)

const (
	// Window is how much of a body may have arrived without being read.
	Window = 128 << 10
	// MaxStreams limits the requests in flight on one connection.
	MaxStreams = 16_000

	frameHeaderBytes = 13
	// chunkBytes is the most of a body that one frame has.
	chunkBytes = 32 << 10
)

var errProtocol = errors.New("the other node has violated the protocol " + Protocol)

type frame struct {
	kind    kind
	last    bool
	stream  uint64
	payload []byte
}

// appendTo appends the frame, with rest as the end of its payload.
func (f frame) appendTo(b, rest []byte) []byte {
	first := byte(f.kind)
	if f.last {
		first |= lastFlag
	}
	b = binary.LittleEndian.AppendUint64(append(b, first), f.stream)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(f.payload)+len(rest)))
	return append(append(b, f.payload...), rest...)
}

// readFrames passes each frame to use, until either fails. The payload is valid only during the call.
func readFrames(from io.Reader, use func(frame) error) error {
	var header [frameHeaderBytes]byte
	for {
		if _, err := io.ReadFull(from, header[:]); err != nil {
			return err
		}
		length := binary.LittleEndian.Uint32(header[9:])
		if length > MaxHeadBytes+chunkBytes {
			return fmt.Errorf("%w: a frame declares %d bytes", errProtocol, length)
		}
		buf := newBuffer()
		buf.bytes = slices.Grow(buf.bytes, int(length))[:length]
		_, err := io.ReadFull(from, buf.bytes)
		if err == nil {
			err = use(frame{
				kind: kind(header[0] &^ lastFlag), last: header[0]&lastFlag != 0,
				stream: binary.LittleEndian.Uint64(header[1:]), payload: buf.bytes,
			})
		}
		buf.recycle()
		if err != nil {
			return err
		}
	}
}

// A buffer is borrowed only while it has content, so that idle connections hold none.
type buffer struct{ bytes []byte }

var buffers = sync.Pool{New: func() any { return new(buffer) }}

func newBuffer() *buffer {
	return buffers.Get().(*buffer) //nolint:forcetypeassert // the pool holds only this type
}

func (b *buffer) recycle() {
	if cap(b.bytes) <= 2*chunkBytes {
		b.bytes = b.bytes[:0]
		buffers.Put(b)
	}
}
