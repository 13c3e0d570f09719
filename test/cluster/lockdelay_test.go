// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// After all servers restart, a long lock delay still applies and a short one expires.
func TestLockDelaysAfterRestart(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.awaitLevel("a", kv.LatestLevel())
		c.apply("a", kv.NewSession(&kv.Session{ID: "next"}))
		for id, delay := range map[string]time.Duration{"short": 500 * time.Millisecond, "long": time.Minute} {
			c.apply("a", kv.NewSession(&kv.Session{ID: id, LockDelay: delay}))
			c.apply("a", kv.Command{Op: kv.OpLock, Key: id, Session: id})
			c.apply("a", kv.Command{Op: kv.OpEndSession, Key: id})
		}
		for _, name := range c.Names() {
			c.Kill(name)
		}
		for _, name := range c.Names() {
			c.Start(name)
		}
		c.awaitLevel("a", kv.LatestLevel())
		Eventually(t, "the short delay to expire", func() error {
			if !c.apply("a", kv.Command{Op: kv.OpLock, Key: "short", Session: "next"}).OK {
				return errors.New("the key cannot be locked")
			}
			return nil
		})
		if c.apply("a", kv.Command{Op: kv.OpLock, Key: "long", Session: "next"}).OK {
			t.Error("the long delay was lost")
		}
	})
}
