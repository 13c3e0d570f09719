// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// HTTPSOptions configure TLS on the HTTPS listeners. The zero value is TLS 1.3 with the certificates of the server port.
type HTTPSOptions struct {
	// Own are the listeners' own files. CA verifies clients, and is empty if they need no certificate.
	Own Certificates `json:",omitzero"`
	// AllowTLS12 accepts TLS 1.2, with CipherSuites unless that is empty.
	AllowTLS12   bool     `json:",omitzero"`
	CipherSuites []uint16 `json:",omitzero"`
}

// defaultHTTPSPort is Consul's.
const defaultHTTPSPort = 8501

// tlsVersions are the values of tls_min_version.
var tlsVersions = map[string]uint16{
	"TLS_AUTO": tls.VersionTLS12,
	"TLSv1_0":  tls.VersionTLS10, "TLSv1_1": tls.VersionTLS11, "TLSv1_2": tls.VersionTLS12, "TLSv1_3": tls.VersionTLS13,
	"tls10": tls.VersionTLS10, "tls11": tls.VersionTLS11, "tls12": tls.VersionTLS12, "tls13": tls.VersionTLS13,
}

// httpsBlocks are the prefixes of the keys that apply to HTTPS. The first that is set takes precedence.
var httpsBlocks = []string{tlsHTTPS, tlsDefaults, ""}

// verifiesHTTPS reports whether HTTPS clients need a certificate.
func (f *File) verifiesHTTPS() bool {
	return *cmp.Or(f.VerifyIncomingHTTPS, f.VerifyIncoming, new(true))
}

// httpsOnly reports whether HTTPS has certificates, and the server port has none because no CA is configured for it.
func (f *File) httpsOnly() bool {
	files := f.filesOf(tlsHTTPS)
	plainPort := f.nodeFiles().CA == "" && f.filesIn(tlsRPC, Certificates{}) == Certificates{} || f.doesWithoutTLS()
	return plainPort && files.hasPair() && (files.CA != "" || !f.verifiesHTTPS())
}

// https fills in the HTTPS listeners of a node with certificates. c.TLS is nil if only HTTPS has them.
func (f *File) https(c *Config) error {
	port := cmp.Or(f.Ports.HTTPS, defaultHTTPSPort)
	switch {
	case port < 0:
		const disabled = "ports.https is disabled"
		c.ignore(disabled, "addresses.https", "verify_incoming_https", tlsHTTPS+"ca_file", tlsHTTPS+"cert_file", tlsHTTPS+"key_file")
		if c.TLS == nil {
			c.ignore(disabled+", and the server port also needs ca_file", "cert_file", "key_file")
		}
		return nil
	case f.isAnonymous() && !f.filesOf(tlsHTTPS).hasPair():
		c.ignore("the node has no certificate", "ports.https", "addresses.https", "verify_incoming_https", tlsHTTPS+"ca_file")
		return nil
	case port > 65535:
		return refuse("ports.https", strconv.Itoa(port), "not a port", "Use a number from 1 to 65535, or -1 to disable it; Consul's is 8501.")
	case port == c.Ports.Server:
		return refuse("ports.https", strconv.Itoa(port), "the same as ports.server", "Give each listener its own port.")
	}
	l := f.clientHosts(c, "addresses.https", f.Addresses.HTTPS)
	if host := l.public(); host != "" && !f.verifiesHTTPS() && !f.denies() {
		w := profile.Weakness{
			Flaw: profile.OpenHTTPS, What: "verify_incoming is false",
			Why:  fmt.Sprintf("any client that can reach %s has full read and write access", net.JoinHostPort(host, strconv.Itoa(port))),
			Next: "Set verify_incoming = true, or enable ACLs that deny by default",
		}
		c.Review.Admit(w) // every profile starts with it
		c.Warnings = append(c.Warnings, w.String())
	}
	first, more, err := l.addresses(port)
	if c.TLS != nil {
		c.TLS.HTTPSAddress = first
	} else if first != "" {
		more = slices.Insert(more, 0, first)
	}
	c.Listeners.HTTPS, c.Listeners.HTTPSOptions.Own = more, f.ownHTTPSFiles(c)
	return err
}

