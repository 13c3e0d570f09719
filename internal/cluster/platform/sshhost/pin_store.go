// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"sync"
)

// A PinStore carries host keys between runs that share no known_hosts file. The caller loads the keys of earlier runs with
// Pin, and stores those that Key returns. The zero value is ready, and safe for concurrent use.
type PinStore struct {
	mu struct {
		sync.Mutex
		entries map[string]pinStoreEntry
	}
}

type pinStoreEntry struct {
	key   pin
	trust trust
}

// trust is the reason why a key is accepted. A key replaces only one with the same or a weaker reason.
type trust int

const (
	trustFile     trust = iota + 1 // it is in a known_hosts file, possibly only since this run
	trustPinned                    // an earlier run accepted it
	trustVerified                  // the configuration lists it, or an authority has certified it
)

// pinStoreSource is the HostKeyError.Source of a pinned key.
const pinStoreSource = "pinned in the Terraform state"

// PinStoreName returns the name of a machine in a PinStore: its instance ID if it has one, and otherwise its address.
func PinStoreName(instanceID, address string, port int) string {
	return cmp.Or(instanceID, net.JoinHostPort(address, strconv.Itoa(cmp.Or(port, 22))))
}

// Pin requires a key, as Key returned it, from the named machine. It fails if this run has already trusted another key on
// first use, because that connection may still be open.
func (l *PinStore) Pin(name, key string) error {
	p, err := parsePin(key)
	if err != nil {
		return fmt.Errorf("the pinned host key of %s: %w", name, err)
	}
	was := l.put(name, pinStoreEntry{p, trustPinned})
	if was.trust == trustFile && was.key != p {
		return &HostKeyError{Address: name, Got: was.key.String(), Want: []string{key}, Source: pinStoreSource}
	}
	return nil
}

// Key returns the type and fingerprint of the named machine's key, or "" if it is unknown.
func (l *PinStore) Key(name string) string { return l.get(name).key.String() }

func (l *PinStore) get(name string) pinStoreEntry {
	if l == nil {
		return pinStoreEntry{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.entries[name]
}

// put stores e unless the previous entry, which it returns, is trusted more.
func (l *PinStore) put(name string, e pinStoreEntry) pinStoreEntry {
	if l == nil {
		return pinStoreEntry{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.entries == nil {
		l.mu.entries = map[string]pinStoreEntry{}
	}
	was := l.mu.entries[name]
	if e.trust >= was.trust {
		l.mu.entries[name] = e
	}
	return was
}
