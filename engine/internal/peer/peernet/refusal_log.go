// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"errors"
	"net"
	"time"
)

// A refused peer retries constantly, so each reason is logged once per logRefusalEvery. maxLogged limits the memory that
// unauthenticated callers can fill with reasons.
const (
	logRefusalEvery = 10 * time.Minute
	maxLogged       = 64
)

// reasonOf returns the text of a refusal without the addresses of its connection, which differ for every caller.
func reasonOf(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err.Error()
	}
	return err.Error()
}

// shouldLogLocked reports whether a refusal has not been logged recently, and records it.
func (m *Mux) shouldLogLocked(reason string) bool {
	if time.Since(m.mu.logged[reason]) < logRefusalEvery {
		return false
	}
	if m.mu.logged == nil || len(m.mu.logged) >= maxLogged {
		m.mu.logged = make(map[string]time.Time)
	}
	m.mu.logged[reason] = time.Now()
	return true
}
