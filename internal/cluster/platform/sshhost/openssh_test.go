// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

// certify returns a certificate for key, signed by authority, as a line of a .pub file.
func certify(t *testing.T, authority, key testKey, kind uint32, life time.Duration, names ...string) string {
	t.Helper()
	now := time.Now()
	c := &ssh.Certificate{Key: key.Signer.PublicKey(), CertType: kind, KeyId: "test", ValidPrincipals: names,
		ValidAfter: uint64(now.Add(-2 * time.Hour).Unix()), ValidBefore: uint64(now.Add(life).Unix())}
	if kind == ssh.UserCert {
		c.Extensions = map[string]string{"permit-pty": ""}
	}
	if err := c.SignCert(rand.Reader, authority.Signer); err != nil {
		t.Fatal(err)
	}
	return string(ssh.MarshalAuthorizedKey(c))
}

// openSSH logs in with OpenSSH's client, configured only by the given ssh_config(5) options.
func openSSH(t *testing.T, s *server, options ...string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	config := write(t, "ssh_config", strings.Join(append(options, "BatchMode yes", "GlobalKnownHostsFile none", "IdentitiesOnly yes",
		"UpdateHostKeys no", "LogLevel ERROR"), "\n")+"\n")
	out, err := exec.CommandContext(ctx, "ssh", "-F", config, "-p", fmt.Sprint(s.Port), s.User+"@127.0.0.1", "true").CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return err
}

// same checks that OpenSSH's client and this package's client had the same outcome. Both must have logged in if the
// parameter in is true, and both must have failed otherwise.
func same(t *testing.T, in bool, theirs, ours error) {
	t.Helper()
	if (theirs == nil) != in {
		t.Errorf("OpenSSH: %v", theirs)
	}
	if (ours == nil) != in {
		t.Errorf("here: %v", ours)
	}
}

func needOpenSSH(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("ssh"); err != nil {
		t.Skip("no ssh: install openssh-client (scripts/deps.sh) to run this")
	}
}

