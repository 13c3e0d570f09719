// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"
)

// The keyring of a client node has no CA key. It gets the CAs with Trust, and its certificate in three steps: Request on
// the client node, SignRequest on a server, and Install on the client node.
//
// That certificate is valid for as long as its CA, because agents do not connect to each other and so could not renew it.
// A shorter lifetime would not help against theft either: a certificate that renews itself does so for the thief too.

// requestKey is the key of the last Request. It replaces node.key when its certificate arrives.
func (d Dir) requestKey() string { return d.file("request.key") }

// nextLeaf is a certificate for the request key that is being installed.
type nextLeaf struct {
	Cert     []byte `json:"cert"`
	Rotation string `json:"rotation"`
}

// Trust makes in.CAs the newest trusted CAs, and deletes the CA key if the keyring has one. Like Import, it never
// trusts a retired CA again.
func (k *Keyring) Trust(o Owner, in Exported, now time.Time) error {
	const name = "the bundle"
	k.mu.Lock()
	defer k.mu.Unlock()
	rec, _, err := k.openLocked(o)
	if err != nil {
		return err
	}
	cas, err := parseCerts(in.CAs)
	if err != nil {
		return unreadable(name, "certificates in PEM", err)
	}
	if cas, err = checkCAs(name, cas, o.Cluster, now); err != nil {
		return err
	}
	trusted, err := k.trustedLocked(rec, now)
	if err != nil {
		return err
	}
	if cas, err = withoutRetired(name, cas, trusted); err != nil {
		return err
	}
	if len(trusted) > 0 && trusted[0].Equal(cas[0]) {
		cas = nil // do not trust retired CAs again
	}
	for _, c := range trusted {
		if !slices.ContainsFunc(cas, c.Equal) {
			cas = append(cas, c)
		}
	}
	if len(trusted) > 0 && Exists(k.dir.CAKey()) {
		rec.ExposedCA = Fingerprint(trusted[0])
	}
	rec.Owner, rec.CARotation = o, in.Rotation
	if err := k.saveLocked(rec); err != nil {
		return err
	}
	if err := k.removeLocked(k.dir.CAKey()); err != nil {
		return err
	}
	return writeOn(k.fsys, k.dir.CA(), EncodeCerts(cas...))
}

// Request generates a key and returns a certificate request for it, in DER. The node keeps using its current key.
func (k *Keyring) Request() ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	rec, err := k.recordLocked()
	if err != nil {
		return nil, err
	}
	if rec.Node == "" {
		return nil, ErrNoCA
	}
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	text, err := encodeKey(key)
	if err != nil {
		return nil, err
	}
	if err := writeOn(k.fsys, k.dir.requestKey(), text); err != nil {
		return nil, err
	}
	return NewRequest(key)
}

// SignRequest returns a client node's certificate, in DER. Only the public key is taken from the request.
func (k *Keyring) SignRequest(request []byte, node string, hosts []string, now time.Time) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, err := k.recordLocked(); err != nil {
		return nil, err
	}
	ca, err := OpenCA(k.dir.CA(), k.dir.CAKey(), k.dir.HostKey(), now)
	if err != nil {
		return nil, err
	}
	pub, err := RequestedKey(request)
	if err != nil {
		return nil, fmt.Errorf("invalid certificate request: %w", err)
	}
	cert, err := ca.SignClientNode(pub, node, hosts, now, CALifetime)
	if err != nil {
		return nil, err
	}
	return cert.Raw, nil
}

// Install makes a certificate for the last Request, in DER, the node's own.
func (k *Keyring) Install(der []byte, rotation string, now time.Time) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	rec, err := k.recordLocked()
	if err != nil {
		return err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return err
	}
	cas, err := k.trustedLocked(rec, now)
	if err != nil {
		return err
	}
	p := Paths{CA: k.dir.CA(), Cert: "the signed certificate", Key: k.dir.requestKey()}
	if _, err := new(inspection).loadOwn(p, secretFile, Trust{CAs: cas, Cluster: rec.Cluster}, cert, Identity{Role: Node, Name: rec.Node}, now); err != nil {
		return err
	}
	rec.NextLeaf = &nextLeaf{Cert: EncodeCerts(cert), Rotation: rotation}
	if err := k.saveLocked(rec); err != nil {
		return err
	}
	return k.finishLeafLocked(&rec)
}

// finishLeafLocked completes an Install.
func (k *Keyring) finishLeafLocked(rec *keyringRecord) error {
	if rec.NextLeaf == nil {
		return nil
	}
	if err := k.fsys.Rename(k.dir.requestKey(), k.dir.Node().Key); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := writeOn(k.fsys, k.dir.Node().Cert, rec.NextLeaf.Cert); err != nil { // writeOn also syncs the directory
		return err
	}
	rec.Rotation, rec.NextLeaf = rec.NextLeaf.Rotation, nil
	return k.saveLocked(*rec)
}

func (k *Keyring) removeLocked(path string) error {
	if err := k.fsys.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return k.fsys.SyncDir(string(k.dir))
}
