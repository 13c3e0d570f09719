// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// agentVariable names the socket of the user's ssh-agent.
const agentVariable = "SSH_AUTH_SOCK"

// credentials are the keys that a login shows, in this order, and where they are from.
type credentials struct {
	signers []ssh.Signer
	source  string
	agent   net.Conn // nil where no agent signs
}

// close ends the connection to the agent. The signers are of no use afterwards.
func (c *credentials) close() {
	if c.agent != nil {
		_ = c.agent.Close() // it was asked, nothing is lost
	}
}

// load finds the keys. It is called for every login: an agent may have been
// given its keys in the meantime.
func (k Key) load() (*credentials, error) {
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
		return askAgent(k.AgentSocket)
	case env != "":
		return k.parse([]byte(env), EnvironmentKey)
	}
	return k.own()
}

// Public is the public half of the key, a line of authorized_keys without a comment; of several keys
// the first one's. Nothing is asked but the key's file or agent.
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

func (k Key) parse(pem []byte, source string) (*credentials, error) {
	pem = textfile.Unmarked(pem)
	signer, err := ssh.ParsePrivateKey(pem)
	if missing := (*ssh.PassphraseMissingError)(nil); errors.As(err, &missing) {
		if k.Passphrase == "" {
			return nil, fmt.Errorf("%w, and none was given: %s", ErrPassphrase, source)
		}
		signer, err = ssh.ParsePrivateKeyWithPassphrase(pem, []byte(k.Passphrase))
		if errors.Is(err, x509.IncorrectPasswordError) {
			return nil, fmt.Errorf("%w, and the configured one does not decrypt it: %s", ErrPassphrase, source)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrNoKey, source, err)
	}
	return &credentials{signers: []ssh.Signer{signer}, source: source}, nil
}

func askAgent(socket string) (*credentials, error) {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return nil, fmt.Errorf("%w: the ssh-agent does not respond: %w", ErrNoKey, err)
	}
	signers, err := agent.NewClient(conn).Signers()
	if err == nil && len(signers) == 0 {
		err = errors.New("it holds no key")
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("%w: the ssh-agent at %s: %w", ErrNoKey, socket, err)
	}
	return &credentials{signers: signers, source: "the ssh-agent at " + socket, agent: conn}, nil
}
