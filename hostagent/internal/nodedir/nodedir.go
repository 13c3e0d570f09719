// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package nodedir names the files of a node directory, locks the directory, reads the agent's records, and writes the
// files that the engine reads. Package agent describes what each file contains.
//
// Its functions do unbounded I/O on the boot disk, and block while that disk is stalled.
package nodedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/filelock"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// Names in the node directory. Package uninstall lists those that a removal deletes.
const (
	LockFile    = "agent.lock"
	ProcessFile = "agent-process.json"
	SocketName  = "agent.sock"
	SpecFile    = "spec.json"
	StoresFile  = "stores.json"
	LogsFile    = "logs.yaml"
	LogsDir     = "logs"
	ClientDir   = "client"
	// ApplyFile records the apply in progress. It is persisted because the apply may restart the agent.
	ApplyFile = "apply.json"
	// SoakFile exists while the server has yet to stay healthy after a rollout has restarted it.
	SoakFile = "soak.json"
	// RatesFile records the measured speed of the disks.
	RatesFile = "rates.json"
	// ConfigsFile maps configuration hashes to specs in systemd mode. An engine reports only the hash of the
	// configuration that it runs with.
	ConfigsFile = "configs.json"
	// UnitFile records, in systemd mode, the unit file content that the engine was started with. Timestamps cannot
	// establish this, because a wrong clock may be corrected while the engine runs.
	UnitFile = "engine-unit.json"
	// RedirectFile records, in systemd mode, the Consul agent whose ports may be redirected.
	RedirectFile = "redirect.json"
	// ProvisionDir holds the record of provisioning steps.
	ProvisionDir = "provision"
	// PKIDir is the keyring's directory.
	PKIDir = "pki"
)

// Names in EngineFiles.Dir, which is the node directory unless the agent runs in systemd mode.
const (
	EngineFile = "engine.json"
	// CertsDir holds the engine's copies of the certificates.
	CertsDir = "certs"
)

// Format is the version of the agent's records.
const Format = 1

// SpecRecord is spec.json.
type SpecRecord struct {
	Format int            `json:"format"`
	Spec   *agentapi.Spec `json:"spec"`
	// GossipKey is the key that Spec.GossipKeyVersion identifies.
	GossipKey string `json:"gossip_key,omitempty"`
	// DNSToken is the secret that Spec.DNSTokenVersion identifies.
	DNSToken string `json:"dns_token,omitempty"`
}

// processRecord is agent-process.json.
type processRecord struct {
	Format int `json:"format"`
	supervise.Identity
	Binary    string    `json:"binary"`
	Version   string    `json:"version"`
	StartedAt time.Time `json:"started_at"`
	Socket    string    `json:"socket"`
}

// The records that this package declares.
var (
	// Spec is SpecFile.
	Spec    = NewRecord(SpecFile, func(r *SpecRecord) *int { return &r.Format })
	process = NewRecord(ProcessFile, func(r *processRecord) *int { return &r.Format })
)

// A Record is one of the agent's state files.
type Record[T any] struct{ statefile.File[T] }

// NewRecord describes the record with a name. format returns the field that holds Format.
func NewRecord[T any](name string, format func(*T) *int) Record[T] {
	return Record[T]{statefile.File[T]{Name: name, Encoding: statefile.Indented, Version: Format, VersionOf: format}}
}

// Load is like statefile.File.Load, but its error for an unusable file names the next step.
func (r Record[T]) Load(dir string) (v T, found bool, err error) {
	switch v, found, err = r.File.Load(dir); {
	case errors.Is(err, statefile.ErrMalformed):
		return v, false, &problem.Cause{What: "the agent cannot read its saved state", Why: err.Error(), Next: "Restore the file, or rename it and send the spec again.", Err: err}
	case errors.Is(err, statefile.ErrVersion):
		return v, false, &problem.Cause{What: "the agent cannot read the state of another version", Why: err.Error(), Next: "Use the holdfast binary that wrote it, or a newer one.", Err: err}
	}
	return v, found, err
}

// Lock keeps other agents out of dir until the file is passed to filelock.Unlock.
func Lock(dir string) (*os.File, error) {
	f, err := filelock.Lock(filepath.Join(dir, LockFile))
	if !errors.Is(err, filelock.ErrLocked) {
		return f, err
	}
	who := ""
	if other, found, _ := process.Load(dir); found { // only for the message
		who = fmt.Sprintf(", pid %d on %s", other.PID, other.Socket)
	}
	return nil, &problem.Cause{What: "the agent cannot start on " + dir, Why: "another agent has locked it" + who,
		Next: "Use that agent, or stop it first; its engine keeps running."}
}

// WriteProcess records the calling process as the agent of dir.
func WriteProcess(dir, binary, version, socket string, started time.Time) error {
	id, err := supervise.Identify(os.Getpid())
	if err != nil {
		return err
	}
	return process.Save(dir, processRecord{
		Identity: id, Binary: binary, Version: version, StartedAt: started, Socket: socket,
	})
}
