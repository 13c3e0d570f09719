// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// Paths names the files of a TLS peer.
type Paths struct{ CA, Cert, Key string }

// Bundle is an immutable snapshot of the certificate files.
type Bundle struct {
	Self Identity
	// ClientNode means that the certificate does not allow the node to be a server.
	ClientNode bool
	Leaf       *x509.Certificate
	CAs        []*x509.Certificate // the valid CAs, in file order
	pool       *x509.CertPool
	pair       tls.Certificate
	signer     *x509.Certificate // the CA in Leaf's chain that expires first
	scope      Scope
	weaknesses []profile.Weakness
}

// Load reads and checks certificate files that use the cluster's own CA. want is the required identity, in which empty
// fields match any value.
func Load(p Paths, want Identity, now time.Time) (*Bundle, error) {
	if _, err := LoadCAs(p.CA, want.Cluster, now); err != nil {
		return nil, cmp.Or(new(inspection).checkDirs(p), err)
	}
	return Scope{}.load(p, secretFile, want, now)
}

func (in *inspection) checkDirs(p Paths) error {
	if err := in.checkDir(filepath.Dir(p.CA)); err != nil || p.Key == "" {
		return err
	}
	return in.checkDir(filepath.Dir(p.Key))
}

// Faults returns why each of the files cannot be read, such as its absence or its mode. Empty paths are skipped. Loading
// stops at the first of these errors.
func (p Paths) Faults() (all []error) {
	for _, path := range []string{p.CA, p.Cert, p.Key} {
		if path == "" {
			continue
		}
		kind := publicFile
		if path == p.Key {
			kind = suppliedKey
		}
		if _, err := read(path, kind); err != nil {
			all = append(all, err)
		}
	}
	return all
}

// loadOwn checks a certificate of the cluster's own CA.
func (in *inspection) loadOwn(p Paths, keyKind fileKind, trust Trust, leaf *x509.Certificate, want Identity, now time.Time) (*Bundle, error) {
	key, err := in.readKey(p.Key, keyKind)
	if err != nil {
		return nil, err
	}
	b := &Bundle{Leaf: leaf, ClientNode: IsClientNode(leaf), CAs: trust.CAs, pool: trust.Pool()}
	if b.Self, err = IdentityOf(b.Leaf); err != nil {
		return nil, &Refusal{File: p.Cert, Field: "the URI", Have: fmt.Sprint(b.Leaf.URIs), Want: "holdfast://<cluster id>/<role>/<name>", Next: "Issue the certificate with holdfast cert.", Err: err}
	}
	if want.Cluster = trust.Cluster; want.Cluster != b.Self.Cluster {
		return nil, &Refusal{File: p.Cert, Field: "cluster", Have: b.Self.Cluster, Want: fmt.Sprintf("%q, that of %s", want.Cluster, p.CA), Next: "Use certificates of a single cluster."}
	}
	for _, f := range []struct{ field, have, want string }{
		{"role", string(b.Self.Role), string(want.Role)}, {"name", b.Self.Name, want.Name},
	} {
		if f.want != "" && f.have != f.want {
			return nil, &Refusal{File: p.Cert, Field: f.field, Have: f.have, Want: fmt.Sprintf("%q", f.want),
				Next: fmt.Sprintf("Issue a certificate for %s %q with holdfast cert, or correct the configuration.", want.Role, want.Name)}
		}
	}
	if err := valid(p.Cert, b.Leaf, now); err != nil {
		return nil, err
	}
	if !sameKey(b.Leaf.PublicKey, key.Public()) {
		return nil, &Refusal{File: p.Key, Field: "the key", Have: "of another certificate", Want: "that of " + p.Cert,
			Next: "Copy both files from the same source, or recreate both with holdfast cert and -overwrite."}
	}
	if err := b.verify(nil, usagesOf(b.Self.Role), now); err != nil {
		return nil, &Refusal{File: p.Cert, Field: "the CA", Have: b.Leaf.Issuer.CommonName, Want: "one of " + p.CA,
			Next: "Reissue the certificate with the CA of this cluster, or add the CA that signed it.", Err: err}
	}
	b.pair = tls.Certificate{Certificate: [][]byte{b.Leaf.Raw}, PrivateKey: key, Leaf: b.Leaf}
	return b, nil
}

// usagesOf returns the extended key usages that a role needs. A node also accepts connections.
func usagesOf(role Role) []x509.ExtKeyUsage {
	if role == Node {
		return []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	}
	return []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
}

