// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
)

const clusterID = "0b0e4c1e-6d9b-4a52-9d0c-6b1f0c6e7a10"

// Certs are the certificates that all systems use.
type Certs struct {
	dirs   [Size]string // each with ca.crt, node.crt and node.key
	client *tls.Config
}

// IssueCerts creates the certificates below dir with the holdfast binary.
func IssueCerts(ctx context.Context, holdfast, dir string) (certs Certs, err error) {
	ca := filepath.Join(dir, "certs")
	issue := func(args ...string) error {
		return run(exec.CommandContext(ctx, holdfast, append(append([]string{"cert"}, args...), "--certs-dir="+ca)...))
	}
	if err := errors.Join(issue("create-ca", "--cluster-id="+clusterID), issue("create-client", "root")); err != nil {
		return certs, err
	}
	for i := range Size {
		own := filepath.Join(dir, "certs-"+Name(i))
		certs.dirs[i] = own
		if err := errors.Join(
			issue("create-node", Name(i), netns.Addr(i).String()), os.Mkdir(own, 0o700), os.Link(ca+"/ca.crt", own+"/ca.crt"),
			os.Rename(ca+"/node.crt", own+"/node.crt"), os.Rename(ca+"/node.key", own+"/node.key"),
		); err != nil {
			return certs, err
		}
	}
	pair, err := tls.LoadX509KeyPair(ca+"/client.root.crt", ca+"/client.root.key")
	if err != nil {
		return certs, err
	}
	root, err := os.ReadFile(ca + "/ca.crt")
	certs.client = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS13}
	certs.client.RootCAs.AppendCertsFromPEM(root)
	return certs, err
}

func run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return nil
}
