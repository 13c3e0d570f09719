// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"crypto/subtle"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// An ownerToken caches the secret that identifies the machine's owner. The agent writes it to a file, and returns it to
// any caller that can access the agent's socket.
type ownerToken struct {
	path string
	mu   struct {
		sync.Mutex
		secret string
		read   time.Time
		busy   bool
	}
}

const (
	// ownerRereadInterval is the minimum interval between rereads of the file, which a mismatched secret triggers.
	ownerRereadInterval = time.Second
	// ownerWait limits how long a request waits for a reread, because the file's disk may hang.
	ownerWait = 200 * time.Millisecond
)

// loadOwnerToken reads the first token file that is next to a configuration file, or in a configuration directory. A host agent
// thus stays the owner if a drop-in rearranges the command line. Without such a file, it expects one next to the first
// configuration file, and returns nil if files is empty.
func loadOwnerToken(files, dirs []string) *ownerToken {
	var places []string
	for _, file := range files {
		places = append(places, filepath.Dir(file))
	}
	for _, dir := range append(places, dirs...) {
		t := &ownerToken{path: filepath.Join(dir, agentapi.EngineTokenFile)}
		if t.load(); t.mu.secret != "" {
			return t
		}
	}
	if len(places) == 0 {
		return nil
	}
	return &ownerToken{path: filepath.Join(places[0], agentapi.EngineTokenFile)}
}

// mayBeOwner excludes ACL tokens, which are UUIDs. Every request with a token is checked, and must not wait for the boot disk.
func mayBeOwner(secret string) bool { return !uuids.Valid(secret) }

// is reports whether a secret is the token.
func (t *ownerToken) is(secret string) bool {
	return t.check(secret, func(owner agentapi.EngineToken) string { return owner.Token })
}

// isStatusKey reports whether a key is derived from the token.
func (t *ownerToken) isStatusKey(key string) bool {
	return t.check(key, agentapi.EngineToken.StatusKey)
}

// check compares a secret with a form of the token, and reads the file again after a mismatch.
func (t *ownerToken) check(secret string, form func(agentapi.EngineToken) string) bool {
	if t.matches(secret, form) {
		return true
	}
	done := t.refresh()
	if done == nil || !mayBeOwner(secret) {
		return false
	}
	select {
	case <-done:
	case <-time.After(ownerWait):
	}
	return t.matches(secret, form)
}

// refresh reads the file in the background, and returns a channel that is closed afterwards. It returns nil if the file
// was read recently, or if a read is blocked.
func (t *ownerToken) refresh() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.busy || time.Since(t.mu.read) < ownerRereadInterval {
		return nil
	}
	t.mu.busy = true
	done := make(chan struct{})
	go func() { // exits when the disk responds
		defer close(done)
		t.load()
		t.mu.Lock()
		defer t.mu.Unlock()
		t.mu.busy, t.mu.read = false, time.Now()
	}()
	return done
}

// load reads the file. If that fails, the previous secret remains valid.
func (t *ownerToken) load() {
	b, err := os.ReadFile(t.path)
	if err == nil || os.IsNotExist(err) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.mu.secret = strings.TrimSpace(string(b))
	}
}

func (t *ownerToken) matches(secret string, form func(agentapi.EngineToken) string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.secret != "" && subtle.ConstantTimeCompare([]byte(form(agentapi.EngineToken{Token: t.mu.secret})), []byte(secret)) == 1
}
