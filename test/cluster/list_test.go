// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// listed lists the keys under "list/" and counts the values that start with word. If between is not nil, it is called
// once, after the first page. The list must have at least two pages.
func listed(t *testing.T, n *node.Node, how node.Consistency, word string, between func()) (int, error) {
	t.Helper()
	found, pieces := 0, 0
	err := n.List(t.Context(), "default", kv.Query{Kind: kv.QueryList, Key: "list/"}, how, func(a kv.Answer, _ node.Meta) error {
		for _, e := range a.Entries {
			if bytes.HasPrefix(e.Value, []byte(word)) {
				found++
			}
		}
		if pieces++; pieces == 1 && between != nil {
			between()
		}
		return nil
	})
	if err == nil && pieces < 2 {
		t.Errorf("the list had %d pages, want at least 2", pieces)
	}
	return found, err
}

const listKeys = 20

func putList(c *Cluster, name, word string) {
	for i := range listKeys {
		c.Put(name, fmt.Sprint("list/", i), word+string(make([]byte, 10_000)))
	}
}

// TestListWhileASnapshotIsInstalled replaces a follower's entire state while it serves a stale list. The list must
// still reflect the old state.
func TestListWhileASnapshotIsInstalled(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const trailing = 5
		c := New(t, Options{Configure: func(c *node.Config) {
			c.Timing.SnapshotThreshold, c.Timing.TrailingLogs, c.Timing.SnapshotInterval = 20, trailing, 20*time.Millisecond
		}})
		leader := c.Leader("default")
		behind := c.Follower("default")
		putList(c, leader, "old")
		Eventually(t, "the follower to have the list", func() error {
			if got := c.Get(behind, fmt.Sprint("list/", listKeys-1), node.Stale); got == "" {
				return errors.New("not yet")
			}
			return nil
		})
		has := c.Node(behind).Stores().Stores[0].Partitions[0].LastIndex
		c.Isolate(behind, true)
		leader = c.LeaderOther("default", behind)
		for range 3 {
			putList(c, leader, "new")
		}
		Eventually(t, "the log that the follower misses to be compacted away", func() error {
			found, err := filepath.Glob(filepath.Join(c.Config(leader).Stores[0].Path, "raft/default/snapshots/*-*-*"))
			if err != nil {
				return err
			}
			for _, dir := range found {
				var term, index uint64
				if _, err := fmt.Sscanf(filepath.Base(dir), "%d-%d-", &term, &index); err == nil && index > has+2*trailing {
					return nil
				}
			}
			return fmt.Errorf("snapshots %q, the follower has entry %d", found, has)
		})
		n, err := listed(t, c.Node(behind), node.Stale, "old", func() {
			c.Isolate(behind, false)
			Eventually(t, "the follower to catch up", func() error {
				if got := c.Get(behind, fmt.Sprint("list/", listKeys-1), node.Stale); got[:3] != "new" {
					return fmt.Errorf("got %q", got[:3])
				}
				return nil
			})
		})
		if err != nil || n != listKeys {
			t.Errorf("the in-flight list has %d of %d old values: %v", n, listKeys, err)
		}
		if n, err := listed(t, c.Node(behind), node.Stale, "new", nil); err != nil || n != listKeys {
			t.Errorf("the next list has %d of %d new values: %v", n, listKeys, err)
		}
	})
}

// TestListWhileTheLeaderChanges stops the leader in the middle of a list that is read through a follower. That list
// must be reported as truncated, and the next one must be complete.
func TestListWhileTheLeaderChanges(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		putList(c, c.Leader("default"), "v")
		var through string
		for stopped := false; !stopped; {
			leader := c.Leader("default")
			through = c.Follower("default")
			_, err := listed(t, c.Node(through), node.Default, "v", func() {
				if State(c.Node(leader), "default") == "Leader" { // on a busy machine another node may lead by now
					c.Stop(leader)
					stopped = true
				}
			})
			if stopped && !errors.Is(err, node.ErrCutOff) {
				t.Errorf("interrupted list: got %v, want ErrCutOff", err)
			}
		}
		for _, how := range []node.Consistency{node.Default, node.Consistent} {
			if n, err := listed(t, c.Node(through), how, "v", nil); err != nil || n != listKeys {
				t.Errorf("consistency %d: %d of %d values: %v", how, n, listKeys, err)
			}
		}
	})
}
