// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package keys manages the keys of holdfast_kv and holdfast_kv_prefix. The resources only convert between it and their attributes.
//
// Every write is a check-and-set on the version that the plan has shown, so it never discards another client's later write. A
// resource adopts an existing key that has the configured value, or that is unchanged since the cluster's initial restore.
//
// An adoption, like the first apply after an import, creates the key again in one transaction, and then writes it. A destruction
// leaves a key that shows those two steps, or that has its value under a new version. A key thus survives its move to another
// resource in either order, even if that one changes it, and a different process destroys the former resource later (ceded.go).
// Package ownership has the rules for the plan.
//
// A key that is held as a lock is neither deleted nor overwritten. Acquiring a lock gives its key a new version, so the check-and-set
// makes that check atomic. A prefix ignores the keys of locks that it does not declare, so that its plan converges while they are in use.
package keys

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/ownership"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/runname"
)

// Scope is the key that a resource owns, or the prefix.
type Scope struct {
	Target    env.Target
	Partition string
	Name      string
	Prefix    bool
}

// Value is what a configuration declares for a key.
type Value struct {
	Data []byte
	// Flags is nil if the key keeps its flags.
	Flags *uint64
	// Keep means that the key keeps its data.
	Keep bool
	// Unknown means that the plan does not know the value.
	Unknown bool
}

// equals reports whether a key is known to have the value.
func (v Value) equals(pair api.KVPair) bool {
	return !v.Keep && !v.Unknown && bytes.Equal(v.Data, pair.Value) && v.flagsFor(pair) == pair.Flags
}

func (v Value) flagsFor(pair api.KVPair) uint64 {
	if v.Flags == nil {
		return pair.Flags
	}
	return *v.Flags
}

// Held is what a state records about a key.
type Held struct {
	// Index is the version that the plan has shown, or 0 if Terraform has withheld it.
	Index uint64
	Data  []byte
	// Hidden means that the state lacks the data.
	Hidden bool
	// Undeclared marks a key that another client has added to a prefix.
	Undeclared bool
}

// Change is one step of an apply. Its maps are by whole key.
type Change struct {
	Scope
	// Had is nil for a creation.
	Had map[string]Held
	// Want is nil for a destruction.
	Want map[string]Value
	// Ceded is set for a destruction.
	Ceded Ceded
	// Imported is set for the first update after an import, which adopts the keys.
	Imported bool
}

func (s Scope) object(clusterID, key string) ownership.Object {
	return ownership.Object{ClusterID: clusterID, Kind: ownership.KeyKind, Partition: s.Partition, Name: key}
}

// Connect returns a client with which Read can be called.
func (s Scope) Connect(ctx context.Context, e *env.Env) (*api.Client, error) {
	if s.Prefix && e.HidesValues(s.Target) {
		return nil, errListsHidden
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c, err := e.Client(ctx, s.Target)
	if err != nil {
		return nil, err
	}
	c.SetRun(runname.OfParent("terraform"))
	if s.Prefix {
		c.AuthorizeAll()
	}
	return c, nil
}

// Read returns the keys that the scope has now.
func (s Scope) Read(ctx context.Context, c *api.Client) ([]api.KVPair, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	how := api.Read{Consistency: api.Consistent, Partition: s.Partition}
	if s.Prefix {
		return List(ctx, c, s.Name, how)
	}
	pair, _, err := c.Get(ctx, s.Name, how)
	if errors.Is(err, api.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return []api.KVPair{pair}, nil
}

// read is Read without the keys of locks that the change neither knows nor wants.
func (c Change) read(ctx context.Context, client *api.Client) ([]api.KVPair, error) {
	current, err := c.Read(ctx, client)
	return slices.DeleteFunc(current, func(pair api.KVPair) bool {
		_, wanted := c.Want[pair.Key]
		_, known := c.Had[pair.Key]
		return c.Prefix && pair.IsLock() && !wanted && !known
	}), err
}

// Fetch is Connect and Read.
func (s Scope) Fetch(ctx context.Context, e *env.Env) ([]api.KVPair, error) {
	c, err := s.Connect(ctx, e)
	if err != nil {
		return nil, err
	}
	return s.Read(ctx, c)
}
