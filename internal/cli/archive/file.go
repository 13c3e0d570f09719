// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package archive finds and opens the snapshots and backups that commands read.
package archive

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// MaxKeyFile limits the size of a file with age keys.
const MaxKeyFile = 1 << 20

// IdentityFile is the flag -identity-file. No flag takes the key itself, which would show in the process list.
type IdentityFile string

// Define defines the flag.
func (f *IdentityFile) Define(flags *flag.FlagSet) {
	flags.StringVar((*string)(f), "identity-file", "", "age identity `file` that decrypts the snapshot, if it is encrypted")
}

// Read returns the empty identity if the flag is not set.
func (f *IdentityFile) Read() (backupcrypt.Identity, error) {
	switch {
	case *f == "":
		return "", nil
	case strings.Contains(string(*f), "AGE-SECRET-KEY-"): // the error from opening it as a file would print the key
		return "", command.Usage("-identity-file takes the path of a file, not the key")
	}
	text, err := textfile.ReadKeys(string(*f), MaxKeyFile)
	if err != nil {
		return "", err
	}
	id := backupcrypt.Identity(text)
	if err := id.Check(); err != nil {
		return "", fmt.Errorf("%s: %w", *f, err)
	}
	return id, nil
}

// Decrypt returns the plaintext of a snapshot, which need not be encrypted.
func (f *IdentityFile) Decrypt(snapshot *os.File) (*io.SectionReader, error) {
	id, err := f.Read()
	if err != nil {
		return nil, err
	}
	plain, err := backupcrypt.DecryptFile(snapshot, id)
	if errors.Is(err, backupcrypt.ErrNoIdentity) {
		return nil, &problem.Cause{What: snapshot.Name() + " cannot be read", Why: err.Error(), Next: "Specify its age identity with -identity-file.", Err: err}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", snapshot.Name(), err)
	}
	return plain, nil
}
