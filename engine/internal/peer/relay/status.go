// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A server pushes its status on one stream of a client node's connection, as one line of JSON per change. Between changes, any
// byte on the connection confirms the status, such as a keep-alive (keepalive.go).
//
// Those are small, so they still pass if the path loses large packets. Requests find that out by themselves, but an idle node
// would report that it is ready. The server therefore ends the stream after a while, and both the next request and its response
// are padded. That is rare unless somebody asks whether the node is ready.

const (
	// StatusPath is served only on the streams of client nodes.
	StatusPath = "/_link/status"
	// AddressesPath lists the addresses of the servers, and those in the responding server's retry_join.
	AddressesPath = "/_link/addresses"
	// MovePath receives a belonging.Move from a client node, for the timeline.
	MovePath = "/_link/move"
	// RevocationsPath returns Revocations.
	RevocationsPath = "/_link/revocations"
	// The query of StatusPath asks for keep-alives, and for a stream of longStatusTime.
	keepAliveParameter, longParameter = "keep-alive", "long"
	// statusTime is how long a stream of statuses lasts. Together with promptWithin, slowAfter and the wait of Relay.choose, it
	// stays below the 15 seconds after which a ready client node must be able to write.
	statusTime = 9 * time.Second
	// longStatusTime replaces it if nobody has asked for the node's readiness for that long.
	longStatusTime = 2 * time.Minute
	// silentAfter is how long nothing may arrive before a server counts as down. Requests leave a paused server within
	// 4 seconds, and the rest of that time is for connecting to the next one.
	silentAfter = 3500 * time.Millisecond
	// slowAfter is how long a server that sends other bytes may take to respond before it counts as not ready.
	slowAfter = 3 * time.Second
	// promptWithin is how soon a small exchange must complete for the failure of a large one to say something about the path.
	promptWithin = 500 * time.Millisecond
	// paddingBytes exceeds the usual MTU. It is small because every client node of a cluster sends it.
	paddingBytes = 2 << 10
)

var (
	errNoStatus = errors.New("the server does not push its status")
	errStopping = errors.New("the server is stopping")

	padding = strings.Repeat("X", paddingBytes) // the Huffman code of http2.go does not shorten this letter
)

// Status is what a server tells its client nodes about itself. Unknown fields are ignored.
type Status struct {
	// Ready is the result of /_status/ready, and HasLeader means that the server knows a leader of the default partition.
	Ready     bool `json:"ready,omitempty"`
	HasLeader bool `json:"has_leader,omitempty"`
	// Stopping is set in the last status of a process.
	Stopping bool `json:"stopping,omitempty"`
	// Peers are the addresses in its raft configuration.
	Peers []string `json:"peers,omitempty"`
	// Policy is the default ACL policy, or empty if ACLs are disabled. ACLsSuspected replaces it as in SetACLsSuspected.
	Policy        string `json:"policy,omitempty"`
	ACLsSuspected bool   `json:"acls_suspected,omitempty"`
	// Revocations is the digest of the revocations that the server enforces.
	Revocations string `json:"revocations,omitempty"`

	// Received is set in a keep-alive, which has no other field and does not change the status.
	Received uint64 `json:"received,omitempty"`
}

// Revocations are the revoked certificates that a server knows.
type Revocations struct {
	Names []string `json:"names"`
	// Confirmed means that they are as recent as the leader's. Only then does the absence of a name show that it was withdrawn.
	Confirmed bool `json:"confirmed"`
}

// StatusTime returns how long the response to a request of StatusPath lasts.
func StatusTime(r *http.Request) time.Duration {
	if r.URL.Query().Has(longParameter) {
		return longStatusTime
	}
	return statusTime
}

// A statusRequest says how a stream of statuses is requested.
type statusRequest struct{ padded, keepAlive, long bool }

func (q statusRequest) target() string {
	query := url.Values{}
	if q.keepAlive {
		query.Set(keepAliveParameter, "1")
	}
	if q.long {
		query.Set(longParameter, "1")
	}
	return strings.TrimSuffix(StatusPath+"?"+query.Encode(), "?")
}

func (q statusRequest) lasts() time.Duration {
	if q.long {
		return longStatusTime
	}
	return statusTime
}

func (s *Status) health() health {
	switch {
	case s.Ready:
		return ready
	case s.HasLeader:
		return notReady
	}
	return leaderless
}

// header returns the ACL settings in the form that other responses have them.
func (s *Status) header() http.Header {
	h := http.Header{"X-Consul-Default-Acl-Policy": {s.Policy}}
	if s.ACLsSuspected {
		h.Set(suspectedHeader, "1")
	}
	return h
}

// Pushes reports whether a server pushes its status. It then serves views on the same connection too.
func (r *Relay) Pushes(server string) bool { return r.verdictOf(server).pushes }

// A follower turns the statuses of a server, and their absence, into verdicts.
type follower struct {
	*watcher
	last    verdict
	prompt  bool // the last exchange was prompt, and has just ended
	resting bool // the server is not ready, so the path is not tested until it is
}

// follow returns why the server is down, or errNoStatus. Silence alone does not end it.
func (w *watcher) follow() error {
	if w.relay.Conns == nil {
		return errNoStatus
	}
	start := time.Now()
	conn, err := w.relay.Conns.open(w.ctx, w.link.server)
	if refusalIn(err) != nil {
		return errNoStatus
	}
	f := follower{watcher: w, last: w.snapshot().verdict, prompt: time.Since(start) < promptWithin}
	f.last.conn = conn
	f.last.pushes = false
	for err == nil {
		next := time.Now().Add(recheckInterval)
		err = f.receive()
		if err == nil && !retry.Sleep(w.ctx, time.Until(next)) {
			err = w.ctx.Err()
		}
	}
	return err
}

