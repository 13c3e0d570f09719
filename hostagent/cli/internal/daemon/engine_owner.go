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
)

// An ownerToken is the secret in a file that only the machine's owner writes: the agent, which gives it to whoever may speak to it.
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
	// ownerAgain is after how long the file is looked at again for a secret that is none.
	ownerAgain = time.Second
	// ownerWait is how long a request waits for that: the file's disk may hang.
	ownerWait = 200 * time.Millisecond
)

// ownerTokenBeside is that of an engine whose first configuration file is given; nil without one.
func ownerTokenBeside(files []string) func(secret string) bool {
	if len(files) == 0 {
		return nil
	}
	t := &ownerToken{path: filepath.Join(filepath.Dir(files[0]), agentapi.EngineTokenFile)}
	return t.is
}

func (t *ownerToken) is(secret string) bool {
	if t.matches(secret) {
		return true
	}
	t.mu.Lock()
	if t.mu.busy || time.Since(t.mu.read) < ownerAgain {
		t.mu.Unlock()
		return false
	}
	t.mu.busy = true
	t.mu.Unlock()
	done := make(chan struct{}) // closed when the file was read
	go func() {
		defer close(done)
		b, err := os.ReadFile(t.path)
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.mu.busy, t.mu.read = false, time.Now(); err == nil || os.IsNotExist(err) {
			t.mu.secret = strings.TrimSpace(string(b))
		}
	}()
	select {
	case <-done:
	case <-time.After(ownerWait):
	}
	return t.matches(secret)
}

func (t *ownerToken) matches(secret string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.secret != "" && subtle.ConstantTimeCompare([]byte(t.mu.secret), []byte(secret)) == 1
}
