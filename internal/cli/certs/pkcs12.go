// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// maxPasswordFile is the size limit of -password-file, in bytes.
const maxPasswordFile = 1024

var certExportPKCS12Command = command.Command{
	Synopsis: "Export a client certificate for a browser",
	Usage:    "[NAME --certs-dir=DIR] [options]",
	Help: `Writes a client certificate and its key to an encrypted PKCS #12 file, which a browser needs to open
the console over HTTPS. Specify a NAME from holdfast cert create-client, or the files of any client
certificate. The CA key is not needed.

The password is generated and printed once, unless you specify -password-file. Import the file into
the browser, and then delete it.

  $ holdfast cert export-pkcs12 alice --certs-dir=certs
  $ holdfast cert export-pkcs12 -ca-file=ca.pem -client-cert=alice.pem -client-key=alice-key.pem`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var x pkcs12Export
		x.files.define(env, flags)
		flags.BoolVar(&x.files.overwrite, "overwrite", false, "replace existing files")
		flags.StringVar(&x.from.CA, "ca-file", env.Getenv("HOLDFAST_CACERT"), "`file` of the CA, if there is no NAME. HOLDFAST_CACERT")
		flags.StringVar(&x.from.Cert, "client-cert", env.Getenv("HOLDFAST_CLIENT_CERT"), "`file` of the certificate, if there is no NAME. HOLDFAST_CLIENT_CERT")
		flags.StringVar(&x.from.Key, "client-key", env.Getenv("HOLDFAST_CLIENT_KEY"), "`file` of the key, if there is no NAME. HOLDFAST_CLIENT_KEY")
		flags.StringVar(&x.out, "out", "", "`file` to write (default: that of the certificate, with the extension .p12)")
		flags.StringVar(&x.passwordFile, "password-file", "", "`file` with the password, or - for standard input (default: generated)")
		flags.BoolVar(&x.legacy, "legacy", false, "encrypt with 3DES instead of AES, for systems that reject the file")
		return func(_ context.Context, args []string) error {
			if err := x.selectFiles(args); err != nil {
				return err
			}
			return x.run(env)
		}
	},
}

// pkcs12Export holds the options of holdfast cert export-pkcs12.
type pkcs12Export struct {
	files             certFiles
	from              pki.Paths
	out, passwordFile string
	legacy            bool
}

// selectFiles completes x.from and x.out.
func (x *pkcs12Export) selectFiles(args []string) error {
	switch {
	case len(args) == 1:
		d, err := x.files.open()
		if err != nil {
			return err
		}
		x.from = d.Client(args[0])
	case len(args) > 1 || x.from.CA == "" || x.from.Cert == "" || x.from.Key == "":
		return command.Usage("specify one NAME with --certs-dir, or all of -ca-file, -client-cert and -client-key")
	}
	x.out = cmp.Or(x.out, strings.TrimSuffix(x.from.Cert, filepath.Ext(x.from.Cert))+".p12")
	return x.files.refuseOverwriting(x.out)
}

func (x *pkcs12Export) run(env *command.Env) error {
	bundle, err := pki.Scope{}.Load(x.from, pki.Identity{}, time.Now())
	if err != nil {
		return err
	}
	if bundle.Self.Role == pki.Node {
		return &problem.Cause{What: "nothing was created", Why: x.from.Cert + " identifies a node, whose key must stay on that node",
			Next: "Issue a certificate for the browser with holdfast cert create-client."}
	}
	password, err := x.password(env)
	if err != nil {
		return err
	}
	// The file has the intermediates but not the CA, because a browser may offer to trust a CA for every site.
	pair := bundle.Certificate()
	intermediates := make([]*x509.Certificate, len(pair.Certificate)-1)
	for i, der := range pair.Certificate[1:] {
		if intermediates[i], err = x509.ParseCertificate(der); err != nil {
			return fmt.Errorf("%s: %w", x.from.Cert, err)
		}
	}
	encoder := pkcs12.Modern2023 // the later encoders use a MAC that browsers may not support
	if x.legacy {
		encoder = pkcs12.LegacyDES
	}
	file, err := encoder.Encode(pair.PrivateKey, bundle.Leaf, intermediates, password)
	if err != nil {
		return fmt.Errorf("cannot encode %s: %w", x.out, err)
	}
	if err := vfs.WriteFileAtomic(vfs.OS{}, x.out, file); err != nil {
		return fmt.Errorf("write %s: %w", x.out, err)
	}
	fmt.Fprintf(env.Stdout, "%s: valid until %s\n", x.out, date(bundle.Leaf.NotAfter))
	if x.passwordFile == "" {
		fmt.Fprintf(env.Stdout, "password: %s\n", password)
	}
	return nil
}

// password returns the content of -password-file without its line ending, or else a random password.
func (x *pkcs12Export) password(env *command.Env) (string, error) {
	if x.passwordFile == "" {
		return rand.Text(), nil
	}
	text, err := env.ReadText(x.passwordFile, maxPasswordFile)
	if err != nil {
		return "", fmt.Errorf("cannot read the password: %w", err)
	}
	password := strings.TrimRight(string(text), "\r\n")
	if password == "" || strings.ContainsAny(password, "\r\n") {
		return "", command.Usage("-password-file must contain one line that is not empty: omit it to generate a password")
	}
	return password, nil
}