// receive follows one stream, and returns nil if the next one is due.
func (f *follower) receive() error {
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	statuses := make(chan *Status) // never closed
	ended := make(chan error, 1)   // never closed
	q := statusRequest{padded: !f.resting, keepAlive: !f.relay.pings.exists(), long: !f.relay.largePackets.exists()}
	go func() { ended <- f.relay.requestStatuses(ctx, f.link.server, q, statuses) }()

	sent := time.Now()
	var responded time.Time
	var recheck <-chan struct{} // nil until then
	timer := time.NewTimer(probeTimeout)
	defer timer.Stop()
	if f.last.health != down { // a new stream does not extend the time for a keep-alive
		timer.Reset(min(probeTimeout, silentAfter-f.last.conn.silence()))
	}
	for {
		select {
		case s := <-statuses:
			if s.Stopping {
				return errStopping
			}
			f.resting = !s.Ready
			if s.Ready && !q.padded {
				f.prompt = true
				return nil
			}
			if responded.IsZero() {
				responded = time.Now()
				recheck = f.recheck
			}
			f.accept(s)
		case err := <-ended:
			if responded.IsZero() || f.last.conn.Err() != nil {
				return errors.Join(err, io.ErrUnexpectedEOF)
			}
			if errors.Is(err, errUnheard) { // the response to the next request shows when it hears the node again
				f.last.health, f.last.pathErr = down, err
				f.report(f.last)
			}
			f.prompt = err == nil && responded.Sub(sent) < promptWithin
			return nil
		case <-recheck:
			f.prompt = false
			return f.last.conn.Err()
		case <-timer.C:
			f.stopIfUnused()
			if responded.IsZero() {
				f.judgeDelay(sent)
				timer.Reset(slowAfter - probeTimeout)
				continue
			}
			left := min(f.judgeSilence(), q.lasts()+promptWithin-time.Since(responded))
			if left <= 0 { // the response to the next request shows when the server is back
				f.prompt = false
				return nil
			}
			timer.Reset(left)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (f *follower) accept(s *Status) {
	f.relay.observe(f.link.server, s.header())
	if f.relay.OnStatus != nil && slices.Contains(f.relay.Servers(), f.link.server) {
		f.relay.OnStatus(f.link.server, s)
	}
	conn := f.relay.Conns.current(f.link.server) // another one if the first has run out of streams
	if conn == nil {
		conn = f.last.conn
	}
	f.last = verdict{health: s.health(), peers: s.Peers, conn: conn, pushes: true}
	f.report(f.last)
}

// judgeSilence reports a server that has missed a keep-alive, and returns the time until it would.
func (f *follower) judgeSilence() time.Duration {
	left := silentAfter - f.last.conn.silence()
	if left <= 0 {
		f.last.health = down
		f.report(f.last)
	}
	return left
}

// judgeDelay reports a server that has not responded to a request for its status in time.
func (f *follower) judgeDelay(sent time.Time) {
	silence := f.last.conn.silence()
	switch {
	case silence >= silentAfter, min(silence, time.Since(sent)) >= probeTimeout:
		f.last.health = down
		if f.prompt && !f.resting && silence >= time.Since(sent)-promptWithin {
			f.last.pathErr = errLargePackets
		}
	case time.Since(sent) >= slowAfter && !f.snapshot().responded.After(sent):
		f.last.health = min(f.last.health, notReady)
	default:
		return
	}
	f.report(f.last)
}

// requestStatuses passes on the statuses of one stream.
func (r *Relay) requestStatuses(ctx context.Context, server string, q statusRequest, to chan<- *Status) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ctx, carrier := WithCarrier(ctx)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.probeURL(server, q.target()), nil)
	if err != nil {
		return err
	}
	if q.padded {
		req.Header.Set(paddingHeader, padding)
	}
	resp, err := r.Transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	defer cancel() // with http2.go, Close would otherwise wait until the server has been told
	conn := carrier.conn.Load()
	if conn == nil {
		return errNoStatus
	}
	conn.unheard.Store(false)
	if resp.StatusCode != http.StatusOK {
		return errNoStatus
	}
	var last receipt
	return readStatuses(resp.Body, func(s *Status) error {
		if s.Received == 0 {
			select {
			case to <- s:
			case <-ctx.Done():
			}
		} else if last.advance(receipt{received: s.Received, written: conn.written.Load(), at: time.Now()}) {
			conn.unheard.Store(true)
			return errUnheard
		}
		return nil
	})
}

func readStatuses(from io.Reader, use func(*Status) error) error {
	lines := bufio.NewScanner(from) // it limits the length of a line
	for lines.Scan() {
		s := new(Status)
		if err := json.Unmarshal(lines.Bytes(), s); err != nil {
			return err
		}
		if err := use(s); err != nil {
			return err
		}
	}
	return lines.Err()
}

// observe passes the header of a probe to Observe, unless the node is not known to be a server.
func (r *Relay) observe(server string, h http.Header) {
	if r.Observe != nil && slices.Contains(r.Servers(), server) {
		r.Observe(h)
	}
}
