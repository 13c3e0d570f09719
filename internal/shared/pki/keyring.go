// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// Keyring holds a node's certificate files: the CAs that it trusts, the newest CA's key, and its own certificate. The
// first CA binds it to one cluster and one node. It is safe for concurrent use, but each directory must have only one
// Keyring.
//
// Every change is durable on return and may be repeated. After a crash at any point, the next call resumes:
//
//	new or imported CA   One write stores the CAs and the encrypted key in pki.json as
//	                     "next". Then ca.key and ca.crt are written, and "next" is
//	                     removed. Every operation first completes a pending "next".
//	new certificate      node.key, node.crt, and pki.json with the rotation are written in
//	                     order. The caller reissues a pair that is mismatched or has
//	                     another rotation.
//	signed request       pki.json has the certificate as "next_leaf"; request.key becomes
//	                     node.key, and node.crt follows. It is completed like "next".
//	retired CAs          One write of ca.crt.
type Keyring struct {
	fsys vfs.FS
	dir  Dir
	mu   sync.Mutex // held while files are read and written
}

// NewKeyring returns the keyring in dir. The directory is created on the first write.
func NewKeyring(fsys vfs.FS, dir Dir) *Keyring { return &Keyring{fsys: fsys, dir: dir} }

// Dir returns the keyring's directory.
func (k *Keyring) Dir() Dir { return k.dir }

// Owner identifies the cluster and node that a keyring belongs to.
type Owner struct {
	ClusterName string `json:"cluster_name"`
	Cluster     string `json:"cluster_id"`
	Node        string `json:"node"`
}

// Held describes the contents of a keyring. It contains no secrets.
type Held struct {
	Owner
	// CAs are the valid certificates in ca.crt, newest first.
	CAs        []*x509.Certificate
	CAKey      bool // the keyring has the newest CA's key
	CARotation string
	// Exposed means that this client node once had the key of one of CAs.
	Exposed bool
	// Leaf is the node's certificate, or nil if it is missing or unusable. Unfit is the reason why an existing
	// certificate is unusable.
	Leaf     *x509.Certificate
	Unfit    error
	Rotation string
}

// keyringFormat is the format version of pki.json.
const keyringFormat = 1

// keyringRecord is pki.json.
type keyringRecord struct {
	Format int `json:"format"`
	Owner
	CARotation string    `json:"ca_rotation"`
	Rotation   string    `json:"rotation"`
	Next       *nextCA   `json:"next,omitempty"`
	NextLeaf   *nextLeaf `json:"next_leaf,omitempty"`
	// ExposedCA is the fingerprint of the last CA whose key Trust has deleted.
	ExposedCA string `json:"exposed_ca,omitempty"`
}

// nextCA is a CA that is being installed.
type nextCA struct {
	CAs      []byte `json:"cas"`    // the new ca.crt
	CAKey    []byte `json:"ca_key"` // the new ca.key: encrypted to the host key
	Rotation string `json:"rotation"`
}

// ErrNoCA is returned, wrapped, if a keyring has no CA.
var ErrNoCA = errors.New("no CA exists")

// Fingerprint returns the hex-encoded SHA-256 of a certificate.
func Fingerprint(c *x509.Certificate) string {
	sum := sha256.Sum256(c.Raw)
	return hex.EncodeToString(sum[:])
}

// Issuer returns the CA in cas that signed c, or nil.
func Issuer(c *x509.Certificate, cas []*x509.Certificate) *x509.Certificate {
	for _, ca := range cas {
		if c.CheckSignatureFrom(ca) == nil {
			return ca
		}
	}
	return nil
}

// Held describes the keyring's contents. The result is empty for an unused keyring.
func (k *Keyring) Held(now time.Time) (Held, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.heldLocked(now)
}

