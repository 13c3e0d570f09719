// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// TokenKind names one of a node's own tokens, as in acl.tokens and /v1/agent/token/.
type TokenKind string

// The kinds of agent tokens.
const (
	TokenDefault      TokenKind = "default"
	TokenAgent        TokenKind = "agent"
	TokenRecovery     TokenKind = "agent_recovery"
	TokenDNS          TokenKind = "dns"
	TokenRegistration TokenKind = "config_file_service_registration"
	TokenReplication  TokenKind = "replication"
)

// ParseTokenKind accepts the names of the kinds, and Consul's earlier names for them.
func ParseTokenKind(name string) (TokenKind, bool) {
	switch kind := TokenKind(name); kind {
	case TokenDefault, TokenAgent, TokenRecovery, TokenDNS, TokenRegistration, TokenReplication:
		return kind, true
	case "acl_token":
		return TokenDefault, true
	case "acl_agent_token":
		return TokenAgent, true
	case "agent_master", "acl_agent_master_token":
		return TokenRecovery, true
	case "acl_replication_token":
		return TokenReplication, true
	}
	return "", false
}

// TokensFile holds the tokens that were set through the API, if Config.PersistTokens is set:
//
//	{"version": 1, "tokens": {"default": "SECRET"}}
const TokensFile = "acl-tokens.json"

var tokensFile = statefile.File[tokensRecord]{
	Name: TokensFile, Encoding: statefile.Checked, CreatesDir: true,
	Version: 1, VersionOf: func(v *tokensRecord) *int { return &v.Version },
}

type tokenSet = map[TokenKind]string

type tokensRecord struct {
	Version int      `json:"version"`
	Tokens  tokenSet `json:"tokens"`
}

// agentTokens are the tokens of a running node. All copies of its Config share them.
type agentTokens struct {
	current atomic.Pointer[tokenSet] // mu.set takes precedence over mu.configured; readers never wait for the disk

	mu struct {
		sync.Mutex
		configured, set tokenSet
		declaredDNS     string
		dir             string // of TokensFile; empty without persistence
	}
}

func (t *agentTokens) publishLocked() {
	all := maps.Clone(t.mu.configured)
	maps.Copy(all, t.mu.set)
	if t.mu.declaredDNS != "" {
		all[TokenDNS] = t.mu.declaredDNS
	}
	t.current.Store(&all)
}

// Start lets the tokens change while the node runs. Copies of the Config that are made afterwards see the changes.
func (c *Config) Start() {
	if c.tokens == nil {
		c.tokens = &agentTokens{}
		c.ReloadTokens(c)
	}
}

// Continue is Start for a node that restarts within its process. It keeps the tokens that were set through the API of former.
func (c *Config) Continue(former *Config) {
	c.tokens = former.tokens
	c.ReloadTokens(c)
}

// LoadTokens enables persistence in a directory, if it is configured. It requires Start.
func (c *Config) LoadTokens(dir string) error {
	if !c.PersistTokens || dir == "" {
		return nil
	}
	record, _, err := tokensFile.Load(dir)
	switch {
	case errors.Is(err, statefile.ErrVersion):
		return fmt.Errorf("%w: upgrade it, or delete the file", err)
	case err != nil:
		return fmt.Errorf("reading the agent tokens: %w: delete the file, and set the tokens again", err)
	}
	t := c.tokens
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.dir, t.mu.set = dir, record.Tokens
	t.publishLocked()
	t.dropReplacedLocked()
	return nil
}

// ReloadTokens applies the agent tokens of a reloaded configuration. A token that was set through the API remains, unless
// it is not persisted and the configuration changes the token of that kind. It requires Start.
func (c *Config) ReloadTokens(next *Config) {
	t := c.tokens
	t.mu.Lock()
	defer t.mu.Unlock()
	configured := next.configured()
	if t.mu.dir == "" {
		maps.DeleteFunc(t.mu.set, func(kind TokenKind, _ string) bool { return configured[kind] != t.mu.configured[kind] })
	}
	t.mu.configured = configured
	t.mu.declaredDNS = next.DeclaredDNSToken
	t.publishLocked()
	t.dropReplacedLocked()
}

// ErrDeclared is returned by SetToken for the DNS token if Config.DeclaredDNSToken is set.
var ErrDeclared = errors.New("the cluster's configuration declares this token: change dns_token there, and apply")

