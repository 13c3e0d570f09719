// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/private"
)

// ConsulCommands returns the commands that only Consul's profile has. To an engine, their files are those of an external CA.
func ConsulCommands() command.Set {
	return command.Set{
		"tls ca":          {Synopsis: "Create a CA with Consul's file names", Help: "Create a CA in the working directory."},
		"tls ca create":   consulCACommand,
		"tls cert":        {Synopsis: "Create certificates with Consul's names", Help: "Create certificates in the working directory."},
		"tls cert create": consulCertCommand,
	}
}

var consulCACommand = command.Command{
	Synopsis: "Create a CA",
	Usage:    "[options]",
	Help:     "Writes DOMAIN-agent-ca.pem and its unencrypted key to the working directory. It replaces no file.",
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		days := flags.Int("days", 1825, "validity, as a `number` of days")
		domain := flags.String("domain", "consul", "DNS `domain` of the cluster")
		name := flags.String("common-name", "", "common `name` of the CA (default: generated)")
		constrained := flags.Bool("name-constraint", false, "restrict the CA to the domain and localhost")
		var permitted command.Strings
		flags.Var(&permitted, "additional-name-constraint", "with -name-constraint: another permitted `domain`; may be repeated")
		return command.WithoutArgs(func(context.Context) error {
			if *name == "" {
				*name = "Consul Agent CA " + rand.Text()
			}
			ca := &x509.Certificate{
				Subject: pkix.Name{CommonName: *name}, IsCA: true,
				KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
			}
			if *constrained {
				ca.PermittedDNSDomainsCritical = true
				ca.PermittedDNSDomains = append([]string{*domain, "localhost"}, permitted...)
			}
			return issuePair(env, *domain+"-agent-ca", ca, *days, nil)
		})
	},
}

var consulCertCommand = command.Command{
	Synopsis: "Create a certificate",
	Usage:    "-server | -client | -cli [options]",
	Help:     "Writes DATACENTER-ROLE-DOMAIN-N.pem and its key to the working directory, with the first unused number.",
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		o := consulCert{env: env, roles: map[string]*bool{}}
		for _, role := range []string{"server", "client", "cli"} {
			o.roles[role] = flags.Bool(role, false, "create a certificate for the role "+role)
		}
		flags.StringVar(&o.ca, "ca", "#DOMAIN#-agent-ca.pem", "certificate `file` of the CA")
		flags.StringVar(&o.key, "key", "#DOMAIN#-agent-ca-key.pem", "key `file` of the CA")
		flags.StringVar(&o.datacenter, "dc", "dc1", "`name` of the datacenter")
		flags.StringVar(&o.domain, "domain", "consul", "DNS `domain` of the cluster")
		flags.StringVar(&o.node, "node", "", "with -server: `name` of the node")
		flags.IntVar(&o.days, "days", 365, "validity, as a `number` of days")
		flags.Var(&o.names, "additional-dnsname", "another DNS `name`; may be repeated")
		flags.Var(&o.addresses, "additional-ipaddress", "another IP `address`; may be repeated")
		return command.WithoutArgs(o.run)
	},
}

type consulCert struct {
	env                               *command.Env
	roles                             map[string]*bool
	ca, key, datacenter, domain, node string
	days                              int
	names, addresses                  command.Strings
}

func (o *consulCert) run(context.Context) error {
	var roles []string
	for role, set := range o.roles {
		if *set {
			roles = append(roles, role)
		}
	}
	if len(roles) != 1 {
		return command.Usage("specify one of -server, -client and -cli")
	}
	role := roles[0]
	template, err := o.template(role)
	if err != nil {
		return err
	}
	caFile := strings.ReplaceAll(o.ca, "#DOMAIN#", o.domain)
	keyFile := strings.ReplaceAll(o.key, "#DOMAIN#", o.domain)
	ca, err := tls.LoadX509KeyPair(caFile, keyFile)
	if err != nil {
		return fmt.Errorf("read the CA: %w", err)
	}
	if role == "server" {
		fmt.Fprintln(o.env.Stderr, "Warning: the key of a server gives access to all data, regardless of ACLs. Copy it only to servers.")
	}
	fmt.Fprintf(o.env.Stdout, "==> Using %s and %s\n", caFile, keyFile)
	for n := 0; ; n++ {
		base := fmt.Sprintf("%s-%s-%s-%d", o.datacenter, role, o.domain, n)
		if exists, _ := pairExists(base); !exists { // issuePair reports an error
			return issuePair(o.env, base, template, o.days, &ca)
		}
	}
}

func (o *consulCert) template(role string) (*x509.Certificate, error) {
	name := role + "." + o.datacenter + "." + o.domain
	t := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name, "localhost"},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if o.node != "" {
		if role != "server" {
			return nil, command.Usage("-node requires -server")
		}
		t.DNSNames = append(t.DNSNames, o.node+"."+name)
	}
	if role != "cli" {
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		t.DNSNames = append(t.DNSNames, strings.Fields(strings.Join(o.names, " "))...)
		t.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	}
	for text := range strings.FieldsSeq(strings.Join(o.addresses, " ")) {
		ip := net.ParseIP(text)
		if ip == nil {
			return nil, command.Usage("-additional-ipaddress %q: not an IP address", text)
		}
		t.IPAddresses = append(t.IPAddresses, ip)
	}
	return t, nil
}

func pairExists(base string) (bool, error) {
	for _, name := range []string{base + ".pem", base + "-key.pem"} {
		if _, err := os.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
			return err == nil, err
		}
	}
	return false, nil
}

// issuePair writes a new key and its certificate, which is self-signed if ca is nil.
func issuePair(env *command.Env, base string, template *x509.Certificate, days int, ca *tls.Certificate) error {
	if days < 1 {
		return command.Usage("-days %d: must be at least 1", days)
	}
	switch exists, err := pairExists(base); {
	case err != nil:
		return err
	case exists:
		return command.Refuse(base+".pem or its key already exists", "Use the existing files, or another directory.")
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	if ca == nil {
		ca = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	if !ca.Leaf.IsCA {
		return command.Usage("-ca is not the certificate of a CA")
	}
	template.BasicConstraintsValid = true
	template.NotBefore = time.Now().Add(-time.Minute) // clocks differ
	template.NotAfter = time.Now().AddDate(0, 0, days)
	certDER, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		return err
	}
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return err
	}
	if err := savePEM(base+"-key.pem", &pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}, 0o600); err != nil {
		return err
	}
	if err := savePEM(base+".pem", &pem.Block{Type: "CERTIFICATE", Bytes: certDER}, 0o644); err != nil {
		return err
	}
	fmt.Fprintf(env.Stdout, "==> Saved %[1]s.pem\n==> Saved %[1]s-key.pem\n", base)
	return nil
}

func savePEM(path string, block *pem.Block, mode os.FileMode) error {
	f, err := private.CreateTemp(filepath.Dir(path), ".pem-")
	if err != nil {
		return err
	}
	err = errors.Join(pem.Encode(f, block), f.Chmod(mode), f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}
