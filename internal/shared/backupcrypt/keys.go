// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backupcrypt

import (
	"errors"
	"strings"

	"filippo.io/age"
)

// A Key decrypts snapshots. It is an Identity or a FileKey, and may be empty.
type Key interface {
	identities() ([]age.Identity, error)
}

// Identity is the text of an age identity file: secret keys and comments, one per line.
type Identity string

// String hides the keys.
func (Identity) String() string { return "(age identity)" }

// GoString hides the keys.
func (id Identity) GoString() string { return id.String() }

var errIdentity = errors.New("the identity is not valid: it must consist of AGE-SECRET-KEY- lines and comments, as age-keygen writes them")

// Check returns an error unless the identity is valid.
func (id Identity) Check() error {
	if _, err := id.identities(); err != nil {
		return errIdentity
	}
	return nil
}

func (id Identity) identities() ([]age.Identity, error) {
	if id == "" {
		return nil, ErrNoIdentity
	}
	var text strings.Builder
	for line := range strings.Lines(string(id)) {
		text.WriteString(strings.TrimSpace(line) + "\n") // a heredoc may be indented
	}
	all, err := age.ParseIdentities(strings.NewReader(text.String()))
	if err != nil {
		return nil, errIdentity // age's error may quote a part of the key
	}
	return all, nil
}

// FileKey decrypts the key of the file with this Header.
func (id Identity) FileKey(header []byte) (FileKey, error) {
	all, err := id.identities()
	if err != nil {
		return nil, err
	}
	key, err := age.DecryptHeader(header, all...)
	return key, new(source).classify(err)
}

// A FileKey decrypts one file, and no other.
type FileKey []byte

func (k FileKey) identities() ([]age.Identity, error) {
	if len(k) == 0 {
		return nil, ErrNoIdentity
	}
	return []age.Identity{age.NewInjectedFileKeyIdentity(k)}, nil
}
