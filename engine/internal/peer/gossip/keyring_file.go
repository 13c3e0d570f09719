// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A keyring that was changed is stored as a JSON list of base64 keys, the primary one first. The file's name identifies
// the configured key, so that a new key in the configuration replaces the keyring.
//
// serf overwrites its file in place, does not sync it, and has no hook for changes. So it writes a pending file, which
// lets it report a failing disk and outlasts a crash of the process. The pool then replaces the keyring file atomically.
const (
	keyringPrefix = "gossip-keyring-"
	pendingSuffix = ".pending"
)

// ErrKeyringUnreadable means that the node does not gossip because it cannot read its stored keyring. It does not fall back
// to the configured key, which may have been retired.
var ErrKeyringUnreadable = errors.New("the stored gossip keyring cannot be read")

// keyringFile stores the keyring of a pool. A nil keyringFile stores nothing.
type keyringFile struct {
	path string
	ring *memberlist.Keyring

	mu struct {
		sync.Mutex
		saved [][]byte // what the next start reads without the pending file
	}
}

// StoredKeys returns the keys with which a pool would start, the primary one first. It changes no file, and dir may be empty.
func StoredKeys(dir string, configured []byte) ([][]byte, error) {
	if dir == "" {
		return [][]byte{configured}, nil
	}
	f, err := loadKeyring(dir, configured, hclog.NewNullLogger())
	if err != nil {
		return nil, err
	}
	return f.ring.GetKeys(), nil
}

// loadKeyring reads the keyring that descends from the configured key. If no keyring was stored, the keyring consists of
// the configured key alone.
func loadKeyring(dir string, configured []byte, log hclog.Logger) (*keyringFile, error) {
	sum := sha256.Sum256(configured)
	name := fmt.Sprintf("%s%x.json", keyringPrefix, sum[:4])
	f := &keyringFile{path: filepath.Join(dir, name)}

	ring, err := readKeyring(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		ring, err = memberlist.NewKeyring(nil, configured)
	}
	if err == nil {
		f.mu.saved = slices.Clone(ring.GetKeys())
	}
	switch pending, pendingErr := readKeyring(f.pendingPath()); {
	case pendingErr == nil:
		ring = pending
	case err != nil:
		return nil, fmt.Errorf("%w: %s: %w. Copy the file from another node. Alternatively, delete it, set encrypt to the primary key that holdfast keyring -list shows, and restart",
			ErrKeyringUnreadable, f.path, err)
	case !errors.Is(pendingErr, fs.ErrNotExist):
		log.Warn("the last change of the gossip keyring was interrupted and is not in effect on this node: repeat it", "file", f.pendingPath(), "error", pendingErr)
	}
	f.ring = ring
	return f, nil
}

// openKeyring is loadKeyring, and deletes the keyrings of other configured keys.
func openKeyring(dir string, configured []byte, log hclog.Logger) (*keyringFile, error) {
	_ = vfs.OS{}.MkdirAll(dir) // a change of the keyring reports the failure
	f, err := loadKeyring(dir, configured, log)
	if err != nil {
		return nil, err
	}
	name := filepath.Base(f.path)
	entries, _ := os.ReadDir(dir) // after an error, old keyring files remain, but they are never used
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), keyringPrefix) && !strings.HasPrefix(e.Name(), name) {
			log.Warn("deleting a gossip keyring because encrypt has changed", "file", e.Name())
			_ = vfs.OS{}.Remove(filepath.Join(dir, e.Name())) // if this fails, the file remains but is never used
		}
	}
	return f, nil
}

func readKeyring(name string) (*memberlist.Keyring, error) {
	text, err := vfs.OS{}.ReadFile(name)
	if err != nil {
		return nil, err
	}
	var keys [][]byte
	if json.Unmarshal(text, &keys) != nil || len(keys) == 0 {
		return nil, errors.New("it is not a list of keys")
	}
	return memberlist.NewKeyring(keys, keys[0])
}

func (f *keyringFile) pendingPath() string { return f.path + pendingSuffix }

// save makes the keys durable if they have changed. It waits for as long as the disk does.
func (f *keyringFile) save() error {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for { // repeat, because a change during the write loses its pending file and must be written too
		keys := slices.Clone(f.ring.GetKeys())
		if slices.EqualFunc(keys, f.mu.saved, bytes.Equal) {
			return nil
		}
		text, err := json.Marshal(keys)
		if err != nil {
			return err
		}
		disk := vfs.OS{}
		if err := vfs.WriteFileAtomic(disk, f.path, text); err != nil {
			return err
		}
		if err := disk.Remove(f.pendingPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := disk.SyncDir(filepath.Dir(f.path)); err != nil {
			return err
		}
		f.mu.saved = keys
	}
}

// saveKeys saves the changes that other nodes request, until the pool is closed.
func (p *Pool) saveKeys() {
	for failed := false; p.pause(p.cfg.Probe); {
		err := p.keys.save()
		if err != nil && !failed {
			p.log.Error("could not save the gossip keyring: retrying", "error", err)
		}
		failed = err != nil
	}
}
