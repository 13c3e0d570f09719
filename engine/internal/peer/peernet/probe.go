// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/socket"
)

const (
	// minProbeTimeout is the least time that a probe gets. On a slow network it gets probeTrips round trips.
	minProbeTimeout = time.Second
	probeTrips      = 10
	// Large packets count as lost once they have been missing for lossFactor times the probe's timeout. A congested link
	// drops them too, but TCP's retransmissions get them through.
	lossFactor = 3
	// maxProbeTrip is the round trip above which a failed probe proves nothing, because a handshake may time out.
	maxProbeTrip = HandshakeTimeout / 4
)

var errOverdue = errors.New("large packets did not pass in time")

// A probe is a connection that tests whether a way to a server carries large packets. It has its own link, so that it can
// be closed alone, and so that its traffic does not hide the silence of the other connections.
type probe struct {
	link *link
	conn net.Conn

	result  chan error // of the exchange in flight; nil without one; depth 1; never closed
	started time.Time  // of that exchange
}

// openProbe connects to the path's server and exchanges large packets, through via or, if that is zero, directly. Each step
// may take timeout. It returns a probe if the error is nil or errOverdue, which lasts until it is closed or ctx is done.
// stalled means that the server accepted the connection and the time ran out.
func (p *path) openProbe(ctx context.Context, via Peer, timeout time.Duration) (_ *probe, stalled bool, err error) {
	b, stalled, err := p.dialProbe(ctx, via, timeout)
	if err != nil {
		return nil, stalled, err
	}
	err = b.repeat(timeout)
	if err == nil || errors.Is(err, errOverdue) {
		return b, err != nil, err
	}
	b.close()
	return nil, isTimeout(err), err
}

// dialProbe is openProbe without the large packets.
func (p *path) dialProbe(ctx context.Context, via Peer, timeout time.Duration) (_ *probe, stalled bool, err error) {
	b := &probe{link: p.mux.newLink(ctx, p.to, via)}
	connected := false
	timer := time.AfterFunc(timeout, b.link.close)
	b.conn, err = p.mux.dial(b.link.ctx, func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := b.link.connect(ctx, address)
		connected = err == nil
		return conn, err
	}, p.to, Route{Kind: KindPing})
	if !timer.Stop() {
		err = context.DeadlineExceeded
	}
	if err != nil {
		b.close()
		return nil, connected && isTimeout(err), err
	}
	return b, false, nil
}

func isTimeout(err error) bool {
	var late interface{ Timeout() bool }
	return errors.As(err, &late) && late.Timeout()
}

// repeat exchanges large packets. It returns errOverdue once the exchange has taken timeout, and the next call then waits
// for the same exchange.
func (b *probe) repeat(timeout time.Duration) error {
	if b.result == nil {
		result := make(chan error, 1)
		b.result, b.started = result, time.Now()
		segment := 0 // the second hop of a tunnel may have larger ones than the first
		if b.link.direct() {
			segment = socket.MaxSegment(Socket(b.conn))
		}
		b.link.mux.wg.Go(func() { result <- exchangeLarge(b.conn, askToFill(segment)) })
	}
	select {
	case err := <-b.result:
		b.result = nil
		return err
	case <-time.After(time.Until(b.started.Add(timeout))):
	}
	if len(b.result) > 0 { // the result arrived together with the timeout
		return b.repeat(timeout)
	}
	return errOverdue
}

func (b *probe) close() {
	if b != nil {
		b.link.close()
	}
}

// probeTimeout returns how long a probe of the direct link, or of the current one, may take.
func (p *path) probeTimeout() time.Duration {
	if last := p.pong.Load(); last != nil {
		p.trip = min(last.trip, maxProbeTrip)
	}
	return max(minProbeTimeout, probeTrips*p.trip)
}

// findTunnel returns the server through which this path's server responds first, or zero if no tunnel works.
func (p *path) findTunnel(ctx context.Context) (first Peer) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var found sync.Once
	var probes sync.WaitGroup
	for _, via := range p.mux.othersThan(p.to.ID) {
		probes.Go(func() {
			if _, _, err := p.openProbe(ctx, via, 2*HandshakeTimeout); err == nil {
				found.Do(func() { first = via })
				cancel()
			}
		})
	}
	probes.Wait()
	return first
}
