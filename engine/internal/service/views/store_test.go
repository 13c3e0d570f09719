// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package views

import (
	"strconv"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

func TestKeyViewsLeaveRoom(t *testing.T) {
	s := New(Config{})
	create := func(kind viewproto.Kind, secret string, count, readers int) (created int) {
		for i := range count {
			v := s.createLocked(key{viewproto.NewTopic(kind, strconv.Itoa(i)), secret}, time.Now())
			if v != nil {
				v.stream = &stream{content: &Content{}}
				v.readers = readers
				created++
			}
		}
		return created
	}
	for token := range 5 { // these views are idle, so they make way at both limits
		if got := create(viewproto.Prefix, strconv.Itoa(token), 2100, 0); got != 2100 || s.mu.keyViews > maxKeyViews {
			t.Errorf("token %d could create %d views, and the node has %d", token, got, s.mu.keyViews)
		}
	}
	s.removeAllLocked()
	for token, want := range []int{2048, 2048, 2048, 2048, 0} {
		if got := create(viewproto.Key, strconv.Itoa(token), 2100, 1); got != want {
			t.Errorf("token %d has %d views, want %d", token, got, want)
		}
	}
	const services = viewproto.MaxSubscriptions - maxKeyViews + 10
	create(viewproto.Service, "dns", services, 0)
	create(viewproto.Key, "late", 10, 1)
	if got := len(s.mu.views) - s.mu.keyViews; got != services {
		t.Errorf("%d of %d views of services remain", got, services)
	}
	s.removeAllLocked()
	if s.mu.keyViews != 0 || len(s.mu.keyViewsOf) != 0 {
		t.Errorf("%d views are still counted: %v", s.mu.keyViews, s.mu.keyViewsOf)
	}
}

func TestTurnIsAwaitedWithoutTheLock(t *testing.T) {
	var c Content
	turns := 0
	awaitTurn := func() error {
		turns++
		if !c.mu.TryLock() {
			t.Fatal("other readers have to wait")
		}
		c.mu.Unlock()
		return nil
	}
	for range 2 {
		_, err := c.Body("form", awaitTurn, func() (*memo.Body, error) { return memo.NewBody([]byte("[]")), nil })
		if err != nil || turns != 1 {
			t.Errorf("after %d turns: %v", turns, err)
		}
	}
}
