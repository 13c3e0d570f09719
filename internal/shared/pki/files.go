// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Dir is a directory of certificates.
type Dir string

func (d Dir) file(name string) string { return filepath.Join(string(d), name) }

// CA, CAKey and HostKey return the paths of ca.crt, ca.key and host.key.
func (d Dir) CA() string      { return d.file("ca.crt") }
func (d Dir) CAKey() string   { return d.file("ca.key") }
func (d Dir) HostKey() string { return d.file("host.key") }

// Node returns the paths of the node's certificate files.
func (d Dir) Node() Paths {
	return Paths{CA: d.CA(), Cert: d.file("node.crt"), Key: d.file("node.key")}
}

// Request returns the path of the node's certificate signing request.
func (d Dir) Request() string { return d.file("node.csr") }

// Client returns the paths of a client's certificate files.
func (d Dir) Client(name string) Paths {
	return Paths{CA: d.CA(), Cert: d.file("client." + name + ".crt"), Key: d.file("client." + name + ".key")}
}

// Make creates the directory and its parents with mode 0700. An existing directory that other users can access is
// refused and left unchanged.
func (d Dir) Make() error {
	_, missing := os.Stat(string(d))
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	if missing != nil {
		if err := private.Restrict(string(d)); err != nil {
			return err
		}
	}
	fi, err := os.Stat(string(d))
	if err != nil {
		return err
	}
	mode, err := private.Perm(string(d), fi)
	if err != nil {
		return err
	}
	if mode&0o077 != 0 {
		return &Refusal{File: string(d), Field: "mode", Have: fmt.Sprintf("%04o", mode), Want: "0700, because it contains private keys",
			Next: "Run " + private.Command(string(d), 0o700) + ", or specify a dedicated directory."}
	}
	return nil
}

// PEM block types.
const (
	certBlock    = "CERTIFICATE"
	keyBlock     = "PRIVATE KEY"
	requestBlock = "CERTIFICATE REQUEST"
)

// maxFile is the maximum size of a file that is read.
const maxFile = 1 << 20

// write atomically and durably replaces a file with b. Only the file's owner can read it.
func write(path string, b []byte) error { return writeOn(vfs.OS{}, path, b) }

func writeOn(fsys vfs.FS, path string, b []byte) error {
	if err := vfs.WriteFileAtomic(fsys, path, b); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// WriteCerts replaces a file with PEM-encoded certificates.
func WriteCerts(path string, certs ...*x509.Certificate) error {
	return write(path, EncodeCerts(certs...))
}

// EncodeCerts returns the PEM encoding of certificates.
func EncodeCerts(certs ...*x509.Certificate) []byte {
	var b bytes.Buffer
	for _, c := range certs {
		b.Write(pem.EncodeToMemory(&pem.Block{Type: certBlock, Bytes: c.Raw}))
	}
	return b.Bytes()
}

// WriteKey replaces a file with an unencrypted key.
func WriteKey(path string, key *ecdsa.PrivateKey) error {
	b, err := encodeKey(key)
	if err != nil {
		return err
	}
	return write(path, b)
}

// WriteRequest replaces a file with a certificate signing request.
func WriteRequest(path string, der []byte) error {
	return write(path, pem.EncodeToMemory(&pem.Block{Type: requestBlock, Bytes: der}))
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: der}), nil
}

// ReadRequest reads a certificate signing request.
func ReadRequest(path string) (der []byte, err error) {
	b, err := read(path, publicFile)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(b)
	if block == nil || block.Type != requestBlock {
		return nil, unreadable(path, "a "+requestBlock+" in PEM", nil)
	}
	return block.Bytes, nil
}

// ReadCerts reads the certificates in a file, which must contain at least one.
func ReadCerts(path string) ([]*x509.Certificate, error) { return new(inspection).readCerts(path) }

func parseCerts(b []byte) (certs []*x509.Certificate, err error) {
	for {
		var block *pem.Block
		if block, b = pem.Decode(b); block == nil {
			break
		}
		if block.Type != certBlock {
			return nil, fmt.Errorf("it contains a %s", block.Type)
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, c)
	}
	if len(certs) == 0 {
		return nil, errors.New("no certificate found")
	}
	return certs, nil
}

// ReadKey reads a private key. It refuses a file that other users can access.
func ReadKey(path string) (*ecdsa.PrivateKey, error) {
	return new(inspection).readKey(path, secretFile)
}

func (in *inspection) readKey(path string, kind fileKind) (*ecdsa.PrivateKey, error) {
	b, err := in.read(path, kind)
	if err != nil {
		return nil, err
	}
	key, err := parseKey(b)
	if err != nil {
		return nil, unreadable(path, "an ECDSA key on P-256 in PEM", err)
	}
	return key, nil
}

// parseKey parses a PEM-encoded key. Its errors never quote the input, which may be secret.
func parseKey(b []byte) (*ecdsa.PrivateKey, error) {
	block, _ := pem.Decode(b)
	if block == nil {
		return nil, errors.New("it is not PEM")
	}
	var key any
	var err error
	switch block.Type {
	case keyBlock:
		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	case "EC PRIVATE KEY": // as openssl writes it
		key, err = x509.ParseECPrivateKey(block.Bytes)
	default:
		return nil, errors.New("the PEM block has the wrong type")
	}
	if err != nil {
		return nil, errors.New("it cannot be parsed")
	}
	if ec, ok := key.(*ecdsa.PrivateKey); ok && ec.Curve == elliptic.P256() {
		return ec, nil
	}
	return nil, fmt.Errorf("it is a %T", key)
}

// A fileKind determines who may be able to read a file.
type fileKind int

const (
	publicFile  fileKind = iota // everyone
	secretFile                  // its owner
	suppliedKey                 // also our group, if root provides the file
)

// read reads a file that only its owner can write, and that has no more readers than its kind allows. It checks the
// mode of the opened file, not of the path.
func read(path string, kind fileKind) ([]byte, error) { return new(inspection).read(path, kind) }

func (in *inspection) read(path string, kind fileKind) ([]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &Refusal{File: path, Field: "the file", Have: "missing", Want: "there",
			Next: "Create it with holdfast cert, or copy it here.", Err: err}
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read only
	fi, err := f.Stat()
	if err != nil {
		return nil, err
	}
	mode, err := private.Perm(path, fi)
	if err != nil {
		return nil, err
	}
	secret := kind != publicFile
	forbidden, want := fs.FileMode(0o022), "writable only by its owner"
	if secret {
		forbidden, want = 0o077, "0600, readable only by its owner"
	}
	if kind == suppliedKey && private.Provided(fi) {
		forbidden &^= 0o040 // our group may read a file of root
	}
	if mode&forbidden != 0 {
		refusal := &Refusal{File: path, Field: "mode", Have: fmt.Sprintf("%04o", mode), Want: want, Next: "Run " + private.Command(path, 0o600) + "." + exposed(secret)}
		if err := in.judge(profile.FileMode, refusal); err != nil {
			return nil, err
		}
	}
	return textfile.ReadKeysFrom(f, path, maxFile)
}

func exposed(secret bool) string {
	if secret {
		return " Generate a new key if another user may have read this one."
	}
	return ""
}

func unreadable(path, want string, err error) error {
	return &Refusal{File: path, Field: "the content", Have: "something else", Want: want, Next: "Recreate it with holdfast cert, or copy it here again.", Err: err}
}