// SetToken replaces a token. If it cannot be persisted, nothing changes. It requires Start.
func (c *Config) SetToken(kind TokenKind, secret string) error {
	t := c.tokens
	t.mu.Lock()
	defer t.mu.Unlock()
	if kind == TokenDNS && t.mu.declaredDNS != "" {
		return ErrDeclared
	}
	return t.updateLocked(func(set tokenSet) { set[kind] = secret })
}

// APITokens returns the tokens that were set through the API. It requires Start.
func (c *Config) APITokens() map[TokenKind]string {
	t := c.tokens
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.mu.set)
}

// ReplaceAPITokens replaces all tokens that were set through the API, but omits the DNS token if one is declared. It writes
// nothing if they are equal. It requires Start.
func (c *Config) ReplaceAPITokens(tokens map[TokenKind]string) error {
	t := c.tokens
	t.mu.Lock()
	defer t.mu.Unlock()
	next := maps.Clone(tokens)
	if t.mu.declaredDNS != "" {
		delete(next, TokenDNS)
	}
	if maps.Equal(next, t.mu.set) {
		return nil
	}
	return t.updateLocked(func(set tokenSet) {
		clear(set)
		maps.Copy(set, next)
	})
}

// dropReplacedLocked forgets a DNS token that the declared one replaces, so that removing the declaration does not revive it.
func (t *agentTokens) dropReplacedLocked() {
	if t.mu.declaredDNS != "" && t.mu.set[TokenDNS] != "" {
		// After a failure the declared token still takes precedence, and the next reload or start tries again.
		_ = t.updateLocked(func(set tokenSet) { delete(set, TokenDNS) })
	}
}

// updateLocked edits and persists the tokens that were set through the API.
func (t *agentTokens) updateLocked(edit func(tokenSet)) error {
	set := tokenSet{}
	maps.Copy(set, t.mu.set)
	edit(set)
	if t.mu.dir != "" {
		if err := tokensFile.Save(t.mu.dir, tokensRecord{Tokens: set}); err != nil {
			return fmt.Errorf("persisting the token: %w", err)
		}
	}
	t.mu.set = set
	t.publishLocked()
	return nil
}

func (c *Config) configured() tokenSet {
	return tokenSet{
		TokenDefault: c.DefaultToken, TokenAgent: c.AgentToken, TokenRecovery: c.RecoveryToken, TokenDNS: c.DNSToken, TokenRegistration: c.RegistrationToken,
	}
}

// IsConfiguredRecovery reports whether a secret is the recovery token of the most recently loaded configuration. One that was
// set through the API does not count. It may wait for SetToken.
func IsConfiguredRecovery(c *Config, secret string) bool {
	t := c.tokens
	if t == nil {
		return sameSecret(c.RecoveryToken, secret)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return sameSecret(t.mu.configured[TokenRecovery], secret)
}

func (c *Config) current() tokenSet {
	if c.tokens != nil {
		return *c.tokens.current.Load()
	}
	return c.configured()
}

// Token returns the secret that the node uses now. As in Consul, the default token stands in for any other except the
// recovery token. The empty string selects the anonymous token.
func (c *Config) Token(kind TokenKind) string {
	tokens := c.current()
	if secret := tokens[kind]; secret != "" || kind == TokenRecovery {
		return secret
	}
	return tokens[TokenDefault]
}

// ServiceToken returns the secret for a service that has no token of its own, and its kind. configured means that a
// configuration file defines the service.
//
// The order is Consul's. The agent token comes last, where Consul would use the anonymous token: it usually permits no service,
// and must not displace a default token that does.
func (c *Config) ServiceToken(configured bool) (string, TokenKind) {
	tokens := c.current()
	if configured {
		for _, kind := range []TokenKind{TokenRegistration, TokenDefault, TokenAgent} {
			if tokens[kind] != "" {
				return tokens[kind], kind
			}
		}
	}
	return tokens[TokenDefault], TokenDefault
}

const maxSecret = 512

// ErrMalformed describes a secret that is not WellFormed.
var ErrMalformed = fmt.Errorf("the token must be one line of at most %d bytes", maxSecret)

// WellFormed reports whether a secret can be sent in a request's header.
func WellFormed(secret string) bool {
	return len(secret) <= maxSecret && !strings.ContainsFunc(secret, unicode.IsControl)
}
