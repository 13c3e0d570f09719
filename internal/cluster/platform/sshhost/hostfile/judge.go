// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package hostfile

import (
	"bytes"
	"slices"

	"golang.org/x/crypto/ssh"
)

// Verdict is the result of checking a host key against the files.
type Verdict int

// The verdicts.
const (
	New     Verdict = iota // no key is listed for the machine
	Known                  // the key is listed, or certified by an authority for the machine
	Changed                // only other keys, of any type, are listed for the machine
	Revoked                // the key, or the authority that certified it, is revoked for the machine
)

// Host holds the lines that match one machine.
type Host struct {
	name  string // without a port, as in certificates
	lines []Line
	// bare holds the lines that match the name without its port, if the port is not 22. They apply only if no other
	// line lists a key. They can accept or revoke a key but never report a change, because a different key may belong
	// to another server on that host.
	bare []Line
}

// Of returns the lines that match the given host and port.
func (l Lines) Of(host string, port int) Host {
	h := Host{name: name(host, standardPort), lines: l.of(name(host, port))}
	if port != standardPort {
		h.bare = l.of(name(host, standardPort))
	}
	return h
}

// Keys returns the lines that list a key of the machine, excluding authorities and revocations.
func (h Host) Keys() []Line {
	return slices.DeleteFunc(slices.Clone(h.lines), func(l Line) bool { return l.marker != own })
}

// Judge returns the verdict on a key and the deciding line, which is zero for New and Changed.
func (h Host) Judge(key ssh.PublicKey) (Verdict, Line) {
	verdict, line := judge(h.lines, h.name, key)
	if verdict == New {
		if again, by := judge(h.bare, h.name, key); again == Known || again == Revoked {
			return again, by
		}
	}
	// A certificate that is invalid or has no trusted authority is checked as a plain key.
	if certificate, ok := key.(*ssh.Certificate); ok && verdict != Known && verdict != Revoked {
		return h.Judge(certificate.Key)
	}
	return verdict, line
}

// Certifies reports whether key is a valid certificate from an authority for the machine.
func (h Host) Certifies(key ssh.PublicKey) bool {
	verdict, line := h.Judge(key)
	return verdict == Known && line.marker == authority
}

// judge checks a key against lines that all match the machine.
func judge(lines []Line, name string, key ssh.PublicKey) (Verdict, Line) {
	certificate, certified := key.(*ssh.Certificate)
	for _, l := range lines {
		if l.marker == revoked && (equal(l.Key, plain(key)) || certified && equal(l.Key, certificate.SignatureKey)) {
			return Revoked, l
		}
	}
	verdict := New
	for _, l := range lines {
		switch {
		case certified && l.marker == authority && equal(l.Key, certificate.SignatureKey) && valid(certificate, name):
			return Known, l
		case certified || l.marker != own:
		case equal(l.Key, key):
			return Known, l
		default:
			verdict = Changed
		}
	}
	return verdict, Line{}
}

// valid reports whether c is a currently valid host certificate for name. It also verifies the signature.
func valid(c *ssh.Certificate, name string) bool {
	switch {
	case c.CertType != ssh.HostCert:
		return false
	case len(c.ValidPrincipals) == 0:
		return validWithoutPrincipals(c)
	}
	return new(ssh.CertChecker).CheckCert(name, c) == nil
}

func plain(key ssh.PublicKey) ssh.PublicKey {
	if c, ok := key.(*ssh.Certificate); ok {
		return c.Key
	}
	return key
}

func equal(a, b ssh.PublicKey) bool { return bytes.Equal(a.Marshal(), b.Marshal()) }