// ownHTTPSFiles returns the files of HTTPS, unless they are those of the server port.
func (f *File) ownHTTPSFiles(c *Config) Certificates {
	var node Certificates
	node.CA, node.Cert, node.Key = f.CertFiles()
	base := f.defaultFiles()
	if f.enrolls() {
		base.Cert, base.Key = "", ""
	}
	files := f.filesIn(tlsHTTPS, Certificates{cmp.Or(base.CA, f.caPath(tlsHTTPS), node.CA), cmp.Or(base.Cert, node.Cert), cmp.Or(base.Key, node.Key)})
	if !f.verifiesHTTPS() {
		c.ignore("HTTPS clients need no certificate", tlsHTTPS+"ca_file")
		files.CA, node.CA = "", ""
	}
	if files == node {
		return Certificates{}
	}
	return files
}

func (c *Config) servesHTTPS() bool {
	return len(c.Listeners.HTTPS) > 0 || c.TLS != nil && c.TLS.HTTPSAddress != ""
}

// tlsValue returns the value of a key with one of the prefixes in httpsBlocks, or with tlsRPC.
func (f *File) tlsValue(key string) string {
	if key == "tls_min_version" {
		return f.Options.TLSMinVersion
	}
	return f.OtherSecurityKeys[key]
}

// httpsValue returns the value of a key for HTTPS.
func (f *File) httpsValue(name string) (value string) {
	for _, block := range httpsBlocks {
		value = cmp.Or(value, f.tlsValue(block+name))
	}
	return value
}

// Reasons why a key for versions or cipher suites is ignored.
const (
	nodesUseTLS13 = "nodes always use TLS 1.3 with each other"
	overridden    = "another key takes precedence for HTTPS"
)

// tlsProtocol decides which versions and cipher suites HTTPS accepts. Its listeners must be set.
func (f *File) tlsProtocol(c *Config) {
	least, set := tlsVersions[f.httpsValue("tls_min_version")]
	if !set {
		least = tls.VersionTLS13 // unlike in Consul: an upgrade must not make an existing file accept more
	}
	names := f.httpsValue("tls_cipher_suites")
	suites := secureSuites(names)
	o := &c.Listeners.HTTPSOptions
	if o.AllowTLS12 = c.servesHTTPS() && least < tls.VersionTLS13 && (names == "" || len(suites) > 0); o.AllowTLS12 {
		o.CipherSuites = suites
	}
	for _, block := range append([]string{tlsRPC}, httpsBlocks...) {
		c.ignore("the server selects the cipher suite automatically", block+"tls_prefer_server_cipher_suites")
		switch key := block + "tls_cipher_suites"; {
		case block != tlsRPC && !set:
			c.ignore(`only TLS 1.3 is accepted, unless tls_min_version is "TLSv1_2"`, key)
		case block == tlsRPC || !o.AllowTLS12:
			c.ignore("only TLS 1.3 is accepted, whose cipher suites are fixed", key)
		case f.tlsValue(key) != names:
			c.ignore(overridden, key)
		}
		key := block + "tls_min_version"
		switch version, known := tlsVersions[f.tlsValue(key)]; {
		case f.tlsValue(key) == "":
		case !known:
			c.unenforced(key, invalidValue, `Use "TLSv1_2" or "TLSv1_3"`)
		case c.TLS == nil && (block == tlsRPC || !c.servesHTTPS()):
			c.ignore(noCertificates, key)
		case block == tlsRPC || !c.servesHTTPS():
			if version != tls.VersionTLS13 {
				c.ignore(nodesUseTLS13, key)
			}
		case version != least:
			c.ignore(overridden, key)
		case version < tls.VersionTLS13 && !o.AllowTLS12:
			c.ignore("tls_cipher_suites has no suite that is secure, so only TLS 1.3 is accepted", key)
		case version < tls.VersionTLS12:
			c.ignore("the oldest version that HTTPS accepts is TLS 1.2", key)
		}
	}
}

// secureSuites returns the cipher suites of TLS 1.2 in a comma-separated list. It omits unknown and insecure ones.
func secureSuites(names string) (ids []uint16) {
	listed := strings.FieldsFunc(names, func(r rune) bool { return r == ',' || r == ' ' })
	for _, suite := range tls.CipherSuites() {
		if slices.Contains(listed, suite.Name) && slices.Contains(suite.SupportedVersions, tls.VersionTLS12) {
			ids = append(ids, suite.ID)
		}
	}
	return ids
}
