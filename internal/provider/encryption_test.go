// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"io"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

// backupKey is an age key pair.
type backupKey struct{ identity, recipient string }

func newBackupKey(t *testing.T) *backupKey {
	t.Helper()
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	return &backupKey{id.String(), id.Recipient().String()}
}

func (k *backupKey) encrypt(t *testing.T, plain string) string {
	t.Helper()
	var file strings.Builder
	crypt, err := backupcrypt.NewEncrypter([]string{k.recipient})
	if err == nil {
		err = crypt.Encrypt(&file, func(w io.Writer) error { _, err := io.WriteString(w, plain); return err })
	}
	if err != nil {
		t.Fatal(err)
	}
	return file.String()
}

// restoreIdentity writes the identity to key.txt, and returns the attribute that reads it.
func (tf *workdir) restoreIdentity(k *backupKey) string {
	tf.file("key.txt", k.identity+"\n")
	return "\nrestore_identity = file(\"key.txt\")\n"
}
