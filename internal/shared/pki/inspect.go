// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// An inspection reads certificate files, and passes their weaknesses to a profile. The zero value refuses them all.
type inspection struct{ profile.Review }

func (s Scope) inspect() *inspection { return &inspection{profile.Review{Profile: s.Rules.Profile}} }

// judge returns nil if err is a Refusal for a flaw that the profile admits, and otherwise err.
func (in *inspection) judge(flaw profile.Flaw, err error) error {
	r, ok := errors.AsType[*Refusal](err)
	if !ok {
		return err
	}
	what := r.File + " is unfit for TLS"
	if flaw == profile.FileMode {
		what = r.File + " is open to other users"
	}
	w := profile.Weakness{Flaw: flaw, What: what, Why: strings.TrimPrefix(r.Error(), r.File+": "), Next: strings.TrimSuffix(r.Next, ".")}
	if errors.Is(r, ErrExpired) || errors.Is(r, ErrNotYetValid) { // the Refusal has the current time
		w.Why = r.Err.Error()
	}
	if in.Admit(w) {
		return nil
	}
	return err
}

// readCerts reads the certificates in a file, which must contain at least one. As Consul does, its profile skips other content,
// such as a key.
func (in *inspection) readCerts(path string) ([]*x509.Certificate, error) {
	text, err := in.read(path, publicFile)
	if err != nil {
		return nil, err
	}
	if in.Profile == profile.Consul {
		text = onlyCerts(text)
	}
	certs, err := parseCerts(text)
	if err != nil {
		return nil, unreadable(path, "certificates in PEM", err)
	}
	return certs, nil
}

func onlyCerts(text []byte) (kept []byte) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == certBlock {
			kept = append(kept, pem.EncodeToMemory(block)...)
		}
	}
	return kept
}

// readCAs is readCerts for a path that, with the profile consul, may also be a directory.
func (in *inspection) readCAs(path string) (all []*x509.Certificate, err error) {
	if in.Profile != profile.Consul || !isDir(path) {
		return in.readCerts(path)
	}
	if err := in.checkDir(path); err != nil {
		return nil, err
	}
	err = fs.WalkDir(os.DirFS(path), ".", func(name string, _ fs.DirEntry, err error) error {
		file := filepath.Join(path, name)
		if err != nil || isDir(file) {
			return err
		}
		certs, err := in.readCerts(file)
		all = append(all, slices.DeleteFunc(certs, func(c *x509.Certificate) bool { return slices.ContainsFunc(all, c.Equal) })...)
		return err
	})
	if err == nil && len(all) == 0 {
		return nil, &Refusal{File: path, Field: "the directory", Have: "empty", Want: "one with CA certificates", Next: "Copy them there, or correct ca_path."}
	}
	return all, err
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