func (k *Keyring) heldLocked(now time.Time) (Held, error) {
	rec, err := k.recordLocked()
	if err != nil {
		return Held{}, err
	}
	h := Held{Owner: rec.Owner, CARotation: rec.CARotation, Rotation: rec.Rotation}
	if h.CAs, err = k.trustedLocked(rec, now); err != nil || len(h.CAs) == 0 {
		return h, err
	}
	h.CAKey = k.canSign(now)
	h.Exposed = slices.ContainsFunc(h.CAs, func(c *x509.Certificate) bool { return Fingerprint(c) == rec.ExposedCA })
	if !Exists(k.dir.Node().Cert) {
		return h, nil
	}
	b, err := k.loadLocked(rec.Owner, now)
	if h.Unfit = err; err == nil {
		h.Leaf = b.Leaf
	}
	return h, nil
}

// canSign reports whether the newest CA's key is present and usable.
func (k *Keyring) canSign(now time.Time) bool {
	_, err := OpenCA(k.dir.CA(), k.dir.CAKey(), k.dir.HostKey(), now)
	return err == nil
}

// Load returns the node's certificate and its trusted CAs.
func (k *Keyring) Load(now time.Time) (*Bundle, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	rec, err := k.recordLocked()
	if err != nil {
		return nil, err
	}
	return k.loadLocked(rec.Owner, now)
}

func (k *Keyring) loadLocked(o Owner, now time.Time) (*Bundle, error) {
	return Load(k.dir.Node(), Identity{Cluster: o.Cluster, Role: Node, Name: o.Node}, now)
}

// Recipient returns the host's public key, generating the host key if necessary.
func (k *Keyring) Recipient() (string, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	host, err := k.hostLocked()
	if err != nil {
		return "", err
	}
	return host.Public(), nil
}

// MakeCA creates a CA with the given rotation value and trusts it in addition to the existing CAs. It does nothing if
// the newest CA already has that value. The first CA sets the keyring's owner.
func (k *Keyring) MakeCA(o Owner, rotation string, now time.Time) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	rec, host, err := k.openLocked(o)
	if err != nil {
		return err
	}
	trusted, err := k.trustedLocked(rec, now)
	if err != nil {
		return err
	}
	var previous *CA
	if len(trusted) > 0 {
		if rec.CARotation == rotation {
			return nil
		}
		if previous, err = OpenCA(k.dir.CA(), k.dir.CAKey(), k.dir.HostKey(), now); err != nil {
			return err
		}
	}
	ca, err := createCA(o.Cluster, previous, now, CALifetime)
	if err != nil {
		return err
	}
	return k.installLocked(rec, o, ca, append([]*x509.Certificate{ca.Cert}, trusted...), host, rotation)
}

// Exported is a CA in transit to other nodes.
type Exported struct {
	CAs      []byte // PEM, the newest first
	CAKey    []byte // the newest one's key, encrypted to the recipients
	Rotation string
}

// Export returns the CAs, and the newest CA's key encrypted to the given host public keys.
func (k *Keyring) Export(now time.Time, to ...string) (Owner, Exported, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	rec, err := k.recordLocked()
	if err != nil {
		return Owner{}, Exported{}, err
	}
	cas, err := LoadCAs(k.dir.CA(), rec.Cluster, now)
	if err != nil {
		return Owner{}, Exported{}, err
	}
	ca, err := OpenCA(k.dir.CA(), k.dir.CAKey(), k.dir.HostKey(), now)
	if err != nil {
		return Owner{}, Exported{}, err
	}
	sealed, err := ca.Export(to...)
	return rec.Owner, Exported{CAs: EncodeCerts(cas...), CAKey: sealed, Rotation: rec.CARotation}, err
}

