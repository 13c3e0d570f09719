// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"encoding/base64"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestRotatedKeyringSurvivesTornFiles(t *testing.T) {
	onLAN(t, func(t *testing.T, l *lan) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		l.key = []byte("0123456789abcdef")
		retired, current := base64.StdEncoding.EncodeToString(l.key), base64.StdEncoding.EncodeToString([]byte("fedcba9876543210"))
		a, b := l.start("a", "consul"), l.start("b", "consul")
		expectMembers(t, a, 5*time.Second, "a:alive b:alive")
		change := func(op KeyOp, key string) {
			t.Helper()
			_, err := a.Keyring(op, key)
			check(err)
		}
		expectRotated := func(stage string) {
			t.Helper()
			expectMembers(t, b, 2*time.Minute, "a:alive b:alive")
			got, err := b.Keyring(ListKeys, "")
			check(err)
			if diff := cmp.Diff(map[string]int{current: 2}, got.Keys); diff != "" {
				t.Fatalf("%s: %s", stage, diff)
			}
		}
		change(InstallKey, current)
		first, err := os.Open(a.keys.path) // it stays open, so that its inode is not reused
		check(err)
		defer func() { check(first.Close()) }()
		change(UseKey, current)
		change(RemoveKey, retired)
		before, err := first.Stat()
		check(err)
		if after, err := os.Stat(a.keys.path); err != nil || os.SameFile(before, after) || after.Mode().Perm() != 0o600 {
			t.Errorf("the keyring file was overwritten in place, or is not private: %v, %v", after, err)
		}

		file := b.keys
		restart := func(path, content string) {
			b.Close()
			if path != "" {
				check(os.WriteFile(path, []byte(content), 0o600))
			}
			b = l.start("b", "consul")
		}
		restart("", "")
		expectRotated("after a restart before the keyring was saved")
		restart(file.pendingPath(), `["MDEy`)
		expectRotated("after a torn change")

		intact, err := os.ReadFile(file.path)
		check(err)
		for _, content := range []string{"", `["MDEy`, `[]`, `["MDEy"]`} {
			restart(file.path, content)
			if _, err := b.Keyring(ListKeys, ""); !errors.Is(err, ErrKeyringUnreadable) {
				t.Errorf("with the keyring %q: got %v, want %v", content, err, ErrKeyringUnreadable)
			}
		}
		check(os.WriteFile(file.path, intact, 0o600))
		expectRotated("after the file was restored")
	})
}
