// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"fmt"
	"sync"
)

// progress reports steps to the caller of the current operation. It serializes calls to the callback.
type progress struct {
	mu     sync.Mutex
	report func(string) // nil discards the steps
}

// to sends steps to f until stop is called.
func (p *progress) to(f func(string)) (stop func()) {
	set := func(f func(string)) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.report = f
	}
	set(f)
	return func() { set(nil) }
}

func (p *progress) step(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.report != nil {
		p.report(fmt.Sprintf(format, args...))
	}
}
