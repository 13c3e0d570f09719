// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package virtual runs engines in the virtual time of testing/synctest, and gives them a network in memory.
//
// Virtual time passes only while every goroutine waits, so a busy machine changes no result. Files take no time.
// A goroutine that waits for a real socket, or for a mutex whose holder sleeps, stops the clock for good.
package virtual

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

// active is the set of tests that run in virtual time.
var active sync.Map

// Test is synctest.Test for engines. It tolerates goroutines that are left blocked, since raft does not answer every
// caller when it shuts down.
func Test(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	defer func() {
		if r := recover(); r != nil && !strings.Contains(fmt.Sprint(r), "main bubble goroutine has exited") {
			panic(r)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		active.Store(t, nil)
		t.Cleanup(func() { active.Delete(t) })
		f(t)
	})
}

// Active reports whether tb runs in virtual time, that is, whether Test has passed it to a test function.
func Active(tb testing.TB) bool {
	_, ok := active.Load(tb)
	return ok
}