// TestKnownHostsAsOpenSSH checks that both clients verify a server identically, given the same known_hosts files.
func TestKnownHostsAsOpenSSH(t *testing.T) {
	needOpenSSH(t)
	ed, rsa, other, otherRSA, authority := newKey(t), newRSAKey(t), newKey(t), newRSAKey(t), newKey(t)
	certificate := func(name string, life time.Duration, names ...string) string {
		return write(t, name, certify(t, authority, ed, ssh.HostCert, life, names...))
	}
	plain := startServer(t, serverOptions{HostKeys: []testKey{rsa, ed}})
	certified := startServer(t, serverOptions{HostKeys: []testKey{rsa, ed}, Lines: []string{"HostCertificate " + certificate("good.pub", time.Hour, "127.0.0.1")}})
	expired := startServer(t, serverOptions{HostKeys: []testKey{ed}, Lines: []string{"HostCertificate " + certificate("old.pub", -time.Hour, "127.0.0.1")}})
	elsewhere := startServer(t, serverOptions{HostKeys: []testKey{ed}, Lines: []string{"HostCertificate " + certificate("else.pub", time.Hour, "example.com")}})
	const authorityAll = "@cert-authority * "
	for name, tc := range map[string]struct {
		on     *server
		files  []string // {at} is replaced by the server's name in known_hosts
		record bool
		in     bool
	}{
		"its key":                                 {files: []string{"{at} " + ed.Line()}, in: true},
		"its key of another type":                 {files: []string{"{at} " + rsa.Line()}, in: true},
		"another key":                             {files: []string{"{at} " + other.Line()}},
		"another key, of another type":            {files: []string{"{at} " + otherRSA.Line()}},
		"another key of the machine before":       {files: []string{"{at} " + other.Line() + "\n{at} " + ed.Line()}, in: true},
		"another type before, which is wrong":     {files: []string{"{at} " + otherRSA.Line() + "\n{at} " + ed.Line()}, in: true},
		"an authority before":                     {files: []string{"@cert-authority * " + other.Line() + "\n{at} " + ed.Line()}, in: true},
		"the key as that of an authority":         {files: []string{"@cert-authority * " + ed.Line()}},
		"nothing":                                 {files: []string{"# a comment\n\n"}},
		"a hashed name":                           {files: []string{"{hashed} " + ed.Line()}, in: true},
		"a hashed name, another key":              {files: []string{"{hashed} " + other.Line()}},
		"a pattern":                               {files: []string{"*.example.com,[127.0.0.?]:* " + ed.Line()}, in: true},
		"everything":                              {files: []string{"* " + ed.Line()}, in: true},
		"excluded":                                {files: []string{"*,!{at},!127.0.0.1 " + ed.Line()}},
		"without its port":                        {files: []string{"127.0.0.1 " + ed.Line()}, in: true},
		"without its port, another key":           {files: []string{"127.0.0.1 " + other.Line()}},
		"another port":                            {files: []string{"[127.0.0.1]:1 " + ed.Line()}},
		"a comment of several words":              {files: []string{"{at} " + ed.Line() + " root at the machine, # made in May"}, in: true},
		"invalid lines before":                    {files: []string{"hello world\n{at} ssh-new AAAA\n{at} ssh-ed25519 AAAA\n@other {at} " + ed.Line() + "\n{at} " + ed.Line()}, in: true},
		"an unknown marker":                       {files: []string{"@other {at} " + ed.Line()}},
		"tabs, spaces, CRLF":                      {files: []string{"\t {at}\t" + strings.Replace(ed.Line(), " ", "  ", 1) + "\r\n"}, in: true},
		"the second file":                         {files: []string{"# none", "{at} " + ed.Line()}, in: true},
		"one file against another":                {files: []string{"{at} " + other.Line(), "{at} " + ed.Line()}, in: true},
		"revoked":                                 {files: []string{"{at} " + ed.Line() + "\n@revoked * " + ed.Line()}},
		"revoked in the second file":              {files: []string{"{at} " + ed.Line(), "@revoked {at} " + ed.Line()}},
		"revoked for another machine":             {files: []string{"{at} " + ed.Line() + "\n@revoked example.com " + ed.Line()}, in: true},
		"first contact":                           {files: []string{""}, record: true, in: true},
		"first contact, an authority is known":    {files: []string{authorityAll + other.Line()}, record: true, in: true},
		"first contact, another key is known":     {files: []string{"{at} " + other.Line()}, record: true},
		"first contact, another type is known":    {files: []string{"{at} " + otherRSA.Line()}, record: true},
		"first contact, revoked":                  {files: []string{"@revoked * " + ed.Line()}, record: true},
		"certificate":                             {on: certified, files: []string{authorityAll + authority.Line()}, in: true},
		"certificate, authority without port":     {on: certified, files: []string{"@cert-authority 127.0.0.1 " + authority.Line()}, in: true},
		"certificate of another authority":        {on: certified, files: []string{authorityAll + other.Line()}},
		"certificate, its key alone is known":     {on: certified, files: []string{"{at} " + ed.Line()}, in: true},
		"certificate, another key is known":       {on: certified, files: []string{"{at} " + other.Line() + "\n" + authorityAll + authority.Line()}, in: true},
		"certificate, authority for others":       {on: certified, files: []string{"@cert-authority example.com " + authority.Line()}},
		"certificate, authority revoked":          {on: certified, files: []string{authorityAll + authority.Line() + "\n@revoked * " + authority.Line()}},
		"certificate, key revoked":                {on: certified, files: []string{authorityAll + authority.Line() + "\n@revoked * " + ed.Line()}},
		"certificate that has expired":            {on: expired, files: []string{authorityAll + authority.Line()}},
		"certificate that has expired, key known": {on: expired, files: []string{authorityAll + authority.Line() + "\n{at} " + ed.Line()}, in: true},
		"certificate for another name":            {on: elsewhere, files: []string{authorityAll + authority.Line()}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := tc.on
			if s == nil {
				s = plain
			}
			at := fmt.Sprintf("[127.0.0.1]:%d", s.Port)
			strict := "StrictHostKeyChecking yes"
			if tc.record {
				strict = "StrictHostKeyChecking accept-new"
			}
			files := func() (all []string) {
				for _, text := range tc.files {
					text = strings.ReplaceAll(text, "{hashed}", knownhosts.HashHostname(at))
					all = append(all, write(t, "known_hosts", strings.ReplaceAll(text, "{at}", at)))
				}
				return all
			}
			theirs := openSSH(t, s, strict, "IdentityFile "+write(t, "id", string(s.Key.PEM)), "UserKnownHostsFile "+strings.Join(files(), " "))
			cfg := s.config()
			cfg.HostKey = HostKey{Files: files(), Record: tc.record}
			same(t, tc.in, theirs, newHost(t, cfg).Connect(within(t)))
		})
	}
}

