// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"net"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost/hostfile"
)

// keyAlgorithms maps each supported host key type to the signature algorithms to request. SHA-1 is excluded.
var keyAlgorithms = map[string][]string{
	ssh.KeyAlgoED25519:  {ssh.KeyAlgoED25519},
	ssh.KeyAlgoECDSA256: {ssh.KeyAlgoECDSA256},
	ssh.KeyAlgoECDSA384: {ssh.KeyAlgoECDSA384},
	ssh.KeyAlgoECDSA521: {ssh.KeyAlgoECDSA521},
	ssh.KeyAlgoRSA:      {ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256},
}

// preferred lists the supported key types in OpenSSH's order of preference.
var preferred = []string{ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521, ssh.KeyAlgoRSA}

// certificates lists the algorithms that make a server present its host certificate.
var certificates = []string{ssh.CertAlgoED25519v01, ssh.CertAlgoECDSA256v01, ssh.CertAlgoECDSA384v01, ssh.CertAlgoECDSA521v01,
	ssh.CertAlgoRSASHA512v01, ssh.CertAlgoRSASHA256v01}

// hostKeyCheck verifies one server's host key. The known_hosts files are reread for every connection, so a recorded key
// is pinned from then on.
type hostKeyCheck struct {
	endpoint Endpoint
	given    []pin
	pinned   *pin // the key that the pin store requires, if any
	// known holds the lines of the alias if it has keys or may get one, and otherwise equals byAddress.
	known, byAddress hostfile.Host
	damaged          []hostfile.Place
	// Invariant: verdict is nil only after the server has presented an accepted key.
	verdict error
	seen    bool
}

func newHostKeyCheck(e Endpoint) (*hostKeyCheck, error) {
	c := &hostKeyCheck{endpoint: e, verdict: errors.New("the server has not presented its host key yet")}
	for _, line := range e.HostKey.Given {
		p, err := parsePin(line)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrConfig, err)
		}
		c.given = append(c.given, p)
	}
	entry := e.HostKey.PinStore.get(c.pinStoreName())
	if entry.trust >= trustPinned && len(c.given) == 0 {
		c.pinned = &entry.key
	}
	var files []string
	for i, name := range e.HostKey.Files {
		file, err := expandHome(name)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrKnownHosts, err)
		}
		if _, err := os.Stat(file); i == 0 && e.HostKey.Record && errors.Is(err, os.ErrNotExist) {
			continue // created when the first key is recorded
		}
		files = append(files, file)
	}
	lines, err := hostfile.Read(files...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrKnownHosts, err)
	}
	c.known, c.damaged = lines.Of(e.Address, e.Port), lines.Damaged
	c.byAddress = c.known
	if e.HostKey.Alias != "" {
		if own := lines.Of(e.HostKey.Alias, 22); len(own.Keys()) > 0 || e.HostKey.Record {
			c.known = own
		}
	}
	return c, nil
}

// algorithms returns the host key algorithms to request. Known key types precede the others, so that a server with
// several keys presents a known one. Certificates come first of all; without a trusted authority, a certificate is
// verified as a plain key.
func (c *hostKeyCheck) algorithms() []string {
	var first, last []string
	expected := c.expected()
	for _, kind := range preferred {
		if slices.ContainsFunc(expected, func(p pin) bool { return p.kind == kind }) {
			first = append(first, keyAlgorithms[kind]...)
		} else {
			last = append(last, keyAlgorithms[kind]...)
		}
	}
	return slices.Concat(certificates, first, last)
}

func (c *hostKeyCheck) expected() []pin {
	if c.pinned != nil {
		return []pin{*c.pinned}
	}
	pins := slices.Clone(c.given)
	for _, l := range c.known.Keys() {
		pins = append(pins, pinOf(l.Key))
	}
	return pins
}

// check is an ssh.HostKeyCallback.
func (c *hostKeyCheck) check(_ string, _ net.Addr, key ssh.PublicKey) error {
	c.seen = true
	c.verdict = c.judge(key)
	return c.verdict
}

func (c *hostKeyCheck) judge(key ssh.PublicKey) error {
	if c.endpoint.HostKey.Unverified {
		return nil
	}
	verdict, by := c.known.Judge(key)
	certified := c.known.Certifies(key) || c.byAddress.Certifies(key)
	// A key that is listed for the address is recorded below if the alias has none yet. Otherwise any key could be recorded later.
	unrecorded := verdict == hostfile.New && c.endpoint.HostKey.Record
	if v, line := c.byAddress.Judge(key); v == hostfile.Revoked || v == hostfile.Known && verdict != hostfile.Revoked && !unrecorded {
		verdict, by = v, line
	}
	if certificate, ok := key.(*ssh.Certificate); ok {
		key = certificate.Key
	}
	refusal := &HostKeyError{Address: c.endpoint.target(), Got: pinOf(key).String(), Source: c.source()}
	matches := func(p pin) bool { return p.matches(key) }
	switch {
	case verdict == hostfile.Revoked:
		refusal.Want, refusal.Source = []string{"any other"}, fmt.Sprintf("revoked by %s:%d", by.File, by.Number)
		return refusal
	case certified, slices.ContainsFunc(c.given, matches):
		c.accept(key, trustVerified)
		if unrecorded {
			return c.record(key)
		}
		return nil
	case c.pinned != nil && matches(*c.pinned) && verdict == hostfile.New && c.endpoint.HostKey.Record:
		return c.record(key) // for later processes that do not load the pin store
	case c.pinned != nil && matches(*c.pinned):
		return nil
	case c.pinned == nil && verdict == hostfile.Known:
		c.accept(key, trustFile)
		return nil
	}
	for _, p := range c.expected() {
		refusal.Want = append(refusal.Want, p.String())
	}
	if len(refusal.Want) == 0 && c.endpoint.HostKey.Record {
		return c.record(key)
	}
	if len(refusal.Want) == 0 {
		for _, at := range c.damaged {
			refusal.Unread = append(refusal.Unread, fmt.Sprintf("%s:%d", at.File, at.Number))
		}
	}
	return refusal
}

func (c *hostKeyCheck) record(key ssh.PublicKey) error {
	err := record(c.endpoint.HostKey.Files[0], cmp.Or(c.endpoint.HostKey.Alias, c.endpoint.target()), key)
	if err == nil {
		c.accept(key, trustFile)
	}
	return err
}

func (c *hostKeyCheck) accept(key ssh.PublicKey, why trust) {
	c.endpoint.HostKey.PinStore.put(c.pinStoreName(), pinStoreEntry{pinOf(key), why})
}

func (c *hostKeyCheck) pinStoreName() string {
	return PinStoreName(c.endpoint.HostKey.Alias, c.endpoint.Address, c.endpoint.Port)
}

func (c *hostKeyCheck) source() string {
	if c.pinned != nil {
		return pinStoreSource
	}
	var from []string
	switch {
	case len(c.given) == 0:
	case c.endpoint.Instance.Zone != "":
		from = append(from, "the keys of instance "+c.endpoint.Instance.Name)
	default:
		from = append(from, "the configuration")
	}
	for _, l := range c.known.Keys() {
		from = append(from, fmt.Sprintf("%s:%d", l.File, l.Number))
	}
	return strings.Join(from, ", ")
}
