// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package login verifies bearer tokens for auth methods, and decides what their binding rules grant.
//
// It stores nothing. Compiling a method contacts no server: signing keys are fetched at the first login, and cached.
package login

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/keyedsem"
)

// ErrRejected is wrapped by the errors of Verify that the bearer token causes. Any other error means that the token could
// not be checked.
var ErrRejected = errors.New("the bearer token is not valid")

func rejected(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrRejected, fmt.Errorf(format, args...))
}

// MinTokenTTL is the shortest lifetime of a token.
const MinTokenTTL = time.Minute

// An Identity is what a bearer token proves, under the names that selectors use.
type Identity struct {
	Values         map[string]string   `bexpr:"value"`
	Lists          map[string][]string `bexpr:"list"`
	ServiceAccount map[string]string   `bexpr:"serviceaccount"`
	// Subject is the issuer's name for the bearer, for the audit log. It may be empty.
	Subject string `bexpr:"-"`
}

type verifier interface {
	verify(ctx context.Context, bearer string) (Identity, error)
	// sample returns an identity with every field that a login can have.
	sample() Identity
}

// A Method is a compiled auth method. It is safe for concurrent use.
type Method struct {
	// TokenTTL is the lifetime of its tokens, or 0 if they do not expire.
	TokenTTL time.Duration
	verifier verifier
	clients  keyedsem.Queues[budget.Client]
}

// Compile validates an auth method, except for its name.
func Compile(m *api.ACLAuthMethod) (_ *Method, err error) {
	var out Method
	if m.MaxTokenTTL != "" {
		out.TokenTTL, err = time.ParseDuration(m.MaxTokenTTL)
		if err != nil || out.TokenTTL != 0 && out.TokenTTL < MinTokenTTL {
			return nil, fmt.Errorf("MaxTokenTTL %q is not a duration of at least %v", m.MaxTokenTTL, MinTokenTTL)
		}
	}
	if m.TokenLocality != "" && m.TokenLocality != "local" && m.TokenLocality != "global" {
		return nil, fmt.Errorf(`TokenLocality %q is neither "local" nor "global"`, m.TokenLocality)
	}
	switch m.Type {
	case api.AuthMethodJWT:
		out.verifier, err = newJWT(m.Config)
	case api.AuthMethodKubernetes:
		out.verifier, err = newKubernetes(m.Config)
	default:
		err = fmt.Errorf("the type %q is not supported: use %q or %q", m.Type, api.AuthMethodJWT, api.AuthMethodKubernetes)
	}
	if err != nil {
		return nil, err
	}
	return &out, nil
}

// Verify returns the identity that a bearer token proves.
func (m *Method) Verify(ctx context.Context, bearer string) (Identity, error) {
	return m.verifier.verify(ctx, bearer)
}

const (
	// maxPerClient is the number of logins of one client that a method verifies concurrently. It leaves most of
	// maxConnections to other clients.
	maxPerClient = maxConnections / 4
	// maxQueued is how long a login waits for the earlier ones of its client.
	maxQueued = 3 * remoteTimeout
)

// ErrQueued means that a login ended before it was verified.
var ErrQueued = errors.New("waiting for the earlier logins of this client")

// VerifyFor is like Verify, but a client's logins wait for each other.
func (m *Method) VerifyFor(ctx context.Context, client budget.Client, bearer string) (Identity, error) {
	queued, cancel := context.WithTimeout(ctx, maxQueued)
	defer cancel()
	release, err := m.clients.Take(queued, client, maxPerClient)
	if err != nil {
		return Identity{}, fmt.Errorf("%w, of which %d are verified concurrently: %w", ErrQueued, maxPerClient, err)
	}
	defer release()
	return m.Verify(ctx, bearer)
}

// decodeConfig refuses unknown fields unless they are empty, because Consul's client also sends the fields of the type
// oidc, with empty values.
func decodeConfig(raw json.RawMessage, config any) error {
	var fields map[string]json.RawMessage
	if len(raw) > 0 && json.Unmarshal(raw, &fields) != nil {
		return errors.New("the field Config must be a JSON object")
	}
	maps.DeleteFunc(fields, func(_ string, value json.RawMessage) bool {
		switch string(value) {
		case "null", `""`, "false", "[]", "{}":
			return true
		}
		return false
	})
	text, err := json.Marshal(fields)
	if err == nil {
		d := json.NewDecoder(bytes.NewReader(text))
		d.DisallowUnknownFields()
		err = d.Decode(config)
	}
	if err != nil {
		return fmt.Errorf("invalid Config: %w", err)
	}
	return nil
}

// maxCached bounds a Cache, which never learns that a method was deleted.
const maxCached = 1000

// A Cache keeps compiled methods, and with them their signing keys. The zero value is ready for concurrent use.
type Cache struct {
	mu      sync.Mutex
	methods map[string]cached // by name
}

type cached struct {
	definition string
	method     *Method
}

// Get is Compile, but returns the earlier result for an unchanged method.
func (c *Cache) Get(m *api.ACLAuthMethod) (*Method, error) {
	definition := m.Type + " " + m.MaxTokenTTL + " " + string(m.Config)
	c.mu.Lock()
	defer c.mu.Unlock()
	if known, ok := c.methods[m.Name]; ok && known.definition == definition {
		return known.method, nil
	}
	method, err := Compile(m)
	if err != nil {
		return nil, err
	}
	if c.methods == nil || len(c.methods) >= maxCached {
		c.methods = map[string]cached{}
	}
	c.methods[m.Name] = cached{definition, method}
	return method, nil
}
