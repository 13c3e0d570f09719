// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package provision

import (
	"strings"
	"sync"
)

// tailBytes is how much of a command's output an error shows.
const tailBytes = 4096

// An output keeps the tail of a command's output, and redacts secrets from it.
type output struct {
	unknown []string // names of the secrets that cannot be redacted
	secrets []string // non-empty strings to redact
	extra   int      // bytes kept beyond tailBytes, so that a secret that spans the cut is found

	mu struct {
		sync.Mutex
		// Invariant: if dropped is true, buf has at least tailBytes+extra bytes.
		buf     []byte
		dropped bool
	}
}

func newOutput(g runInputs) *output {
	o := &output{unknown: g.unknown, secrets: parts(g.secrets)}
	for _, s := range o.secrets {
		o.extra = max(o.extra, len(s))
	}
	return o
}

// Write implements io.Writer; it never fails.
func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.buf = append(o.mu.buf, p...)
	if keep := tailBytes + o.extra; len(o.mu.buf) > 2*keep {
		o.mu.dropped = true
		o.mu.buf = append(o.mu.buf[:0], o.mu.buf[len(o.mu.buf)-keep:]...)
	}
	return len(p), nil
}

// String returns the redacted tail of the output. The buffer may start with the remainder of a secret whose start was
// dropped, but that remainder lies within the extra bytes, which are not shown.
func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.unknown) > 0 && len(o.mu.buf) > 0 {
		return "(not shown: the secret " + strings.Join(o.unknown, ", ") + " could appear in it, and is no longer available for redaction)"
	}
	from := max(0, len(o.mu.buf)-tailBytes)
	s := strings.ToValidUTF8(mask(string(o.mu.buf), from, o.secrets), "?")
	if from > 0 || o.mu.dropped {
		s = "… " + s
	}
	return strings.TrimSpace(s)
}
