// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"flag"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

const maxKeyFile = 1 << 20

// identityFile is the flag -identity-file. No flag takes the key itself, which would show in the process list.
type identityFile string

func (f *identityFile) define(flags *flag.FlagSet) {
	flags.StringVar((*string)(f), "identity-file", "", "age identity `file` that decrypts the snapshot, if it is encrypted")
}

// read returns the empty identity if the flag is not set.
func (f *identityFile) read() (backupcrypt.Identity, error) {
	switch {
	case *f == "":
		return "", nil
	case strings.Contains(string(*f), "AGE-SECRET-KEY-"): // the error from opening it as a file would print the key
		return "", command.Usage("-identity-file takes the path of a file, not the key")
	}
	text, err := textfile.ReadKeys(string(*f), maxKeyFile)
	if err != nil {
		return "", err
	}
	id := backupcrypt.Identity(text)
	if err := id.Check(); err != nil {
		return "", fmt.Errorf("%s: %w", *f, err)
	}
	return id, nil
}

// recipientFlags are -recipient and -recipients-file.
type recipientFlags struct{ keys, files command.Strings }

func (f *recipientFlags) define(flags *flag.FlagSet) {
	flags.Var(&f.keys, "recipient", "encrypt to this age public `key`; may be repeated")
	flags.Var(&f.files, "recipients-file", "encrypt to the age public keys in this `file`, one per line; may be repeated")
}

func (f *recipientFlags) read() ([]string, error) {
	all := f.keys
	for _, name := range f.files {
		text, err := textfile.ReadKeys(name, maxKeyFile)
		if err != nil {
			return nil, err
		}
		before := len(all)
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
				all = append(all, line)
			}
		}
		if len(all) == before { // without a key, the snapshot would not be encrypted
			return nil, command.Usage("-recipients-file: %s has no keys", name)
		}
	}
	if err := backupcrypt.CheckRecipients(all); err != nil {
		return nil, command.Usage("%v", err)
	}
	return all, nil
}
