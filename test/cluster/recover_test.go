// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// putPeers writes peers.json into a stopped node's raft directory and returns its path.
func (c *Cluster) putPeers(name, text string) string {
	c.tb.Helper()
	path := filepath.Join(c.Config(name).Stores[0].Path, "raft", "default", "peers.json")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.tb.Fatal(err)
	}
	return path
}

// TestMajorityGone loses two of three servers. The third is recovered with peers.json and keeps all its data, including
// after another restart. When one of the lost servers returns, it must learn that the cluster was recovered without it.
func TestMajorityGone(t *testing.T) {
	t.Parallel()
	for name, form := range map[string]string{"by ID": `[{"id": %q, "address": %q}]`, "by address": `[%[2]q]`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{})
				c.Leader("default")
				for i := range 20 {
					c.Put("a", fmt.Sprint("k", i), "v")
				}
				Eventually(t, "the surviving server to have all keys", func() error {
					if c.Get("a", "k19", node.Stale) == "" {
						return errors.New("the last key is missing")
					}
					return nil
				})
				for _, name := range c.Names() {
					c.Kill(name)
				}
				path := c.putPeers("a", fmt.Sprintf(form, "a", c.servers[0].Address))
				c.Start("a")
				c.Put("a", "after", "v")
				if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
					t.Errorf("peers.json was not removed: %v", err)
				}
				c.Stop("a")
				c.Start("a")
				for i := range 20 {
					if got := c.Get("a", fmt.Sprint("k", i), node.Consistent); got != "v" {
						t.Errorf("k%d is %q", i, got)
					}
				}
				for range 2 { // the first attempt must not leave the store locked
					if err := c.startExcluded("b"); err == nil || !strings.Contains(err.Error(), "the cluster was recovered without this server") {
						t.Errorf("starting a server that the recovery excluded: %v", err)
					}
				}
			})
		})
	}
}

// startExcluded starts a server that a recovery excluded, and returns the error with which it refuses to start or later
// exits.
func (c *Cluster) startExcluded(name string) error {
	old, err := c.TryStart(name)
	if err != nil {
		return err
	}
	err = old.Wait()
	c.nodes[name].node = nil
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	_ = old.Shutdown(ctx) // the node has already failed
	return err
}

// TestPeersAreRefused checks that an invalid peers.json is rejected and changes nothing.
func TestPeersAreRefused(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.Leader("default")
		c.Put("a", "k", "v")
		c.Stop("c")
		for text, want := range map[string]string{
			`[{"id": "c", "address": "127.0.0.1:1"`: "unexpected",
			`[]`:                                    "at least one voter",
			`[{"id": "x", "address": "127.0.0.1:1"}]`:                                                        "no server of this partition",
			`[{"id": "a", "address": "127.0.0.1:1"}]`:                                                        "this server, c, is not in it",
			`[{"id": "c", "address": "127.0.0.1:1", "non_voter": true}]`:                                     "at least one voter",
			fmt.Sprintf(`[{"id": "c", "address": %q}, {"id": "c", "address": "x:1"}]`, c.servers[2].Address): "duplicate",
			fmt.Sprintf(`[{"id": "c", "address": %q}]`, c.servers[2].Address):                                "it omits servers that are running: a, b",
		} {
			path := c.putPeers("c", text)
			if _, err := c.TryStart("c"); !errors.Is(err, node.ErrPeers) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v", text, err)
			}
			if err := os.Remove(path); err != nil {
				t.Error(err)
			}
		}
		c.Start("c")
		c.Put("c", "k", "w")
	})
}
