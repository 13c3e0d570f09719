// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

import (
	"fmt"
	"net/http"
	"strconv"
)

// A Limit names what a client exceeded. It is a label of the metric http.requests.limited.
type Limit string

// The limits of a Ledger.
const (
	Memory      Limit = "memory"
	Descriptors Limit = "descriptors"
)

// LimitHeader has the Limit in a response with status 429.
const LimitHeader = "Holdfast-Limit"

// A Severity is what a refusal says about the node's health.
type Severity uint8

// The severities. reasonsOf relies on their order.
const (
	// Overload means that the node lacked capacity. It is a warning in the status.
	Overload Severity = iota
	// Crowding means that a connection which waited for its client made room. It is a notice, and a warning if it persists.
	Crowding
	// Policy means that a client exceeded a rate, a cap or a size, however idle the node is. It is a notice.
	Policy
	// Tolerated is Policy for a request that is served nevertheless. It does not count as a refusal of its client.
	Tolerated
	// Quota is Policy for a write that does not fit the data. The usage counts it for its prefix, and not for its client.
	Quota
	// Exhaustion means that the node's own reserve is gone, so that raft and the disks may fail. It is critical.
	Exhaustion
)

// A Refusal is the error for a request that exceeded a limit. The request had no effect, and may be retried. It also
// describes an eviction, or a message that was dropped. It must not be modified once it is in use.
type Refusal struct {
	Limit    Limit
	Severity Severity
	// Why and Next appear in the status, which anyone may read, so they name neither a client nor a key.
	Why  string // a clause with the value of the limit
	Next string // how to raise or avoid it
	// Setting is the cluster setting that names the client, if one does. Next has only the pattern of its family.
	Setting string

	client   Client
	recorded bool
}

// Unread is for a connection on any port that is closed because its client does not read.
var Unread = &Refusal{
	Limit: "write_timeout", Severity: Policy, Why: "a client did not read its response in time, and lost its connection",
	Next: "Find the client in the node's log, and check it and its network",
}

// of returns a copy that names a client, and counts as recorded.
func (r *Refusal) of(c Client) *Refusal {
	named := *r
	named.client = c
	named.recorded = true
	return &named
}

// Client returns the client that was refused. ok is false until the refusal has been recorded.
func (r *Refusal) Client() (c Client, ok bool) { return r.client, r.recorded }

// Error implements error.
func (r *Refusal) Error() string {
	if !r.recorded {
		return fmt.Sprintf("too many requests: %s. %s", r.Why, r.Next)
	}
	return fmt.Sprintf("too many requests: %s (client: %s). %s", r.Why, r.client, r.Next)
}

// A Recorder is an http.ResponseWriter that knows the client of its request.
type Recorder interface {
	// Record is Ledger.Record for that client.
	Record(r *Refusal) *Refusal
}

// recordFor records a refusal with the Recorder that w is or wraps, if there is one.
func (r *Refusal) recordFor(w http.ResponseWriter) *Refusal {
	for {
		switch outer := w.(type) {
		case Recorder:
			return outer.Record(r)
		case interface{ Unwrap() http.ResponseWriter }:
			w = outer.Unwrap()
		default:
			return r
		}
	}
}

// Respond records the refusal unless that has happened, and writes it as status 429. Every limit recovers continuously, so
// clients may retry after a second.
func (r *Refusal) Respond(w http.ResponseWriter) {
	r = r.recordFor(w)
	h, text := w.Header(), r.Error()
	h.Del("Content-Encoding")
	h.Set("Retry-After", "1")
	h.Set(LimitHeader, string(r.Limit))
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("Content-Length", strconv.Itoa(len(text)))
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(http.StatusTooManyRequests)
	_, _ = w.Write([]byte(text)) // the client may have disconnected
}

// reasons are what a client learns when one resource is exhausted.
type reasons struct{ refused, evicted, replaced *Refusal }

func reasonsOf(full Refusal) reasons {
	with := func(clause string, severity Severity) *Refusal {
		return &Refusal{Limit: full.Limit, Severity: severity, Why: full.Why + clause, Next: full.Next}
	}
	return reasons{
		refused:  with(", and this client has used its share", full.Severity),
		evicted:  with(", and this request was evicted for a client that uses less", full.Severity),
		replaced: with(", and closed a connection that was waiting for its client", max(full.Severity, Crowding)),
	}
}

func outOfMemory(limit int64) Refusal {
	return Refusal{
		Limit: Memory, Why: fmt.Sprintf("the node has %.1f MiB of memory for its clients", float64(limit)/(1<<20)),
		Next: "Send fewer or smaller requests concurrently and read their responses, or give the node more memory (limits.memory)",
	}
}

func outOfDescriptors(limit int) Refusal {
	return Refusal{
		Limit: Descriptors, Why: fmt.Sprintf("the node has %d file descriptors for its clients", limit),
		Next: "Close or share connections, or raise the limit of open files (ulimit -n, LimitNOFILE of systemd)",
	}
}
