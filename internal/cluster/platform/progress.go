// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

import (
	"fmt"
	"slices"
	"sync"
)

// Progress reports the steps of a platform to the newest of its running operations. It serializes calls to their callbacks.
type Progress struct {
	mu      sync.Mutex
	running []*func(string)
}

// To adds the callback of an operation until stop is called. report may be nil.
func (p *Progress) To(report func(string)) (stop func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if report != nil {
		p.running = append(p.running, &report)
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.running = slices.DeleteFunc(p.running, func(f *func(string)) bool { return f == &report })
	}
}

// Step reports one step.
func (p *Progress) Step(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.running) > 0 {
		report := *p.running[len(p.running)-1]
		report(fmt.Sprintf(format, args...))
	}
}