// write creates a file in a new temporary directory.
func write(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestLoginAsOpenSSH checks that both clients choose identically from the same keys.
func TestLoginAsOpenSSH(t *testing.T) {
	needOpenSSH(t)
	authority, certified, expired, stranger := newKey(t), newKey(t), newKey(t), newKey(t)
	s := startServer(t, serverOptions{Lines: []string{"TrustedUserCAKeys " + write(t, "authority.pub", authority.Line()), "MaxAuthTries 3"}})
	var agent []testKey
	for range 6 {
		agent = append(agent, newKey(t))
	}
	agent = append(agent, s.Key, certified)
	t.Setenv(agentVariable, serveAgent(t, agent...))
	known := write(t, "known_hosts", s.knownHosts(s.HostKeys[0]))
	for _, tc := range []struct {
		name  string
		files map[string]string // in one directory; the one named id is the identity
		in    bool
	}{
		{"a private key", map[string]string{"id": string(s.Key.PEM)}, true},
		{"one that is not authorized", map[string]string{"id": string(stranger.PEM)}, false},
		{"the public half of one in the agent", map[string]string{"id": s.Key.Line()}, true},
		{"only the public half exists", map[string]string{"id.pub": s.Key.Line()}, true},
		{"a public key without a private key", map[string]string{"id": stranger.Line()}, false},
		{"protected, and in the agent", map[string]string{"id": string(protected(t, s.Key, "open"))}, true},
		{"protected", map[string]string{"id": string(protected(t, stranger, "open"))}, false},
		{"a certificate next to the key", map[string]string{"id": string(certified.PEM), "id-cert.pub": certify(t, authority, certified, ssh.UserCert, time.Hour, s.User)}, true},
		{"a certificate, the key in the agent", map[string]string{"id": certified.Line(), "id-cert.pub": certify(t, authority, certified, ssh.UserCert, time.Hour, s.User)}, true},
		{"without its certificate", map[string]string{"id": string(certified.PEM)}, false},
		{"a certificate that has expired", map[string]string{"id": string(expired.PEM), "id-cert.pub": certify(t, authority, expired, ssh.UserCert, -time.Hour, s.User)}, false},
		{"a certificate for another user", map[string]string{"id": string(expired.PEM), "id-cert.pub": certify(t, authority, expired, ssh.UserCert, time.Hour, "nobody")}, false},
		{"a certificate of another key", map[string]string{"id": string(s.Key.PEM), "id-cert.pub": certify(t, authority, expired, ssh.UserCert, time.Hour, s.User)}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			for name, text := range tc.files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			id := filepath.Join(dir, "id")
			theirs := openSSH(t, s, "UserKnownHostsFile "+known, "IdentityFile "+id)
			cfg := s.config()
			cfg.Key = Key{File: id}
			same(t, tc.in, theirs, newHost(t, cfg).Connect(within(t)))
		})
	}
}