// Import installs what another node exported. If the exported CA is new to this node, it is trusted in addition to the
// existing CAs. A CA that this node has retired is never trusted again. An inconsistent bundle changes nothing.
func (k *Keyring) Import(o Owner, in Exported, now time.Time) error {
	const name = "the bundle"
	k.mu.Lock()
	defer k.mu.Unlock()
	rec, host, err := k.openLocked(o)
	if err != nil {
		return err
	}
	all, err := parseCerts(in.CAs)
	if err != nil {
		return unreadable(name, "certificates in PEM", err)
	}
	cas, err := checkCAs(name, all, o.Cluster, now)
	if err != nil {
		return err
	}
	if !cas[0].Equal(all[0]) { // the newest CA is not valid now, and the key does not belong to cas[0]
		return valid(name, all[0], now)
	}
	ca, err := host.unseal(in.CAKey, name, cas[0])
	if err != nil {
		return err
	}
	trusted, err := k.trustedLocked(rec, now)
	if err != nil {
		return err
	}
	if cas, err = withoutRetired(name, cas, trusted); err != nil {
		return err
	}
	switch at := slices.IndexFunc(trusted, cas[0].Equal); {
	case at > 0:
		return &Refusal{File: name, Field: "the newest CA", Have: Fingerprint(cas[0]), Want: fmt.Sprintf("%q, or a newer one", Fingerprint(trusted[0])),
			Next: "Export it from a server that has the newest CA: holdfast tls status shows which."}
	case at == 0:
		cas = trusted // do not trust retired CAs again
	default:
		for _, c := range trusted {
			if !slices.ContainsFunc(cas, c.Equal) {
				cas = append(cas, c)
			}
		}
	}
	return k.installLocked(rec, o, ca, cas, host, in.Rotation)
}

// withoutRetired returns the offered CAs except those that the node has retired: it does not trust them, but trusts a
// successor. It refuses the offer if its newest CA is retired, as on a server that was restored from an old disk.
func withoutRetired(name string, offered, trusted []*x509.Certificate) ([]*x509.Certificate, error) {
	retired := func(c *x509.Certificate) bool {
		return !slices.ContainsFunc(trusted, c.Equal) && superseded(c, trusted)
	}
	if retired(offered[0]) {
		return nil, &Refusal{File: name, Field: "the newest CA", Have: Fingerprint(offered[0]), Want: fmt.Sprintf("%q, or a newer one", Fingerprint(trusted[0])),
			Next: "A rotation has retired that CA, so the server that exported it has outdated certificates. Replace that server, or export the CA from one that has the newest: holdfast tls status shows which. " +
				"If no server has it any more, because all were restored from old disks, replace this node instead."}
	}
	return slices.DeleteFunc(offered, retired), nil
}

// superseded reports whether one of cas replaced c, in one rotation or several.
func superseded(c *x509.Certificate, cas []*x509.Certificate) bool {
	return slices.ContainsFunc(cas, func(next *x509.Certificate) bool { return Succeeds(next, c) })
}

// Issue generates a new key for the node and signs its certificate with the newest CA.
func (k *Keyring) Issue(hosts []string, rotation string, now time.Time) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	rec, err := k.recordLocked()
	if err != nil {
		return err
	}
	if rec.Node == "" {
		return fmt.Errorf("no certificate was issued: %w", ErrNoCA)
	}
	ca, err := OpenCA(k.dir.CA(), k.dir.CAKey(), k.dir.HostKey(), now)
	if err != nil {
		return err
	}
	key, err := NewKey()
	if err != nil {
		return err
	}
	cert, err := ca.Sign(key.Public(), Identity{Cluster: rec.Cluster, Role: Node, Name: rec.Node}, hosts, now, LeafLifetime)
	if err != nil {
		return err
	}
	text, err := encodeKey(key)
	if err != nil {
		return err
	}
	if err := writeOn(k.fsys, k.dir.Node().Key, text); err != nil {
		return err
	}
	if err := writeOn(k.fsys, k.dir.Node().Cert, EncodeCerts(cert)); err != nil {
		return err
	}
	rec.Rotation = rotation
	return k.saveLocked(rec)
}

// Forget retires all CAs except the newest. It refuses to do so while an older CA is the issuer of the node's own
// certificate.
func (k *Keyring) Forget(now time.Time) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	h, err := k.heldLocked(now)
	if err != nil {
		return err
	}
	switch {
	case len(h.CAs) == 0:
		return fmt.Errorf("no CA was retired: %w", ErrNoCA)
	case h.Leaf != nil && h.Leaf.CheckSignatureFrom(h.CAs[0]) != nil:
		return &Refusal{File: k.dir.Node().Cert, Field: "the CA", Have: Fingerprint(Issuer(h.Leaf, h.CAs)), Want: fmt.Sprintf("%q, the newest", Fingerprint(h.CAs[0])),
			Next: "Reissue the node's certificate first: holdfast tls rotate."}
	}
	return writeOn(k.fsys, k.dir.CA(), EncodeCerts(h.CAs[0]))
}

