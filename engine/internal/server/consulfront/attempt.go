// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"errors"
	"maps"
	"net/http"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// maxRefusalBytes is the size of the largest response that can be a refusal.
const maxRefusalBytes = 4 << 10

var errAbandoned = errors.New("the request has moved to the other cluster")

// The states of an attempt.
const (
	pending int32 = iota
	committed
	abandoned
)

// An attempt is the http.ResponseWriter of one transmission of a request. The client sees nothing of it until it is committed.
// A response that may be a refusal is kept instead. Only abandon may be called concurrently.
type attempt struct {
	client http.ResponseWriter
	to     destination
	state  atomic.Int32

	header http.Header
	status int // 0 until WriteHeader
	kept   []byte
}

func newAttempt(client http.ResponseWriter, to destination) *attempt {
	return &attempt{client: client, to: to, header: http.Header{}}
}

// abandon discards the response, and reports false if it is too late for that.
func (a *attempt) abandon() bool { return a.state.CompareAndSwap(pending, abandoned) }

// commit starts the client's response, and reports false if the attempt was abandoned.
func (a *attempt) commit() bool {
	if !a.state.CompareAndSwap(pending, committed) {
		return a.state.Load() == committed
	}
	if a.to == toAgent {
		admission.NoRefusal(a.client) // a status 429 is the agent's
	}
	maps.Copy(a.client.Header(), a.header)
	a.header = a.client.Header()
	if a.status != 0 {
		a.client.WriteHeader(a.status)
	}
	if len(a.kept) > 0 {
		_, _ = a.client.Write(a.kept) // the client may have disconnected
	}
	return true
}

// keeps reports whether the response may be a refusal.
func (a *attempt) keeps() bool {
	return a.state.Load() == pending && (a.status == http.StatusTooManyRequests || a.status == http.StatusServiceUnavailable)
}

// hadNoEffect reports whether the response shows that the request had no effect, because the cluster is fenced or closed. Outside a
// switch, a read that Consul refuses has met an ordinary rate limit, which its client should see.
func (a *attempt) hadNoEffect(k kind, phase migrateproto.Phase) bool {
	switch {
	case !a.keeps():
		return false
	case a.to == toNode:
		return a.status == http.StatusServiceUnavailable && a.header.Get(migrateproto.Header) != ""
	}
	return (!k.isRead() || phase == migrateproto.Switching) && migrateproto.IsFenceRefusal(a.status, string(a.kept))
}

// Header implements http.ResponseWriter.
func (a *attempt) Header() http.Header { return a.header }

// WriteHeader implements http.ResponseWriter.
func (a *attempt) WriteHeader(status int) {
	if a.status != 0 || status < http.StatusOK {
		return
	}
	a.status = status
	if !a.keeps() {
		a.commit()
	}
}

// Write implements http.ResponseWriter.
func (a *attempt) Write(p []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	if a.keeps() && len(a.kept)+len(p) <= maxRefusalBytes {
		a.kept = append(a.kept, p...)
		return len(p), nil
	}
	if !a.commit() {
		return 0, errAbandoned
	}
	return a.client.Write(p)
}

// FlushError is for http.ResponseController.
func (a *attempt) FlushError() error {
	a.WriteHeader(http.StatusOK)
	if a.keeps() {
		return nil
	}
	if !a.commit() {
		return errAbandoned
	}
	return http.NewResponseController(a.client).Flush()
}

// Unwrap is for http.ResponseController and package admission.
func (a *attempt) Unwrap() http.ResponseWriter { return a.client }
