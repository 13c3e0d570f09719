// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	keyName    = "Holdfast test key"
	passphrase = "temporary"
)

// TestSignature checks the signatures with the public key alone, and what the script refuses to sign.
func TestSignature(t *testing.T) {
	dir := copyRelease(t)
	signer := newSigner(t)
	if out, err := signer.run(assetsScript, dir); err == nil {
		t.Errorf("a release without signatures can be published:\n%s", out)
	}
	if out, err := signer.sign(dir, "wrong"); err == nil {
		t.Errorf("signed with a wrong passphrase:\n%s", out)
	}
	if out, err := signer.sign(dir, passphrase); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	user := newKeyring(t)
	public := filepath.Join(t.TempDir(), "public.asc")
	write(t, public, signer.publicKey().Armor)
	user.must("gpg", "--batch", "--import", public)
	for _, pattern := range []string{providerSums, otherSums} {
		sums := filepath.Join(dir, filepath.Base(released(t, pattern)))
		user.must("gpg", "--verify", sums+".sig", sums)
	}

	for _, pattern := range []string{manifestFile, debPackage} { // one of each checksum file
		name := filepath.Base(released(t, pattern))
		write(t, filepath.Join(dir, name), "modified")
		if out, err := signer.sign(dir, passphrase); err == nil || !strings.Contains(out, name) {
			t.Errorf("signing a release with a modified %s: %v\n%s", name, err, out)
		}
	}
}

// copyRelease returns a copy of the release's directory, which a test may change.
func copyRelease(t *testing.T) string {
	t.Helper()
	from, dir := folder(t), t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return dir
}

const assetsScript = "../../scripts/assets.sh"

// publish signs a copy of the release as the workflow does, and returns a directory with the files that it would upload.
func publish(t *testing.T, signer keyring) string {
	t.Helper()
	dir := copyRelease(t)
	if out, err := signer.sign(dir, passphrase); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	assets := t.TempDir()
	for line := range strings.Lines(signer.must(assetsScript, dir)) {
		path := strings.TrimSpace(line)
		if err := os.Rename(path, filepath.Join(assets, filepath.Base(path))); err != nil {
			t.Fatal(err)
		}
	}
	return assets
}

// keyring is a temporary GnuPG home directory.
type keyring struct {
	t    *testing.T
	home string
}

func newKeyring(t *testing.T) keyring {
	t.Helper()
	if _, err := exec.LookPath("gpg"); err != nil {
		t.Skip("gpg is not installed; scripts/deps.sh tests installs it: ", err)
	}
	k := keyring{t, t.TempDir()}
	// Without it, gpg-agent spends seconds on calibrating and applying the passphrase's key derivation.
	write(t, filepath.Join(k.home, "gpg-agent.conf"), "s2k-count 65536\n")
	t.Cleanup(func() { k.must("gpgconf", "--kill", "gpg-agent") })
	return k
}

// newSigner returns a keyring with a new key. It is for RSA, because the Terraform Registry refuses elliptic curves.
func newSigner(t *testing.T) keyring {
	t.Helper()
	k := newKeyring(t)
	k.must("gpg", "--batch", "--pinentry-mode=loopback", "--passphrase", passphrase, "--quick-generate-key", keyName, "rsa2048", "sign", "never")
	return k
}

// A publicKey has the form of the provider registry protocol.
type publicKey struct {
	ID    string `json:"key_id"`
	Armor string `json:"ascii_armor"`
}

func (k keyring) publicKey() publicKey {
	k.t.Helper()
	listing := k.must("gpg", "--with-colons", "--list-keys", keyName)
	_, record, _ := strings.Cut(listing, "\npub:")
	fields := strings.Split(record, ":")
	if len(fields) < 4 {
		k.t.Fatalf("gpg lists no key:\n%s", listing)
	}
	return publicKey{ID: fields[3], Armor: k.must("gpg", "--armor", "--export", keyName)}
}

func (k keyring) sign(dir, passphrase string) (string, error) {
	cmd := k.command("../../scripts/sign.sh", dir, keyName)
	cmd.Env = append(cmd.Env, "GPG_PASSPHRASE="+passphrase)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (k keyring) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...) // without the test's context, which is canceled before the cleanup
	cmd.Env = append(os.Environ(), "GNUPGHOME="+k.home)
	return cmd
}

func (k keyring) run(name string, args ...string) (string, error) {
	out, err := k.command(name, args...).CombinedOutput()
	return string(out), err
}

func (k keyring) must(name string, args ...string) string {
	k.t.Helper()
	out, err := k.run(name, args...)
	if err != nil {
		k.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return out
}
