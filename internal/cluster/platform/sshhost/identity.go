// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// maxKeyFile is the maximum size of a key file in bytes.
const maxKeyFile = 1 << 20

// defaultIdentities lists OpenSSH's default key files in ~/.ssh, in its order.
var defaultIdentities = []string{"id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk"}

// identity loads a key file like OpenSSH's IdentityFile. A private key is used directly. For a public key, or a private
// key that cannot be decrypted, the matching key in the ssh-agent is used. A certificate next to the file is offered
// first.
func (k Key) identity(file string) (*credentials, error) {
	text, err := textfile.ReadKeys(file, maxKeyFile)
	if errors.Is(err, os.ErrNotExist) {
		if public, other := textfile.ReadKeys(file+".pub", maxKeyFile); other == nil {
			text, err = public, nil // the private half is in hardware
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoKey, err)
	}
	public, _, _, _, notPublic := ssh.ParseAuthorizedKey(text)
	if notPublic != nil {
		c, err := k.parse(text, file)
		if err == nil {
			c.certify(certificateOf(file))
			return c, nil
		}
		if public = publicOf(file, text); public == nil || !errors.Is(err, ErrPassphrase) {
			return nil, err
		}
		if c, other := inAgent(public, file); other == nil {
			return c, nil
		}
		return nil, err
	}
	return inAgent(public, file)
}

// publicOf returns the public half of an encrypted private key, or nil if it cannot be determined.
func publicOf(file string, text []byte) ssh.PublicKey {
	_, err := ssh.ParseRawPrivateKey(text)
	if missing, ok := errors.AsType[*ssh.PassphraseMissingError](err); ok && missing.PublicKey != nil {
		return missing.PublicKey
	}
	return readPublic(file + ".pub")
}

func readPublic(file string) ssh.PublicKey {
	text, err := textfile.ReadKeys(file, maxKeyFile)
	if err != nil {
		return nil
	}
	key, _, _, _, err := ssh.ParseAuthorizedKey(text)
	if err != nil {
		return nil
	}
	return key
}

// certificateOf returns the user certificate next to a key file, or nil.
func certificateOf(file string) *ssh.Certificate {
	c, _ := readPublic(strings.TrimSuffix(file, ".pub") + "-cert.pub").(*ssh.Certificate)
	return c
}

// inAgent returns the keys in the user's ssh-agent that match public.
func inAgent(public ssh.PublicKey, file string) (*credentials, error) {
	certificate, certified := public.(*ssh.Certificate)
	if certified {
		public = certificate.Key
	} else {
		certificate = certificateOf(file)
	}
	socket := os.Getenv(agentVariable)
	if socket == "" {
		return nil, fmt.Errorf("%w: %s is a public key, and no ssh-agent (%s) is available for the private key", ErrNoKey, file, agentVariable)
	}
	c, err := loadFromAgent(socket)
	if err != nil {
		return nil, err
	}
	c.signers = slices.DeleteFunc(c.signers, func(s ssh.Signer) bool { return !bytes.Equal(plainKey(s), public.Marshal()) })
	if len(c.signers) == 0 {
		c.close()
		return nil, fmt.Errorf("%w: the ssh-agent at %s does not have the private key of %s", ErrNoKey, socket, file)
	}
	c.source = file
	c.certify(certificate)
	return c, nil
}

// certify puts the certificate before the keys, if it certifies one of them.
func (c *credentials) certify(certificate *ssh.Certificate) {
	if certificate == nil {
		return
	}
	for _, s := range c.signers {
		if signer, err := ssh.NewCertSigner(certificate, s); err == nil {
			c.signers = append([]ssh.Signer{signer}, c.signers...)
			return
		}
	}
}

// plainKey returns a signer's marshalled public key, without any certificate.
func plainKey(s ssh.Signer) []byte {
	blob := s.PublicKey().Marshal()
	if key, err := ssh.ParsePublicKey(blob); err == nil {
		if certificate, ok := key.(*ssh.Certificate); ok {
			return certificate.Key.Marshal()
		}
	}
	return blob
}

// defaultKeys returns the keys that OpenSSH offers by default: those in the ssh-agent, then the usable ones in ~/.ssh.
func (k Key) defaultKeys() (*credentials, error) {
	all := &credentials{}
	var sources []string
	var failures error
	if socket := os.Getenv(agentVariable); socket != "" {
		c, err := loadFromAgent(socket)
		if err == nil {
			all, sources = c, []string{c.source}
		}
		failures = err
	}
	home, err := os.UserHomeDir()
	if err != nil {
		home = ""
	}
	for _, name := range defaultIdentities {
		file := filepath.Join(home, ".ssh", name)
		text, err := textfile.ReadKeys(file, maxKeyFile)
		if home == "" || err != nil {
			continue
		}
		c, err := k.parse(text, file)
		if err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		if slices.ContainsFunc(all.signers, func(s ssh.Signer) bool { return bytes.Equal(plainKey(s), plainKey(c.signers[0])) }) {
			continue
		}
		c.certify(certificateOf(file))
		all.signers, sources = append(all.signers, c.signers...), append(sources, file)
	}
	if len(all.signers) > 0 {
		all.source = strings.Join(sources, ", or ")
		return all, nil
	}
	switch {
	case errors.Is(failures, ErrPassphrase), errors.Is(failures, ErrNoKey):
		return nil, failures
	}
	return nil, fmt.Errorf("%w: none is configured, %s is not set, no ssh-agent is available, and ~/.ssh contains no key", ErrNoKey, EnvironmentKey)
}
