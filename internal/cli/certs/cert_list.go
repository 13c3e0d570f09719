// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"context"
	"crypto/x509"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

var certListCommand = command.Command{
	Synopsis: "List the certificates in a directory",
	Usage:    "--certs-dir=DIR [options]",
	Help: `Lists every *.crt with its subject, its issuer (a row number of ca.crt), its validity, and any
problem that prevents its use.

  $ holdfast cert list --certs-dir=certs
  $ holdfast cert list --certs-dir=certs -json`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var f certFiles
		f.define(env, flags)
		asJSON := flags.Bool("json", false, "print JSON")
		return command.WithoutArgs(func(context.Context) error {
			d, err := f.open()
			if err != nil {
				return err
			}
			list, err := listCerts(d, time.Now())
			if err != nil {
				return err
			}
			if *asJSON {
				return command.PrintJSON(env.Stdout, list)
			}
			w := command.NewTable(env.Stdout, "FILE", "ROLE", "NAME", "CA", "ADDRESSES", "VALID UNTIL", "PROBLEM")
			for _, c := range list {
				w.Printf("%s\t%s\t%s\t%s\t%s\t%s\t%s\n", c.File, c.Role, command.OrDash(c.Name), command.OrDash(c.CA),
					command.OrDash(strings.Join(c.Addresses, ",")), date(c.NotAfter), command.OrDash(c.Problem))
			}
			return w.Flush()
		})
	},
}

// listedCert is one certificate as -json prints it.
type listedCert struct {
	File      string    `json:"file"`
	Role      string    `json:"role"`
	Name      string    `json:"name,omitempty"`
	Cluster   string    `json:"cluster_id"`
	CA        string    `json:"ca,omitempty"` // the issuer's position in ca.crt
	Addresses []string  `json:"addresses,omitempty"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
	Problem   string    `json:"problem,omitempty"`
}

func listCerts(d pki.Dir, now time.Time) ([]listedCert, error) {
	cas, err := pki.ReadCerts(d.CA())
	if err != nil {
		return nil, err
	}
	var list []listedCert
	for i, ca := range cas {
		c := describeCert(fmt.Sprintf("ca.crt #%d", i+1), ca)
		if now.After(ca.NotAfter) {
			c.Problem = "expired"
		}
		list = append(list, c)
	}
	files, err := filepath.Glob(filepath.Join(string(d), "*.crt")) // sorted
	if err != nil {
		return nil, err
	}
	for _, path := range files {
		if path == d.CA() {
			continue
		}
		certs, err := pki.ReadCerts(path)
		if err != nil {
			return nil, err
		}
		c := describeCert(filepath.Base(path), certs[0])
		for i, ca := range cas {
			if certs[0].CheckSignatureFrom(ca) == nil {
				c.CA = fmt.Sprintf("#%d", i+1)
			}
		}
		key := strings.TrimSuffix(path, ".crt") + ".key"
		if _, err := pki.Load(pki.Paths{CA: d.CA(), Cert: path, Key: key}, pki.Identity{}, now); err != nil {
			c.Problem = err.Error()
		}
		list = append(list, c)
	}
	return list, nil
}

func describeCert(file string, cert *x509.Certificate) listedCert {
	c := listedCert{File: file, Role: "?", NotBefore: cert.NotBefore, NotAfter: cert.NotAfter}
	id, err := pki.IdentityOf(cert)
	if err != nil {
		c.Problem = err.Error()
	} else {
		c.Role, c.Name, c.Cluster = roleOf(cert, id), id.Name, id.Cluster
	}
	for _, ip := range cert.IPAddresses {
		c.Addresses = append(c.Addresses, ip.String())
	}
	c.Addresses = append(c.Addresses, cert.DNSNames...)
	return c
}

// roleOf returns the role that is shown for a certificate of the cluster's own CA.
func roleOf(cert *x509.Certificate, id pki.Identity) string {
	if pki.IsClientNode(cert) {
		return "client-node"
	}
	return string(id.Role)
}
