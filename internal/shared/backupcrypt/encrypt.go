// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package backupcrypt encrypts and decrypts snapshots in the format of age (https://age-encryption.org/v1). An encrypted
// snapshot is an ordinary one inside a binary age file, so `age -d` decrypts it without Holdfast.
//
// Every reader accepts unencrypted snapshots too. No error contains a key.
//
// Encryption does not authenticate the writer: anyone who knows a recipient can create a file for it.
package backupcrypt

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"

	"filippo.io/age"
)

// An Encrypter writes one file, and keeps its file key, so that the file can be verified without an identity.
type Encrypter struct {
	recipients []age.Recipient
	key        FileKey
}

// NewEncrypter parses age public keys. Without any, the Encrypter does not encrypt.
func NewEncrypter(recipients []string) (*Encrypter, error) {
	e := &Encrypter{}
	for i, text := range recipients {
		parsed, err := age.ParseRecipients(strings.NewReader(text))
		if err != nil || len(parsed) != 1 || strings.ContainsAny(text, " \r\n") { // age's error quotes the text, which may be a secret key
			return nil, fmt.Errorf("recipient %d is not an age public key, as `age-keygen -y` prints it", i+1)
		}
		e.recipients = append(e.recipients, parsed[0])
	}
	classic := slices.IndexFunc(e.recipients, func(r age.Recipient) bool { return !isPostQuantum(r) })
	postQuantum := slices.IndexFunc(e.recipients, isPostQuantum)
	if classic >= 0 && postQuantum >= 0 { // age refuses that, because the file would be only as strong as the classic key
		return nil, fmt.Errorf("recipient %d is a post-quantum key and recipient %d is a classic one, which cannot be mixed: "+
			"replace all recipients in one change, or generate a classic key with `age-keygen -pq=false`", postQuantum+1, classic+1)
	}
	if len(e.recipients) > 0 {
		if _, err := age.Encrypt(io.Discard, e.recipients...); err != nil { // a key that parses can still be unusable
			return nil, err
		}
	}
	return e, nil
}

func isPostQuantum(r age.Recipient) bool {
	_, is := r.(*age.HybridRecipient)
	return is
}

// CheckRecipients returns the error that NewEncrypter would return for these recipients.
func CheckRecipients(recipients []string) error {
	_, err := NewEncrypter(recipients)
	return err
}

// Encrypt encrypts what fill writes to w. If fill fails, the file stays incomplete.
func (e *Encrypter) Encrypt(w io.Writer, fill func(io.Writer) error) error {
	if len(e.recipients) == 0 {
		return fill(w)
	}
	plain, err := age.Encrypt(w, append([]age.Recipient{keyRecorder{&e.key, e.recipients[0]}}, e.recipients[1:]...)...)
	if err != nil {
		return err
	}
	if err := fill(plain); err != nil {
		return err
	}
	return plain.Close()
}

// Decrypt is like the function Decrypt, but uses the key of the file that Encrypt wrote last.
func (e *Encrypter) Decrypt(r io.Reader) (io.Reader, error) { return Decrypt(r, e.key) }

// keyRecorder is a recipient that records the file key.
type keyRecorder struct {
	key *FileKey
	age.Recipient
}

// WrapWithLabels implements age.RecipientWithLabels.
func (r keyRecorder) WrapWithLabels(fileKey []byte) ([]*age.Stanza, []string, error) {
	*r.key = bytes.Clone(fileKey)
	if labeled, ok := r.Recipient.(age.RecipientWithLabels); ok {
		return labeled.WrapWithLabels(fileKey)
	}
	stanzas, err := r.Wrap(fileKey)
	return stanzas, nil, err
}
