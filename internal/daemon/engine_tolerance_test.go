// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

func TestFaultsAreToleratedOnlyAtTheStart(t *testing.T) {
	ca := testca.New(t, "root")
	for name, spoil := range map[string]func(pki.Dir) error{
		"readable key": func(d pki.Dir) error { return os.Chmod(d.Node().Key, 0o644) },
		"no role": func(d pki.Dir) error {
			ca.Issue("localhost").Write(string(d))
			return nil
		},
	} {
		dir := pki.Dir(filepath.Join(t.TempDir(), "certs"))
		ca.Issue("server.dc1.consul").Write(string(dir))
		text := fmt.Sprintf(`server = true bootstrap = true node_name = "a" data_dir = "/d" bind_addr = "127.0.0.1" ports { https = 8501 }
			ca_file = %q cert_file = %q key_file = %q`, dir.CA(), dir.Node().Cert, dir.Node().Key)
		source, err := config.Input{Defaults: config.ConsulDefaults, AcceptExposure: true, Fragments: []string{text}}.Load()
		if err != nil {
			t.Fatal(err)
		}
		c, err := complete(source.File)
		if err != nil {
			t.Fatal(err)
		}
		running, err := openCerts(c, hclog.NewNullLogger())
		if err != nil || len(exposures(c)) != 0 {
			t.Fatal(err, exposures(c))
		}

		if err := spoil(dir); err != nil {
			t.Fatal(err)
		}
		if running.Reload() == nil {
			t.Errorf("%s: a reload accepts it", name)
		}
		_, err = openCerts(c, hclog.NewNullLogger())
		if err != nil || len(exposures(c)) != 1 {
			t.Errorf("%s: a start returns %v, and reports %v", name, err, exposures(c))
		}
	}
}
