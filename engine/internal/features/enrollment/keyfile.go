// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enrollment

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// KeyFile, in a server's first store, has the key of its authority as PKCS #8 in PEM. Only its owner can read it.
const KeyFile = "authority.key"

// A heldKey is the key of this server's authority. The zero value is no key.
type heldKey struct {
	id  string
	key *ecdsa.PrivateKey
}

// readKey returns no key if the file is missing or damaged, because the server then creates another authority. A failed read
// shows neither, so it is an error.
func readKey(dir string) (heldKey, error) {
	text, err := vfs.OS{}.ReadFile(filepath.Join(dir, KeyFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return heldKey{}, fmt.Errorf("reading the key of its authority: %w: if that persists, delete the file to create another authority", err)
	}
	return parseKey(text), nil
}

// parseKey returns no key unless text has a valid one.
func parseKey(text []byte) heldKey {
	block, _ := pem.Decode(text)
	if block == nil {
		return heldKey{}
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	key, ok := parsed.(*ecdsa.PrivateKey)
	if err != nil || !ok {
		return heldKey{}
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return heldKey{}
	}
	return heldKey{id: enrollproto.KeyID(public), key: key}
}

// writeKey replaces the file atomically and durably.
func writeKey(dir string, key *ecdsa.PrivateKey) error {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, KeyFile)
	if err := vfs.WriteFileAtomic(vfs.OS{}, path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})); err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return nil
}
