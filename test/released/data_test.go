// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

const (
	dataArchive  = "data.tar.gz"
	certsArchive = "certs.tar.gz"
	backupFile   = "backup.snap"
	// encryptedFile has the same data as backupFile, and identityFile decrypts it.
	encryptedFile = "backup.snap.age"
	identityFile  = "backup.identity"
)

// stored are the datasets in dataArchive: one in the raft snapshot and one in the log after it.
var stored = []dataset{"snapshot", "log"}

// frequentSnapshots makes a server take a raft snapshot soon after every write.
var frequentSnapshots = map[string]any{"raft_snapshot_threshold": 1, "raft_snapshot_interval": "1s", "raft_trailing_logs": 1}

// TestData opens what a deployment of each release stored: its data directories, a backup and its certificates.
func TestData(t *testing.T) { forEachRelease(t, checkData) }

func checkData(t *testing.T, r release) {
	if r.level == formatlevel.V1 {
		t.Skip("this release stored only keys")
	}
	binary := terraform.Built(t)
	want := r.recorded(t, "data.txt", "Values in "+dataArchive+" and "+backupFile+".", func() []string { return writeData(t, r, binary) })

	t.Run("directories", func(t *testing.T) {
		t.Parallel()
		d := newDeployment(t, r, "a")
		d.useTLS(t, binary)
		unpack(t, r.path(t, dataArchive), d.dir)
		d.start(t, binary, nil)
		d.servers[0].checkLevel(t, max(r.level, formatlevel.Floor))
		got, want := readStored(t, d), slices.Clone(want)
		if r.level < formatlevel.V6 {
			// The raise to that level discards the tombstones of 0.1.1, so the indexes of lists may increase.
			advanceIndexes(t, want, got)
		}
		containsAll(t, dataArchive, got, want)
		for _, s := range stored {
			s.checkEnforced(t, d.servers[0])
			s.checkEnforced(t, d.client)
		}
		if r == previous {
			checkRoutes(t, d, binary)
		}
		for _, s := range stored {
			s.checkCascade(t, d.servers[0])
			if r.level >= formatlevel.V14 {
				s.checkUndo(t, d.servers[0])
			}
		}
		if r.level >= formatlevel.V14 {
			checkUndoOfAChange(t, d.servers[0])
		}
	})

	checkRestore := func(t *testing.T, file string, restore func(*deployment)) {
		t.Helper()
		d := newDeployment(t, r, "a")
		d.useTLS(t, binary)
		d.start(t, binary, nil)
		d.denyByDefault(t)
		if r.level >= formatlevel.V11 {
			d.servers[0].must(t, "PUT", "/v1/operator/settings", `{"settings": {"acl.secret_storage": "readable"}}`)
		}
		restore(d)
		containsAll(t, file, readStored(t, d), slices.DeleteFunc(slices.Clone(want), notRestored.MatchString))
		for _, s := range stored {
			s.checkEnforced(t, d.client)
			s.checkCascade(t, d.servers[0])
		}
	}

	t.Run("backup", func(t *testing.T) {
		t.Parallel()
		backup, err := os.ReadFile(r.path(t, backupFile))
		if err != nil {
			t.Fatal(err)
		}
		checkRestore(t, backupFile, func(d *deployment) { d.servers[0].must(t, "PUT", "/v1/snapshot", string(backup)) })
	})

	if r.level >= formatlevel.V7 {
		t.Run("encrypted backup", func(t *testing.T) {
			t.Parallel()
			checkRestore(t, encryptedFile, func(d *deployment) {
				d.cli(binary).must(t, "snapshot", "restore", "-identity-file="+r.path(t, identityFile), r.path(t, encryptedFile))
			})
		})
	}

	t.Run("certificates", func(t *testing.T) { checkCertificates(t, r) })
}

// notRestored matches node-local services, cluster settings, the history of keys, and the indexes that a restore reassigns.
var notRestored = regexp.MustCompile(` /v1/agent/|^/v1/operator/settings|^/v1/kv-history/|(Create|Modify|X-Consul-)Index = `)

func readStored(t *testing.T, d *deployment) (lines []string) {
	t.Helper()
	for _, s := range stored {
		lines = slices.Concat(lines, s.read(t, d.servers[0]), s.readLocal(t, d))
	}
	if d.servers[0].founder.level >= formatlevel.V11 {
		lines = append(lines, readSettings(t, d.servers[0])...)
	}
	return lines
}