// verify checks the chain of the bundle's own certificate for each usage, and sets b.signer.
func (b *Bundle) verify(intermediates []*x509.Certificate, usages []x509.ExtKeyUsage, now time.Time) error {
	roots := b.pool
	if _, ok := enrolled(b.Leaf); ok { // its authority follows it, and only the peers decide whether that is trusted
		roots = poolOf(intermediates)
	}
	for _, u := range usages {
		chains, err := b.Leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: poolOf(intermediates), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{u}})
		if err != nil {
			return err
		}
		issuers := chains[0][min(1, len(chains[0])-1):] // the leaf itself, if it is a trusted CA
		b.signer = slices.MinFunc(issuers, func(x, y *x509.Certificate) int { return x.NotAfter.Compare(y.NotAfter) })
	}
	return nil
}

// LoadCAs reads the CAs of a cluster and omits the expired ones. All must belong to the same cluster, which may be any
// cluster if the argument is empty.
func LoadCAs(path, cluster string, now time.Time) ([]*x509.Certificate, error) {
	all, err := ReadCerts(path)
	if err != nil {
		return nil, err
	}
	return checkCAs(path, all, cluster, now)
}

// checkCAs applies the checks of LoadCAs to certificates that were read from path.
func checkCAs(path string, all []*x509.Certificate, cluster string, now time.Time) ([]*x509.Certificate, error) {
	for _, c := range all {
		if id, err := IdentityOf(c); err != nil || id.Role != Authority || !c.IsCA {
			return nil, &Refusal{File: path, Field: "a certificate", Have: c.Subject.String(), Want: "a Holdfast CA", Next: "Remove it; create CAs with holdfast cert create-ca.", Err: err}
		}
	}
	trust, err := new(inspection).checkTrust(path, all, cluster, now)
	return trust.CAs, err
}

func valid(path string, c *x509.Certificate, now time.Time) error {
	switch {
	case now.Before(c.NotBefore):
		return &Refusal{File: path, Field: "valid from", Have: instant(c.NotBefore), Want: "before now, " + instant(now), Next: "Correct the clock of this host, or of the host that issued the certificate.", Err: ErrNotYetValid}
	case now.After(c.NotAfter):
		return &Refusal{File: path, Field: "valid until", Have: instant(c.NotAfter), Want: "after now, " + instant(now), Next: "Issue a new certificate with holdfast cert and -overwrite.", Err: ErrExpired}
	}
	return nil
}

// checkDir refuses a directory in which others could replace a file.
func (in *inspection) checkDir(dir string) error {
	fi, err := os.Stat(dir)
	if err != nil {
		return &Refusal{File: dir, Field: "the directory", Have: "missing", Want: "there", Next: "Create it with holdfast cert, or specify another.", Err: err}
	}
	mode, err := private.Perm(dir, fi)
	if err != nil {
		return err
	}
	if mode&0o022 != 0 && fi.Mode()&os.ModeSticky == 0 {
		return in.judge(profile.FileMode, &Refusal{
			File: dir, Field: "mode", Have: fmt.Sprintf("%04o", mode), Want: "writable only by its owner", Next: "Run " + private.Command(dir, 0o700) + ".",
		})
	}
	return nil
}

// Pool returns the trusted CAs.
func (b *Bundle) Pool() *x509.CertPool { return b.pool }

// Certificate returns the bundle's own certificate and key.
func (b *Bundle) Certificate() tls.Certificate { return b.pair }

// Refusal is the reason why a file was rejected.
type Refusal struct {
	File  string
	Field string // the rejected attribute: mode, cluster, name, valid until …
	Have  string
	Want  string
	Next  string // advice for the operator
	Err   error  // the underlying error, if any
}

// Error returns a message with all fields except Next.
func (r *Refusal) Error() string {
	text := fmt.Sprintf("%s: %s is %q, it must be %s", r.File, r.Field, r.Have, r.Want)
	if r.Err != nil {
		text += ": " + r.Err.Error()
	}
	return text
}

// Problem returns the parts of the error.
func (r *Refusal) Problem() api.Problem {
	return api.Problem{What: "the certificates are refused", Why: r.Error(), Next: r.Next}
}

// Advice returns Next.
func (r *Refusal) Advice() string { return r.Next }

// Unwrap returns Err.
func (r *Refusal) Unwrap() error { return r.Err }

// Errors that a Refusal wraps.
var (
	ErrExpired     = errors.New("it has expired")
	ErrNotYetValid = errors.New("it is not valid yet")
)

func instant(t time.Time) string { return t.UTC().Format(time.RFC3339) }
