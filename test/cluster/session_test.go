// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// apply applies a command through a node.
func (c *Cluster) apply(name string, cmd kv.Command) kv.Result {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	res, err := c.Node(name).Apply(ctx, "default", cmd)
	if err != nil {
		c.tb.Fatalf("%v through node %s: %v", cmd.Op, name, err)
	}
	return res
}

// TestSessionEnds: the leader ends a session that nobody renews, also one that an earlier leader knew.
func TestSessionEnds(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		leader := c.Leader("default")
		follower := c.Follower("default")
		c.atLevel(follower, kv.LatestLevel())
		cmd := kv.NewSession(&kv.Session{ID: "s", Node: follower, TTLValue: time.Second})
		c.apply(follower, cmd)
		c.apply(follower, kv.Command{Op: kv.OpLock, Key: "k", Session: "s"})
		if s, err := c.Node(follower).RenewSession(t.Context(), "default", "s"); err != nil || s.Node != follower {
			t.Errorf("renewed through a follower: %+v, %v", s, err)
		}
		c.Kill(leader)
		Eventually(t, "the next leader ends the session", func() error {
			a, _, err := c.Node(follower).Read(t.Context(), "default", kv.Query{Kind: kv.QueryGet, Key: "k"}, httpapi.Default)
			if err == nil && a.Entries[0].Session != "" {
				err = errors.New("the key is locked")
			}
			return err
		})
		if _, err := c.Node(follower).RenewSession(t.Context(), "default", "s"); !errors.Is(err, httpapi.ErrNoSession) {
			t.Errorf("renewed after its end: %v", err)
		}
	})
}

// TestWaitingClients: those who wait for a change are answered when their node stops, and see a change through a node that
// does not lead.
func TestWaitingClients(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.Leader("default")
		follower := c.Follower("default")
		index := c.Put(follower, "k", "1").Index
		ask := func(index uint64) chan error {
			done := make(chan error, 1) // one answer
			go func() {
				resp, err := c.http().Get(fmt.Sprintf("http://%s/v1/kv/k?raw&index=%d", c.Node(follower).HTTPAddr(), index)) //nolint:noctx // it is answered, or the test fails
				if err == nil {
					var body []byte
					body, err = io.ReadAll(resp.Body)
					err = errors.Join(err, resp.Body.Close())
					if resp.StatusCode != http.StatusOK || string(body) != "2" {
						err = fmt.Errorf("%s, %q", resp.Status, body)
					}
				}
				done <- err
			}()
			return done
		}
		woken := ask(index)
		index = c.Put(c.Leader("default"), "k", "2").Index
		if err := <-woken; err != nil {
			t.Error(err)
		}
		waiting := ask(index)
		Eventually(t, "the request waits", func() error {
			if c.Node(follower).Waiting() == 0 {
				return errors.New("nobody waits")
			}
			return nil
		})
		c.Stop(follower)
		if err := <-waiting; err != nil {
			t.Errorf("its node stopped: %v", err)
		}
	})
}
