// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"strings"
	"testing"
)

const observerKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"

func TestObserverKeys(t *testing.T) {
	for key, valid := range map[string]bool{
		observerKey:                       true,
		observerKey + " ci@example.com\n": true,
		observerKey + " ci\r\n":           true,
		"":                                false,
		"observer.pub":                    false,
		"pty " + observerKey:              false,
		observerKey + "\n" + observerKey:  false,
		"ssh-rsa " + strings.Fields(observerKey)[1]:   false,
		"-----BEGIN OPENSSH PRIVATE KEY-----\nhunter": false,
	} {
		problems := Options{ObserverKeys: []string{observerKey, key}}.Problems()
		if (len(problems) == 0) != valid || !valid && (problems[0].Field != "observer_keys" || strings.Contains(problems[0].Error(), "hunter")) {
			t.Errorf("%q: %v", key, problems)
		}
	}
}

func FuzzPublicKey(f *testing.F) {
	f.Add(observerKey + " ci\n")
	f.Fuzz(func(t *testing.T, key string) {
		if isPublicKey(key) && strings.ContainsAny(strings.TrimSpace(key), "\r\n\x00") {
			t.Errorf("%q is not one line", key)
		}
	})
}
