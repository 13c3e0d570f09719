// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"errors"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Product is what a Source or Target is.
type Product string

// The products.
const (
	Consul   Product = "Consul"
	Holdfast Product = "Holdfast"
	File     Product = "a Consul snapshot"
)

// Info describes a Source or Target. Only a Holdfast cluster fills in all of State. Other products set only Datacenter,
// ACL and Enforces.
type Info struct {
	Product Product
	migrateproto.State
	// Notes describe data that is never copied.
	Notes []string
	// TokenHash is the hash of the token with which the migration accesses the cluster.
	TokenHash string
	// Sealed means that the server of Consul that has responded refuses reads.
	Sealed bool
}

// Name identifies the cluster to a person.
func (i *Info) Name() string {
	if i.Datacenter == "" || i.Product == File {
		return string(i.Product)
	}
	return string(i.Product) + " " + i.Datacenter
}

// origin names the cluster that the data comes from. For a snapshot, that is the Consul datacenter that saved it, if
// the snapshot records one.
func (i *Info) origin() string {
	if i.Product == File && i.Datacenter != "" {
		return (&Info{Product: Consul, State: i.State}).Name()
	}
	return i.Name()
}

// A Source is a cluster or snapshot that a migration reads. All reads are consistent, and fail if they cannot return
// everything.
type Source interface {
	Describe(ctx context.Context) (Info, error)
	// KeyIndex returns a number that changes whenever a key does.
	KeyIndex(ctx context.Context) (uint64, error)
	// Keys calls fn for every key of one consistent state of the source. fn may retain the key.
	Keys(ctx context.Context, fn func(*migrateproto.Key) error) error
	// Tables returns all data other than keys. Callers must not modify what the returned objects point to.
	Tables(ctx context.Context) (migrateproto.Tables, error)
	// Unstorable returns for each object of another cluster why the source could not hold it, or "".
	Unstorable(ctx context.Context, objects []migrateproto.Object) ([]string, error)
	// Index returns the highest index that the reads so far have shown.
	Index() uint64
}

// A Target is a cluster that a migration writes to. Concurrent calls of Apply are safe if they change different keys.
type Target interface {
	Source
	// Checksum returns a checksum of all keys, except the unsupported ones.
	Checksum(ctx context.Context) (migrateproto.Checksum, error)
	// Check returns for each object why it cannot be written, or "". Tables must have been called.
	Check(ctx context.Context, objects []migrateproto.Object) ([]string, error)
	Apply(ctx context.Context, c *migrateproto.Changes) error
	// SetSecretStorage sets acl.secret_storage. It does nothing for Consul, which always stores secrets.
	SetSecretStorage(ctx context.Context, value string) error
	// Begin closes the target to clients until Complete. It returns nil for a target that cannot be closed.
	Begin(ctx context.Context, b migrateproto.Begin) (*migrateproto.Pending, error)
	Complete(ctx context.Context, c migrateproto.Complete) error
}

// ErrNotHoldfast means that a cluster lacks the routes of a migration.
var ErrNotHoldfast = errors.New("the cluster is not Holdfast")

// ConnectHoldfast returns the Holdfast cluster at the addresses of cfg, of which it uses Addresses, TLS and Header. The caller must
// call done.
func ConnectHoldfast(ctx context.Context, cfg api.Config) (t Target, info Info, done func(), err error) {
	t, info, done, err = connect(ctx, cfg, func(c *client) Target { return &holdfast{client: c} })
	if hasStatus(err, http.StatusNotFound) {
		err = ErrNotHoldfast
	}
	return t, info, done, err
}

// Connect is like ConnectHoldfast for a cluster that may also be Consul.
func Connect(ctx context.Context, cfg api.Config) (t Target, info Info, done func(), err error) {
	if t, info, done, err = ConnectHoldfast(ctx, cfg); errors.Is(err, ErrNotHoldfast) {
		return connect(ctx, cfg, func(c *client) Target {
			c.marked = true
			return &consul{client: c}
		})
	}
	return t, info, done, err
}

func connect(ctx context.Context, cfg api.Config, product func(*client) Target) (t Target, info Info, done func(), err error) {
	c, err := newClient(cfg)
	if err != nil {
		return nil, Info{}, nil, err
	}
	t = product(c)
	for range cfg.Addresses { // a failure selects the next address
		if info, err = t.Describe(ctx); !errors.As(err, new(transientError)) {
			break
		}
	}
	if err != nil {
		c.http.CloseIdleConnections()
		return nil, Info{}, nil, err
	}
	return t, info, c.http.CloseIdleConnections, nil
}