// checkCertificates loads the recorded certificates and keys as of a time when they were valid.
func checkCertificates(t *testing.T, r release) {
	dir := t.TempDir()
	unpack(t, r.path(t, certsArchive), dir)
	in := func(name string) string { return filepath.Join(dir, "certs", name) }
	for name, want := range map[string]pki.Identity{
		"a/node":      {Cluster: deploymentID, Role: pki.Node, Name: "a"},
		"web/node":    {Cluster: deploymentID, Role: pki.Node, Name: "web"},
		"client.test": {Cluster: deploymentID, Role: pki.Client, Name: "test"},
	} {
		certs, err := pki.ReadCerts(in(name + ".crt"))
		if err != nil {
			t.Fatal(err)
		}
		then := certs[0].NotBefore.AddDate(0, 0, 2)
		if _, err := pki.Load(pki.Paths{CA: in("ca.crt"), Cert: in(name + ".crt"), Key: in(name + ".key")}, want, then); err != nil {
			t.Error(err)
		}
		if _, err := pki.OpenCA(in("ca.crt"), in("ca.key"), in("host.key"), then); err != nil {
			t.Error(err)
		}
	}
}

// writeData records the files of TestData and returns the values in them.
func writeData(t *testing.T, r release, binary string) []string {
	t.Helper()
	d := newDeployment(t, r, "a")
	d.useTLS(t, binary)
	d.start(t, binary, frequentSnapshots)
	d.denyByDefault(t)
	stored[0].write(t, d)
	d.waitSnapshots(t, d.servers[0])
	d.stop(t)

	d.start(t, binary, nil)
	before := d.snapshotIndexes(t, d.servers[0])
	stored[1].write(t, d)
	lines := readStored(t, d)
	backup, err := d.servers[0].as(t, managementToken, "GET", "/v1/snapshot", "")
	if err == nil {
		err = os.WriteFile(r.path(t, backupFile), []byte(backup.body), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	if r.level >= formatlevel.V7 {
		writeEncrypted(t, r, d.cli(binary))
	}
	d.stop(t)
	if after := d.snapshotIndexes(t, d.servers[0]); !slices.Equal(before, after) {
		t.Fatalf("the second dataset must be in the log only, but snapshots advanced from %v to %v", before, after)
	}
	for _, archive := range []string{dataArchive, certsArchive} {
		name := strings.TrimSuffix(archive, ".tar.gz")
		pack(t, r.path(t, archive), map[string]string{name: filepath.Join(d.dir, name)}, func(string) bool { return true })
	}
	return lines
}

// writeEncrypted saves a snapshot that is encrypted to a new identity.
func writeEncrypted(t *testing.T, r release, cli program) {
	t.Helper()
	identity, err := age.GenerateX25519Identity()
	if err == nil {
		err = os.WriteFile(r.path(t, identityFile), []byte("# This key was created for the recording and protects nothing.\n"+identity.String()+"\n"), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	cli.must(t, "snapshot", "save", "-recipient="+identity.Recipient().String(), r.path(t, encryptedFile))
}

// waitSnapshots waits until a server's raft snapshots contain all that it has applied so far.
func (d *deployment) waitSnapshots(t *testing.T, p *process) {
	t.Helper()
	for i, store := range p.status(t).Stores {
		cluster.Eventually(t, "a raft snapshot on "+p.name, func() error {
			if got, want := d.snapshotIndexes(t, p)[i], store.Partitions[0].AppliedIndex; got < want {
				return fmt.Errorf("index %d, want %d", got, want)
			}
			return nil
		})
	}
}

// snapshotIndexes returns the index of a server's latest raft snapshot in each partition.
func (d *deployment) snapshotIndexes(t *testing.T, p *process) []uint64 {
	t.Helper()
	indexes := make([]uint64, len(p.partitions))
	for i, partition := range p.partitions {
		dirs, err := filepath.Glob(filepath.Join(d.dir, "data", fmt.Sprint(p.name, i+1), "raft", partition, "snapshots", "*[0-9]"))
		if err != nil {
			t.Fatal(err)
		}
		for _, dir := range dirs {
			var term, index uint64
			if _, err := fmt.Sscanf(filepath.Base(dir), "%d-%d-", &term, &index); err != nil {
				t.Fatal(err)
			}
			indexes[i] = max(indexes[i], index)
		}
	}
	return indexes
}
