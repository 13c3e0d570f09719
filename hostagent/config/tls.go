// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// TLS holds the paths of the certificates and how they are used.
type TLS struct {
	CA, Cert, Key string
	// AnyClient admits HTTPS clients without a certificate.
	AnyClient bool
	// HTTPSAddress is the first host:port of the HTTP API over TLS, or empty.
	HTTPSAddress string
	// Domain is part of the names in certificates of an external CA. It is not in the configuration's hash.
	Domain string `json:"-"`
	// Enrollment is zero without auto_encrypt.
	Enrollment Enrollment `json:",omitzero"`
}

// defaultHTTPSPort is Consul's.
const defaultHTTPSPort = 8501

// secured reports whether the engine has certificates.
func (f *File) secured() bool {
	return f.CertsDir != "" || f.CAFile != "" || f.CertFile != "" || f.KeyFile != ""
}

// CertFiles returns the paths of the CA, the certificate and the key. They are empty without TLS.
func (f *File) CertFiles() (ca, cert, key string) {
	if f.enrolls() {
		return f.CAFile, filepath.Join(f.enrollmentDir(), "node.crt"), filepath.Join(f.enrollmentDir(), "node.key")
	}
	in := func(name string) string {
		if f.CertsDir == "" {
			return ""
		}
		return filepath.Join(f.CertsDir, name)
	}
	return cmp.Or(f.CAFile, in("ca.crt")), cmp.Or(f.CertFile, in("node.crt")), cmp.Or(f.KeyFile, in("node.key"))
}

// plainHost returns the loopback host for plain HTTP, given the bind address of the TLS listeners.
func plainHost(bind string) string {
	if loopback(bind) {
		return bind
	}
	return "127.0.0.1"
}

// HTTPAddress returns the host:port of the plain HTTP API of an engine with this spec.
func HTTPAddress(s *agentapi.Spec) string {
	host := s.BindAddress
	if s.TLS != nil {
		host = plainHost(host)
	}
	return net.JoinHostPort(host, strconv.Itoa(s.Ports.HTTP))
}

func (f *File) tls(c *Config) error {
	t := &TLS{}
	t.CA, t.Cert, t.Key = f.CertFiles()
	for _, key := range []struct{ name, value string }{{"ca_file", t.CA}, {"cert_file", t.Cert}, {"key_file", t.Key}} {
		if key.value == "" {
			return refuse(key.name, "", "required for TLS", "Set ca_file, cert_file and key_file, or certs_dir.")
		}
	}
	verify := true
	for _, v := range []*bool{f.VerifyIncoming, f.VerifyIncomingHTTPS} {
		if v != nil {
			verify = *v
		}
	}
	t.AnyClient = !verify
	c.TLS = t
	port := cmp.Or(f.Ports.HTTPS, defaultHTTPSPort)
	switch {
	case port < 0:
		c.ignore("ports.https is disabled", "addresses.https", "verify_incoming_https")
		return nil
	case port > 65535:
		return refuse("ports.https", strconv.Itoa(port), "not a port", "Use a number from 1 to 65535, or -1 to disable it; Consul's is 8501.")
	case port == c.Ports.Server:
		return refuse("ports.https", strconv.Itoa(port), "the same as ports.server", "Give each listener its own port.")
	}
	l := f.clientHosts(c, "addresses.https", f.Addresses.HTTPS)
	if host := l.public(); host != "" && t.AnyClient && !f.denies() {
		c.Warnings = append(c.Warnings, fmt.Sprintf(
			"verify_incoming is false: any client that can reach %s has full read and write access", net.JoinHostPort(host, strconv.Itoa(port))))
	}
	var err error
	t.HTTPSAddress, c.Listeners.HTTPS, err = l.addresses(port)
	return err
}

func loopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

func refuse(field, value, why, next string) error {
	return &agentapi.Error{What: "the configuration is refused", Why: fmt.Sprintf("%s = %q: %s", field, value, why), Next: next, Field: field}
}
