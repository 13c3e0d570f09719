// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/ssh"
)

// TestPinStore connects from a series of runners, which share only what the pin store has stored.
func TestPinStore(t *testing.T) {
	first, second := newKey(t), newKey(t)
	state := map[string]string{}
	for _, tc := range []struct {
		name, id, file string
		given          []string
		key            testKey
		want           error
	}{
		{name: "first use", id: "i-1", key: first},
		{name: "a changed key", id: "i-1", key: second, want: ErrHostKey},
		{name: "which a file does not excuse", id: "i-1", file: "i-1 " + second.Line(), key: second, want: ErrHostKey},
		{name: "the pinned key", id: "i-1", key: first},
		{name: "can be revoked", id: "i-1", file: "@revoked * " + first.Line(), key: first, want: ErrHostKey},
		{name: "and does not override host_keys", id: "i-1", given: []string{second.Line()}, key: first, want: ErrHostKey},
		{name: "host_keys accepts a change", id: "i-1", given: []string{second.Line()}, key: second},
		{name: "which replaces the pin", id: "i-1", key: first, want: ErrHostKey},
		{name: "also where the file is outdated", id: "i-1", file: "i-1 " + first.Line(), key: second},
		{name: "a new instance", id: "i-2", key: first},
		{name: "a key from the file, without an ID", file: "10.0.0.1 " + first.Line(), key: first},
		{name: "is pinned by address", key: second, want: ErrHostKey},
	} {
		var pins PinStore
		file := filepath.Join(t.TempDir(), "known_hosts")
		err := os.WriteFile(file, []byte(tc.file+"\n"), 0o600)
		for name, key := range state {
			err = errors.Join(err, pins.Pin(name, key))
		}
		if err != nil {
			t.Fatal(err)
		}
		keys := HostKey{Given: tc.given, Files: []string{file}, Record: true, Alias: tc.id, PinStore: &pins}
		c, err := newHostKeyCheck(Endpoint{Address: "10.0.0.1", Port: 22, HostKey: keys})
		if err != nil {
			t.Fatal(err)
		}
		err = c.judge(tc.key.Signer.PublicKey())
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.name, err, tc.want)
		}
		state[c.pinStoreName()] = pins.Key(c.pinStoreName())
	}
}

func TestPinStoreReportsAnEarlierConnection(t *testing.T) {
	var pins PinStore
	pins.put("i-1", pinStoreEntry{pinOf(newKey(t).Signer.PublicKey()), trustFile})
	err := pins.Pin("i-1", newKey(t).Line())
	if !errors.Is(err, ErrHostKey) {
		t.Errorf("got %v", err)
	}
}

func TestPinStoreAcceptsACertifiedKey(t *testing.T) {
	var pins PinStore
	authority := newKey(t)
	certificate := &ssh.Certificate{
		Key: newKey(t).Signer.PublicKey(), CertType: ssh.HostCert, ValidPrincipals: []string{"10.0.0.1"}, ValidBefore: ssh.CertTimeInfinity,
	}
	file := filepath.Join(t.TempDir(), "known_hosts")
	err := errors.Join(certificate.SignCert(rand.Reader, authority.Signer), pins.Pin("i-1", newKey(t).Line()),
		os.WriteFile(file, []byte("@cert-authority 10.0.* "+authority.Line()+"\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	keys := HostKey{Files: []string{file}, Record: true, Alias: "i-1", PinStore: &pins}
	c, err := newHostKeyCheck(Endpoint{Address: "10.0.0.1", Port: 22, HostKey: keys})
	if err == nil {
		err = c.judge(certificate)
	}
	if err != nil {
		t.Error(err)
	}
}
