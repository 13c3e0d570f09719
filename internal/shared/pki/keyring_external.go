// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"
)

// Files are the contents of the three files that an engine reads.
type Files struct {
	CA   []byte `json:"ca"`
	Cert []byte `json:"cert"`
	Key  []byte `json:"key"`
}

// externalRecord is external.json. It is one file, so that certificate and key change atomically.
type externalRecord struct {
	Format int `json:"format"`
	Files
}

func (d Dir) external() string { return d.file("external.json") }

// IsExternal reports whether the node uses certificates of an external CA, or has started to move to them.
func (k *Keyring) IsExternal() bool { return Exists(k.dir.external()) }

// Files returns what the node's engine is to use: the external certificates, or else those of the cluster's own CA.
func (k *Keyring) Files() (Files, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.filesLocked()
}

func (k *Keyring) filesLocked() (f Files, err error) {
	if !k.IsExternal() {
		p := k.dir.Node()
		var errs [3]error
		f.CA, errs[0] = read(p.CA, publicFile)
		f.Cert, errs[1] = read(p.Cert, publicFile)
		f.Key, errs[2] = read(p.Key, secretFile)
		return f, errors.Join(errs[:]...)
	}
	text, err := read(k.dir.external(), secretFile)
	if err != nil {
		return f, err
	}
	var rec externalRecord
	if json.Unmarshal(text, &rec) != nil || rec.Format != keyringFormat { // the error may quote the key
		return f, &Refusal{File: k.dir.external(), Field: "the content", Have: "damaged, or of a newer version", Want: "what the agent wrote", Next: "Delete the file and apply again."}
	}
	return rec.Files, nil
}

// Certificates returns the CAs and the node's certificate, whether they are valid or not.
func (f Files) Certificates() (cas []*x509.Certificate, leaf *x509.Certificate, err error) {
	if cas, err = parseCerts(f.CA); err != nil {
		return nil, nil, err
	}
	chain, err := parseCerts(f.Cert)
	if err != nil {
		return nil, nil, err
	}
	return cas, chain[0], nil
}

// Check returns an error unless an engine with this identity and role can use f, which must come from an external CA.
func (s Scope) Check(f Files, want Identity, clientNode bool, now time.Time) error {
	p := Paths{CA: "tls.ca_certificates", Cert: "the certificate of " + want.Name, Key: "the private key of " + want.Name}
	invalid := func(name string, err error) error {
		return &Refusal{File: name, Field: "the content", Have: "something else", Want: "certificates in PEM", Next: "Pass the content of the file, not its path.", Err: err}
	}
	cas, err := parseCerts(f.CA)
	if err != nil {
		return invalid(p.CA, err)
	}
	chain, err := parseCerts(f.Cert)
	if err != nil {
		return invalid(p.Cert, err)
	}
	in := s.inspect()
	trust, err := in.checkTrust(p.CA, cas, want.Cluster, now)
	if err != nil {
		return err
	}
	b, err := s.external(in, p, trust, chain, f.Key, want, now)
	if err == nil && b.ClientNode != clientNode {
		names := map[bool]string{false: s.name("server"), true: s.name("client")}
		return &Refusal{File: p.Cert, Field: "role", Have: names[b.ClientNode], Want: fmt.Sprintf("%q", names[clientNode]), Next: "Give each node a certificate for its own role only."}
	}
	return err
}

// SetExternal stores certificates of an external CA, which replace those of the cluster's own CA permanently. With
// keepCAs, the CAs that are trusted now stay trusted. Without f.Cert the node keeps its certificate, and nothing is
// stored if it has none. The caller must Check f.
func (k *Keyring) SetExternal(f Files, keepCAs bool) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	current, err := k.filesLocked()
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && f.Cert == nil:
		return nil
	case err != nil && !missing:
		return err
	case f.Cert == nil:
		f.Cert, f.Key = current.Cert, current.Key
	}
	cas, err := parseCerts(f.CA)
	if err != nil {
		return err
	}
	if kept, err := parseCerts(current.CA); err == nil && keepCAs {
		cas = append(cas, slices.DeleteFunc(kept, func(c *x509.Certificate) bool { return slices.ContainsFunc(cas, c.Equal) })...)
	}
	f.CA = EncodeCerts(cas...)
	if k.IsExternal() && bytes.Equal(f.CA, current.CA) && bytes.Equal(f.Cert, current.Cert) && bytes.Equal(f.Key, current.Key) {
		return nil
	}
	text, err := json.Marshal(externalRecord{keyringFormat, f})
	if err != nil {
		return err
	}
	if _, err := k.hostLocked(); err != nil { // hostLocked creates the directory
		return err
	}
	return writeOn(k.fsys, k.dir.external(), text)
}

// TrustsOthers reports whether the node has a certificate and its trusted CAs differ from cas, which is PEM.
func (k *Keyring) TrustsOthers(cas []byte) bool {
	current, err := k.Files()
	if err != nil {
		return false
	}
	want, err := parseCerts(cas)
	return err != nil || !bytes.Equal(current.CA, EncodeCerts(want...))
}
