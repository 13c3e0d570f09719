// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package views

import (
	"sync"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

// maxBodies limits the responses that a Content retains.
const maxBodies = 4

// Content is one state of a view. It is immutable apart from its cache, and shared by the tokens that see the same.
type Content struct {
	// List is empty in a view of keys, and Keys in any other. Digest is that of the one in use.
	*viewproto.List
	Keys   *viewproto.KeyList
	Digest viewproto.Digest

	// Version identifies the list among all of a Store, and is greater for later ones. Key is the same for the lists that
	// succeed each other, so that a cache can replace one by the next.
	Key     string
	Version uint64

	bodyBytes atomic.Int64
	mu        struct {
		sync.Mutex
		bodies map[string]*memo.Body
	}
}

func (c *Content) bytes() int {
	return c.Bytes + itemBytes*c.Items.Len() + c.Keys.Memory() + int(c.bodyBytes.Load())
}

func (c *Content) empty() bool {
	return c.Digest == viewproto.Empty.Digest || c.Digest == viewproto.NoKeys.Digest
}

// Body returns a response that is built once for each form. Unlike one in the node's cache, it is released together with the
// content, so a value does not outlive the permission to read it.
//
// If the response is missing, Body calls awaitTurn before build. It holds no lock meanwhile, so other readers do not wait too.
func (c *Content) Body(form string, awaitTurn func() error, build func() (*memo.Body, error)) (*memo.Body, error) {
	c.mu.Lock()
	known := c.mu.bodies[form]
	c.mu.Unlock()
	if known != nil {
		return known, nil
	}
	if err := awaitTurn(); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if body := c.mu.bodies[form]; body != nil {
		return body, nil
	}
	body, err := build()
	if err != nil {
		return nil, err
	}
	if c.mu.bodies == nil || len(c.mu.bodies) == maxBodies {
		c.mu.bodies = map[string]*memo.Body{}
		c.bodyBytes.Store(0)
	}
	c.mu.bodies[form] = body
	c.bodyBytes.Add(int64(len(form) + body.Size()))
	return body, nil
}
