// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// On a connection of KindPing the caller sends one byte at a time:
//
//	request     response
//	askLarge    largeFollows and largeBytes of padding. The caller then sends as much padding, and receives one byte
//	askSized+n  the same with n KiB of padding, for n from 1 to 8
//	askClock    a report, and the time of day in Unix milliseconds: 8 bytes, little-endian
//	any other   the same byte
const (
	askLarge     = 2
	largeFollows = 3
	askClock     = 4
	askSized     = 0x10
	// largeBytes fills a jumbo frame, so that the largest packet that either end sends has to pass.
	largeBytes = 9 << 10
)

// A report is what a server states about its own paths in the response to a ping.
type report byte

const (
	reportValid     report = 0x80 // always set
	reportNoPath    report = 0x01 // it has no working path to the caller
	reportConnected report = 0x02 // it has working paths to a majority of the voters
)

func (r report) has(flag report) bool { return r&reportValid != 0 && r&flag != 0 }

const (
	pingInterval = 500 * time.Millisecond
	// pingTimeout is how long a ping connection may be silent before it is replaced.
	pingTimeout = 10 * time.Second
	// rejectedFor is how long a server that rejects pings is left alone. With TLS, it does so while this one is not in its list.
	rejectedFor = 10 * time.Second
)

// servePing responds to pings until the connection closes.
func (m *Mux) servePing(conn net.Conn, from string) {
	defer func() { _ = conn.Close() }() // the caller reconnects
	defer context.AfterFunc(m.ctx, func() { _ = conn.Close() })()
	for b := make([]byte, 1); conn.SetDeadline(time.Now().Add(pingTimeout)) == nil; {
		if _, err := io.ReadFull(conn, b); err != nil {
			return
		}
		switch size := paddingOf(b[0]); {
		case b[0] == askClock:
			if _, err := conn.Write(m.clockReport(from)); err != nil {
				return
			}
			continue
		case size > 0:
			large := make([]byte, 1+size)
			large[0] = largeFollows
			if _, err := conn.Write(large); err != nil {
				return
			}
			if _, err := io.ReadFull(conn, large[1:]); err != nil {
				return
			}
		}
		if _, err := conn.Write(b); err != nil {
			return
		}
	}
}

// exchange sends a request and returns the first byte of the response.
func exchange(conn net.Conn, request []byte) (byte, error) {
	if _, err := conn.Write(request); err != nil {
		return 0, err
	}
	var b [1]byte
	_, err := io.ReadFull(conn, b[:])
	return b[0], err
}

// paddingOf returns the size of the padding that a request asks for, or 0.
func paddingOf(request byte) int {
	size := (int(request) - askSized) << 10
	switch {
	case request == askLarge:
		return largeBytes
	case size > 0 && size < largeBytes:
		return size
	}
	return 0
}

// askToFill returns the request whose padding fills a TCP segment of the given size, which is 0 if it is unknown. More
// padding would only be more packets of that size.
func askToFill(segment int) byte {
	kib := (segment + 1023) >> 10
	if kib == 0 || kib<<10 >= largeBytes {
		return askLarge
	}
	return byte(askSized + kib)
}

// exchangeLarge passes a large packet in each direction. request is from askToFill.
func exchangeLarge(conn net.Conn, request byte) error {
	first, err := exchange(conn, []byte{request})
	if err != nil {
		return err
	}
	if first != largeFollows {
		return fmt.Errorf("%w: it responded to a ping with %x", errHandshake, first)
	}
	padding := make([]byte, paddingOf(request))
	if _, err := io.ReadFull(conn, padding); err != nil {
		return err
	}
	_, err = exchange(conn, padding)
	return err
}

// ping pings the server over the current link until the path is closed, and reconnects after a failure.
func (p *path) ping() {
	for pause := time.Duration(0); retry.Sleep(p.ctx, pause); {
		conn, err := p.mux.dial(p.ctx, p.link.Load().connect, p.to, Route{Kind: KindPing})
		p.rejected.Store(errors.Is(err, ErrRejected))
		pause = pingInterval
		if p.rejected.Load() {
			pause = rejectedFor
		}
		if err == nil {
			p.echo(conn)
		}
	}
}

// A pong is the latest response to a ping.
type pong struct {
	at     time.Time
	trip   time.Duration
	report report
	// ahead is the least by which this server's clock is ahead of the other's, or behind if negative.
	ahead time.Duration
}

// recent reports whether the server still responds to pings.
func (p *pong) recent() bool { return p != nil && time.Since(p.at) < suspectAfter+p.trip }

// echo pings until the connection fails, and closes it.
func (p *path) echo(conn net.Conn) {
	defer func() { _ = conn.Close() }() // it has failed
	defer p.pong.Store(nil)
	for pause := time.Duration(0); retry.Sleep(p.ctx, pause) && conn.SetDeadline(time.Now().Add(pingTimeout)) == nil; pause = alignedtick.Until(pingInterval) {
		sent := time.Now()
		b, err := exchange(conn, []byte{askClock})
		if err != nil {
			return
		}
		ahead, err := p.mux.compareClock(conn, sent)
		if err != nil {
			return
		}
		p.pong.Store(&pong{at: time.Now(), trip: time.Since(sent), report: report(b), ahead: ahead})
	}
}
