// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// AutoEncrypt is Consul's auto_encrypt block.
type AutoEncrypt struct {
	// TLS makes a client node obtain its certificate from the servers, with the token in TokenFile.
	TLS       bool   `json:"tls,omitempty"`
	TokenFile string `json:"token_file,omitempty"`
	// DNSSAN and IPSAN are further names for that certificate, separated by spaces. Files have lists.
	DNSSAN string `json:"dns_san,omitempty"`
	IPSAN  string `json:"ip_san,omitempty"`
	// AllowTLS makes a server issue such certificates, valid for CertTTL.
	AllowTLS *bool  `json:"allow_tls,omitempty"`
	CertTTL  string `json:"cert_ttl,omitempty"`
	// CAKeyFile has the key of an external CA. See TLS.CAKey.
	CAKeyFile string `json:"ca_key_file,omitempty"`
}

// Enrollment is how a node takes part in issuing the certificates of client nodes.
type Enrollment struct {
	// Dir is where a client node keeps the certificate that it obtains. It is empty on other nodes.
	Dir string
	// TokenFile contains the secret of the node's enrollment token. If it is empty, Token is used.
	TokenFile string
	Token     string `json:"-"` // the hash of a configuration is public
	// TTL is the lifetime of the certificates that a server issues. It is 0 on other nodes.
	TTL time.Duration
	// CAKeyFile is as in AutoEncrypt.
	CAKeyFile string `json:",omitzero"`
	// Hosts has AutoEncrypt.DNSSAN and AutoEncrypt.IPSAN.
	Hosts string `json:",omitzero"`
	// LikeConsul needs no credential that the cluster does not otherwise require, and makes a node wait if it is refused.
	LikeConsul bool `json:"-"`
}

// CAKey returns the file with the key of an external CA. By default it is next to the CA file, with the name that
// "consul tls ca create" gives it: ca-key.pem for ca.pem.
func (t *TLS) CAKey() string {
	return cmp.Or(t.Enrollment.CAKeyFile, strings.TrimSuffix(t.CA, filepath.Ext(t.CA))+"-key.pem")
}

// Enrolls reports whether the node obtains its certificate from the servers. Cert and Key then do not exist before its first start.
func (t *TLS) Enrolls() bool { return t != nil && t.Enrollment.Dir != "" }

// enrolledReconnectTimeout is the default of advertise_reconnect_timeout on nodes that enroll: their machines rarely return.
const enrolledReconnectTimeout = 5 * time.Minute

// enrolls reports whether the node obtains its certificate from the servers. A configured certificate with its key
// takes precedence.
func (f *File) enrolls() bool {
	files := f.nodeFiles()
	return f.AutoEncrypt.TLS && f.isClient() && files.CA != "" && (files.Cert == "" || files.Key == "")
}

func (f *File) enrollmentDir() string { return filepath.Join(f.DataDir, "tls") }

// autoEncrypt fills in TLS.Enrollment.
func (f *File) autoEncrypt(c *Config) error {
	a := f.AutoEncrypt
	if !f.enrolls() {
		c.ignore("only a client node with auto_encrypt.tls and without a certificate enrolls", "auto_encrypt.token_file", "auto_encrypt.dns_san", "auto_encrypt.ip_san")
		if a.TLS {
			c.ignore("the node is a server, or has a certificate", "auto_encrypt.tls")
		}
	}
	if c.TLS == nil || c.Client != nil {
		c.ignore("only a server with certificates issues them", "auto_encrypt.allow_tls", "auto_encrypt.cert_ttl", "auto_encrypt.ca_key_file")
	} else if a.AllowTLS == nil || !*a.AllowTLS {
		c.ignore("auto_encrypt.allow_tls is not true", "auto_encrypt.cert_ttl", "auto_encrypt.ca_key_file")
	}
	switch {
	case c.TLS == nil && a.TLS:
		c.unenforced("auto_encrypt.tls", "the node has no CA certificate to verify the servers with", "Set ca_file and server = false")
	case f.enrolls():
		e := Enrollment{Dir: f.enrollmentDir(), TokenFile: a.TokenFile, Token: cmp.Or(f.OtherSecurityKeys["acl.tokens.agent"], f.ACL.Tokens.Default)}
		e.Hosts = strings.TrimSpace(a.DNSSAN + " " + a.IPSAN)
		e.LikeConsul = f.Profile().Admits(profile.OpenEnrollment)
		if f.DataDir == "" {
			return refuse("data_dir", "", "auto_encrypt.tls needs a directory for the node's key", "Set data_dir.")
		}
		if e.TokenFile == "" && e.Token == "" && f.Encrypt == "" && !e.LikeConsul {
			return refuse("auto_encrypt.token_file", "", "auto_encrypt.tls needs a token or, with an external CA, the gossip key",
				"Set acl.tokens.agent or auto_encrypt.token_file; without ACLs, set encrypt on all nodes.")
		}
		c.ignore("the node obtains its certificate and key with auto_encrypt.tls", "cert_file", "key_file", "tls.internal_rpc.cert_file", "tls.internal_rpc.key_file")
		if e.TokenFile == "" {
			c.ignore("", "acl.tokens.agent") // it has this effect even if the rest of its block has none
		}
		c.TLS.Enrollment = e
		c.Gossip.AdvertiseReconnectTimeout = cmp.Or(c.Gossip.AdvertiseReconnectTimeout, enrolledReconnectTimeout)
	case c.TLS != nil && c.Client == nil && a.AllowTLS != nil && *a.AllowTLS:
		if problems := (options.Options{AutoEncrypt: options.AutoEncrypt{CertTTL: a.CertTTL}}).Problems(); len(problems) > 0 {
			return f.withConfigKeys(problems[0])
		}
		c.TLS.Enrollment.TTL, _ = time.ParseDuration(cmp.Or(a.CertTTL, options.Default("auto_encrypt.cert_ttl"))) // checked above
		c.TLS.Enrollment.CAKeyFile = a.CAKeyFile
		c.TLS.Enrollment.LikeConsul = f.Profile().Admits(profile.OpenEnrollment) && !f.StrictChecks
	}
	return nil
}