// openLocked returns the record and the host key, after checking that the keyring belongs to o or has no owner yet.
func (k *Keyring) openLocked(o Owner) (keyringRecord, *HostKey, error) {
	rec, err := k.recordLocked()
	if err != nil {
		return rec, nil, err
	}
	for _, f := range []struct{ field, have, want string }{{"cluster", rec.Cluster, o.Cluster}, {"node", rec.Node, o.Node}} {
		if f.have != "" && f.have != f.want {
			return rec, nil, &Refusal{File: k.dir.record(), Field: f.field, Have: f.have, Want: fmt.Sprintf("%q", f.want),
				Next: "Send it to the correct node. The cluster and name of a node cannot be changed."}
		}
	}
	if err := (Identity{Cluster: o.Cluster, Role: Node, Name: o.Node}).check(); err != nil {
		return rec, nil, err
	}
	host, err := k.hostLocked()
	return rec, host, err
}

// hostLocked returns the host key, creating it and the directory if necessary.
func (k *Keyring) hostLocked() (*HostKey, error) {
	if err := k.fsys.MkdirAll(string(k.dir)); err != nil {
		return nil, err
	}
	if err := k.dir.Make(); err != nil { // checks the mode of an existing directory
		return nil, err
	}
	return ensureHostKey(k.fsys, k.dir.HostKey())
}

// trustedLocked returns the unexpired CAs in ca.crt. A missing file is not an error.
func (k *Keyring) trustedLocked(rec keyringRecord, now time.Time) ([]*x509.Certificate, error) {
	cas, err := LoadCAs(k.dir.CA(), rec.Cluster, now)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrExpired) {
		return nil, nil
	}
	return cas, err
}

// installLocked installs cas and the key of ca, which is the first of them.
func (k *Keyring) installLocked(rec keyringRecord, o Owner, ca *CA, cas []*x509.Certificate, host *HostKey, rotation string) error {
	sealed, err := ca.Export(host.Public())
	if err != nil {
		return err
	}
	rec.Owner, rec.Next = o, &nextCA{CAs: EncodeCerts(cas...), CAKey: sealed, Rotation: rotation}
	if err := k.saveLocked(rec); err != nil {
		return err
	}
	return k.finishLocked(&rec)
}

// finishLocked completes the installation of a pending CA, if the record has one.
func (k *Keyring) finishLocked(rec *keyringRecord) error {
	if rec.Next == nil {
		return nil
	}
	if err := writeOn(k.fsys, k.dir.CAKey(), rec.Next.CAKey); err != nil {
		return err
	}
	if err := writeOn(k.fsys, k.dir.CA(), rec.Next.CAs); err != nil {
		return err
	}
	rec.CARotation, rec.Next = rec.Next.Rotation, nil
	return k.saveLocked(*rec)
}

func (d Dir) record() string { return d.file("pki.json") }

// recordLocked reads pki.json and completes any pending change in it. It returns an empty record if the file does not
// exist.
func (k *Keyring) recordLocked() (keyringRecord, error) {
	rec := keyringRecord{Format: keyringFormat}
	path := k.dir.record()
	if !Exists(path) {
		return rec, nil
	}
	b, err := read(path, secretFile)
	if err != nil {
		return rec, err
	}
	const next = "Restore it from a backup, or rename the directory and import the CA from another server again."
	if err := json.Unmarshal(b, &rec); err != nil {
		return rec, &Refusal{File: path, Field: "the content", Have: "something else", Want: "what the agent wrote", Next: next}
	}
	if rec.Format != keyringFormat {
		return rec, &Refusal{File: path, Field: "format", Have: fmt.Sprint(rec.Format), Want: fmt.Sprint(keyringFormat), Next: "Use the holdfast binary that wrote it, or a newer one."}
	}
	err = errors.Join(k.finishLocked(&rec), k.finishLeafLocked(&rec))
	return rec, err
}

func (k *Keyring) saveLocked(rec keyringRecord) error {
	b, err := json.MarshalIndent(rec, "", "  ")
	if err != nil {
		return err
	}
	return writeOn(k.fsys, k.dir.record(), append(b, '\n'))
}
