// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// TLS holds the paths of the certificates and how they are used.
type TLS struct {
	// CA may be a directory, and a client node may lack Cert and Key, if Rules tolerates that.
	CA, Cert, Key string
	Rules         profile.TLSRules `json:"-"`
	// AnyClient admits HTTPS clients without a certificate.
	AnyClient bool
	// HTTPSAddress is the first host:port of the HTTP API over TLS, or empty.
	HTTPSAddress string
	// Domain is part of the names in certificates of an external CA. It is not in the configuration's hash.
	Domain string `json:"-"`
	// Enrollment is zero without auto_encrypt.
	Enrollment Enrollment `json:",omitzero"`
}

// Certificates are the paths of a CA file, a certificate and its key.
type Certificates struct{ CA, Cert, Key string }

func (c Certificates) hasPair() bool { return c.Cert != "" && c.Key != "" }

// The prefixes of the keys in Consul's tls block.
const (
	tlsDefaults = "tls.defaults."
	tlsHTTPS    = "tls.https."
	tlsRPC      = "tls.internal_rpc."
)

// filesIn returns the files of a block of tls, and those of fallback where it has none.
func (f *File) filesIn(block string, fallback Certificates) Certificates {
	set := f.OtherSecurityKeys
	return Certificates{cmp.Or(set[block+"ca_file"], fallback.CA), cmp.Or(set[block+"cert_file"], fallback.Cert), cmp.Or(set[block+"key_file"], fallback.Key)}
}

// defaultFiles returns the files of listeners that do not have their own.
func (f *File) defaultFiles() Certificates {
	in := func(name string) string {
		if f.CertsDir == "" {
			return ""
		}
		return filepath.Join(f.CertsDir, name)
	}
	return Certificates{cmp.Or(f.CAFile, in("ca.crt")), cmp.Or(f.CertFile, in("node.crt")), cmp.Or(f.KeyFile, in("node.key"))}
}

// caPath returns the directory of CAs that a block of tls uses if it has no CA file. Only the profile consul reads one.
func (f *File) caPath(block string) string {
	if f.Profile() != profile.Consul {
		return ""
	}
	set := f.OtherSecurityKeys
	return cmp.Or(set[block+"ca_path"], set[tlsDefaults+"ca_path"], set["ca_path"])
}

// filesOf returns the files that are configured for a block of tls.
func (f *File) filesOf(block string) Certificates {
	files := f.filesIn(block, f.defaultFiles())
	files.CA = cmp.Or(files.CA, f.caPath(block))
	return files
}

// nodeFiles returns the files that are configured for the server port.
func (f *File) nodeFiles() Certificates { return f.filesOf(tlsRPC) }

// incompleteFiles is why some certificate files have no effect.
const incompleteFiles = "the certificates are incomplete"

// doesWithoutTLS reports whether the server port has too few files for TLS, and may do without it, as in Consul.
func (f *File) doesWithoutTLS() bool {
	files := f.nodeFiles()
	complete := files.CA != "" && (files.hasPair() || f.isClient())
	return !complete && !f.requiresNodeTLS() && f.Profile().Admits(profile.IdleRestriction)
}

// secured reports whether the engine has certificates for the server port.
func (f *File) secured() bool {
	return f.nodeFiles() != Certificates{} && !f.httpsOnly() && !f.doesWithoutTLS()
}

// CertFiles returns the paths of the CA, the certificate and the key of the server port. They are empty if it has no TLS.
func (f *File) CertFiles() (ca, cert, key string) {
	switch files := f.nodeFiles(); {
	case f.enrolls():
		return files.CA, filepath.Join(f.enrollmentDir(), "node.crt"), filepath.Join(f.enrollmentDir(), "node.key")
	case f.isAnonymous():
		return files.CA, "", ""
	case f.secured():
		return files.CA, files.Cert, files.Key
	}
	return "", "", ""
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
	t := &TLS{Rules: f.tlsRules()}
	t.CA, t.Cert, t.Key = f.CertFiles()
	for _, key := range []struct{ name, value string }{{"ca_file", t.CA}, {"cert_file", t.Cert}, {"key_file", t.Key}} {
		if key.value == "" && !f.isAnonymous() {
			return refuse(key.name, "", "required for TLS", "Set ca_file, cert_file and key_file, or certs_dir.")
		}
	}
	t.AnyClient = !f.verifiesHTTPS()
	c.TLS = t
	return f.https(c)
}

func loopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

func refuse(field, value, why, next string) error {
	return &problem.Cause{What: "the configuration is refused", Why: fmt.Sprintf("%s = %q: %s", field, value, why), Next: next, Field: field}
}
