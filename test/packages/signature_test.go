// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package packages

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestSignature signs a copy of the release with a temporary key, as the release workflow does, and verifies
// the signature with the public key alone.
func TestSignature(t *testing.T) {
	const key, passphrase = "Holdfast test key", "temporary"
	dir, sums := t.TempDir(), filepath.Base(released(t, "*_SHA256SUMS"))
	if _, err := exec.LookPath("gpg"); err != nil {
		t.Skip("gpg is not installed; scripts/deps.sh tests installs it: ", err)
	}
	if err := os.CopyFS(dir, os.DirFS(folder(t))); err != nil {
		t.Fatal(err)
	}
	signer, user := newKeyring(t), newKeyring(t)
	signer.must("gpg", "--batch", "--pinentry-mode=loopback", "--passphrase", passphrase, "--quick-generate-key", key, "rsa2048", "sign", "never")
	public := filepath.Join(t.TempDir(), "public.asc")
	signer.must("gpg", "--armor", "--output", public, "--export", key)
	user.must("gpg", "--batch", "--import", public)

	sign := func(passphrase string) (string, error) {
		t.Setenv("GPG_PASSPHRASE", passphrase)
		return signer.run("../../scripts/sign.sh", dir, key)
	}
	verify := []string{"--verify", filepath.Join(dir, sums+".sig"), filepath.Join(dir, sums)}
	if out, err := sign("wrong"); err == nil {
		t.Errorf("signed with a wrong passphrase:\n%s", out)
	}
	if out, err := sign(passphrase); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	user.must("gpg", verify...)
	if bytes.HasPrefix(read(t, os.DirFS(dir), sums+".sig"), []byte("-----BEGIN")) {
		t.Error("the signature is ASCII-armored; the registry requires a binary one")
	}

	manifest := filepath.Base(released(t, "*_manifest.json"))
	write(t, filepath.Join(dir, manifest), "{}")
	if out, err := sign(passphrase); err == nil || !strings.Contains(out, manifest) {
		t.Errorf("signing a release with a modified file: %v\n%s", err, out)
	}
	write(t, filepath.Join(dir, sums), "modified")
	if out, err := user.run("gpg", verify...); err == nil {
		t.Errorf("the signature is valid for modified checksums:\n%s", out)
	}
}

// keyring is a temporary GnuPG home directory.
type keyring struct {
	t    *testing.T
	home string
}

func newKeyring(t *testing.T) keyring {
	k := keyring{t, t.TempDir()}
	// Without it, gpg-agent spends seconds on calibrating and applying the passphrase's key derivation.
	write(t, filepath.Join(k.home, "gpg-agent.conf"), "s2k-count 65536\n")
	t.Cleanup(func() { k.must("gpgconf", "--kill", "gpg-agent") })
	return k
}

func (k keyring) run(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...) // without the test's context, which is canceled before the cleanup
	cmd.Env = append(os.Environ(), "GNUPGHOME="+k.home)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (k keyring) must(name string, args ...string) {
	k.t.Helper()
	if out, err := k.run(name, args...); err != nil {
		k.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
}
