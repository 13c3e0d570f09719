// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// agentVariable names the socket of the user's ssh-agent.
const agentVariable = "SSH_AUTH_SOCK"

// credentials holds the keys that a login offers, in order, and their source.
type credentials struct {
	signers []ssh.Signer
	source  string
	agent   net.Conn // nil unless an ssh-agent is used
}

// close closes the connection to the ssh-agent, after which the signers are unusable.
func (c *credentials) close() {
	if c.agent != nil {
		_ = c.agent.Close() // no data can be lost
	}
}

// load loads the keys. It is called for every login, because keys may have been added to the ssh-agent in the meantime.
func (k Key) load() (*credentials, error) {
	c, err := k.loadAll()
	if err != nil {
		return nil, err
	}
	c.signers = slices.DeleteFunc(slices.Clone(c.signers), func(s ssh.Signer) bool { return isListed(s.PublicKey(), k.Except) })
	if len(c.signers) == 0 {
		c.close()
		return nil, fmt.Errorf("%w: %s", ErrExcepted, c.source)
	}
	return c, nil
}

// isListed reports whether one of the lines of authorized_keys has the key.
func isListed(key ssh.PublicKey, authorized []string) bool {
	return slices.ContainsFunc(authorized, func(line string) bool {
		listed, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
		return err == nil && bytes.Equal(listed.Marshal(), key.Marshal())
	})
}

// Unlisted returns the lines of authorized_keys whose keys are not among the lines in others. It ignores comments and options.
func Unlisted(lines, others []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
		return err != nil || isListed(key, others)
	})
}

// loadAll loads the keys without regard to Except.
func (k Key) loadAll() (*credentials, error) {
	switch env := os.Getenv(EnvironmentKey); {
	case len(k.PEM) > 0:
		return k.parse(k.PEM, "the configured private key")
	case k.File != "":
		file, err := expandHome(k.File)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoKey, err)
		}
		return k.identity(file)
	case k.AgentSocket != "":
		return loadFromAgent(k.AgentSocket)
	case env != "":
		return k.parse([]byte(env), EnvironmentKey)
	}
	return k.defaultKeys()
}

// Public returns the first key's public half as an authorized_keys line without a comment. It accesses only the key's
// file or the ssh-agent.
func (k Key) Public() (string, error) {
	c, err := k.load()
	if err != nil {
		return "", err
	}
	defer c.close()
	public, err := ssh.ParsePublicKey(c.signers[0].PublicKey().Marshal())
	if err != nil {
		return "", fmt.Errorf("%w: %s: %w", ErrNoKey, c.source, err)
	}
	if certificate, ok := public.(*ssh.Certificate); ok {
		public = certificate.Key
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public))), nil
}

// RefusedBy reports whether a server with these lines of authorized_keys certainly refuses all private keys. It returns false if
// that cannot be determined, as for a key that cannot be loaded, or one with a certificate.
func (k Key) RefusedBy(authorized []string) bool {
	c, err := k.load()
	if err != nil {
		return false
	}
	defer c.close()
	for _, signer := range c.signers {
		own := signer.PublicKey()
		if strings.Contains(own.Type(), "-cert-") || isListed(own, authorized) {
			return false
		}
	}
	return true
}

func (k Key) parse(pem []byte, source string) (*credentials, error) {
	pem = textfile.Normalize(pem)
	signer, err := ssh.ParsePrivateKey(pem)
	if _, ok := errors.AsType[*ssh.PassphraseMissingError](err); ok {
		if k.Passphrase == "" {
			return nil, fmt.Errorf("%w, and none was given: %s", ErrPassphrase, source)
		}
		signer, err = protectedKey{pem: string(pem), passphrase: k.Passphrase}.decrypt()
		if errors.Is(err, x509.IncorrectPasswordError) {
			return nil, fmt.Errorf("%w, and the configured one does not decrypt it: %s", ErrPassphrase, source)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrNoKey, source, err)
	}
	return &credentials{signers: []ssh.Signer{signer}, source: source}, nil
}

func loadFromAgent(socket string) (*credentials, error) {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return nil, fmt.Errorf("%w: the ssh-agent does not respond: %w", ErrNoKey, err)
	}
	signers, err := agent.NewClient(conn).Signers()
	held := len(signers)
	signers = slices.DeleteFunc(signers, isUnsupported)
	switch {
	case err != nil:
	case held == 0:
		err = errors.New("it holds no key")
	case len(signers) == 0:
		err = errors.New("it holds only keys of unsupported types, such as DSA")
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%w: the ssh-agent at %s: %w", ErrNoKey, socket, err)
	}
	return &credentials{signers: signers, source: "the ssh-agent at " + socket, agent: conn}, nil
}

// isUnsupported reports whether package ssh cannot parse a key or certificate that an ssh-agent lists.
func isUnsupported(s ssh.Signer) bool {
	_, err := ssh.ParsePublicKey(s.PublicKey().Marshal())
	return err != nil
}

// keysPerConnection is how many keys are offered per connection. sshd disconnects after MaxAuthTries, which defaults to 6.
const keysPerConnection = 5

// offer offers a login's keys one by one. If the server disconnects early, the next connection continues with the
// remaining keys.
type offer struct {
	left  []ssh.Signer
	shown ssh.PublicKey // the last key offered; after a login, the accepted key
}

// newOffer starts with the previously accepted key, if any, because each failed login may incur a penalty (sshd's
// PerSourcePenalties).
func newOffer(signers []ssh.Signer, before ssh.PublicKey) *offer {
	o := &offer{left: slices.Clone(signers)}
	if before == nil {
		return o
	}
	i := slices.IndexFunc(o.left, func(s ssh.Signer) bool { return bytes.Equal(s.PublicKey().Marshal(), before.Marshal()) })
	if i > 0 {
		first := o.left[i]
		o.left = slices.Insert(slices.Delete(o.left, i, i+1), 0, first)
	}
	return o
}

var errShown = errors.New("every key was shown")

func (o *offer) next() ([]ssh.Signer, error) {
	if len(o.left) == 0 {
		return nil, errShown // unreachable: method limits the attempts to the remaining keys
	}
	s := o.left[0]
	o.left, o.shown = o.left[1:], s.PublicKey()
	return []ssh.Signer{s}, nil
}

// method returns the authentication method that offers the next keys on one connection.
func (o *offer) method() ssh.AuthMethod {
	return ssh.RetryableAuthMethod(ssh.PublicKeysCallback(o.next), min(len(o.left), keysPerConnection))
}
