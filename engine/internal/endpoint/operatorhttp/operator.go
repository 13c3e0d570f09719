// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package operatorhttp serves the administration and status of a cluster: /v1/operator, /v1/snapshot, /v1/status and
// /_status. Most of its routes are authorized by their right alone, because they act on the cluster as a whole.
package operatorhttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/blocking"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// Backend is the part of a node that the endpoints use.
type Backend interface {
	request.Status
	blocking.MemberLister

	// LeaderAddress returns the leader's server RPC address as host:port, or "" if no leader is known.
	LeaderAddress(partition string) (string, error)
	// RaftConfiguration returns the committed configuration that this node knows.
	RaftConfiguration(partition string) (api.RaftConfiguration, error)

	// Ready returns nil while the node can serve reads and writes, and otherwise the reason. It does not block.
	// The reason is shown to clients that have no token.
	Ready() error

	// PrefixSizes returns the prefixes that have a quota, and the top largest first segments. It needs no leader.
	PrefixSizes(top int) []api.PrefixUsage

	// RemoveServer removes a server, by ID, from a partition. The leader performs the removal, and returns ErrRefused
	// unless the remaining servers form a majority. An unknown ID is not an error.
	RemoveServer(ctx context.Context, partition, id string) error

	// TransferLeader transfers the leadership of a partition to the server with the given ID, or to the healthiest
	// server if id is empty. It returns ErrRefused unless the target is a responsive voter that has all acknowledged
	// writes.
	TransferLeader(ctx context.Context, partition, id string) error

	// Level returns the partition's level and the highest level that each server supports.
	Level(ctx context.Context, partition string) (api.Level, error)
	// RaiseLevel raises a partition to the highest level that all its servers support. It returns ErrRefused if a
	// server does not respond.
	RaiseLevel(ctx context.Context, partition string) error

	// Archive starts an archive of a partition, or of all partitions if the name is empty. With Stale it contains this
	// node's current state. Otherwise it contains every write that was acknowledged before the call, and the error is
	// ErrNoLeader if no leader is available.
	Archive(ctx context.Context, partition string, c contract.Consistency) (Archive, contract.Meta, error)

	// Restore reads an archive and replaces the keys of its partitions, each atomically for readers. It returns when
	// the restore is complete. ErrBadArchive and ErrRefused mean that nothing was changed.
	Restore(ctx context.Context, archive io.Reader, o contract.RestoreOptions) error

	// CheckRestore reads an archive and returns the error with which Restore would refuse it now. It changes no data.
	CheckRestore(ctx context.Context, archive io.Reader, o contract.RestoreOptions) error

	// TakeBackup writes a backup to a destination and verifies it. Unless byOwner is set, it denies any destination but the
	// cluster's own.
	TakeBackup(ctx context.Context, r api.BackupRequest, byOwner bool) (api.BackupTaken, error)
	// ListBackups returns the cluster's backups at its destination, newest first.
	ListBackups(ctx context.Context) ([]api.BackupFile, error)
	// ReadBackup passes one of those backups to take, or returns ErrNoBackup.
	ReadBackup(ctx context.Context, name string, take func(io.Reader) error) error
}

// Config configures the endpoints. wiring.Config describes the fields of the same names.
type Config struct {
	Backend         Backend
	Surveyor        *clusterstatus.Surveyor
	Autopilot       Autopilot
	ServersByNodeID bool
	Drainer         interface{ Draining() bool }
}

// Endpoints has the handlers of the package.
type Endpoints struct {
	node      *request.Node
	guard     *authz.Guard
	reader    *blocking.Reader
	cfg       Config
	archives  chan struct{} // one per archive that is sent; depth maxArchives; never closed
	restoring chan struct{} // one per restore; depth 1; never closed
}

// New returns the endpoints of a node.
func New(node *request.Node, guard *authz.Guard, reader *blocking.Reader, cfg Config) *Endpoints {
	return &Endpoints{node: node, guard: guard, reader: reader, cfg: cfg, archives: make(chan struct{}, maxArchives), restoring: make(chan struct{}, 1)}
}

// Level reports the partition's format level, or raises it on PUT.
func (e *Endpoints) Level(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if r.Method == http.MethodPut {
		if err := e.cfg.Backend.RaiseLevel(r.Context(), p.Partition); err != nil {
			return err
		}
		return request.WriteJSON(w, true, p.Pretty)
	}
	level, err := e.cfg.Backend.Level(r.Context(), p.Partition)
	if err != nil {
		return err
	}
	return request.WriteJSON(w, level, p.Pretty)
}

// maxSettingsBody bounds the body of PUT /v1/operator/settings.
const maxSettingsBody = 64 << 10

func (e *Endpoints) Settings(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if r.Method == http.MethodGet {
		readable, err := e.guard.ReadableSettings(r.Context(), e.cfg.Backend.Settings())
		if err != nil {
			return err
		}
		if r.Header.Get(api.HideSecretsHeader) != "" {
			readable = e.guard.WithoutSecretNames(r.Context(), readable)
		}
		return request.WriteJSON(w, readable, p.Pretty)
	}
	body, err := request.ReadBody(w, r, maxSettingsBody)
	if err != nil {
		return err
	}
	var change struct {
		api.SettingsChange
		// A client may send back these fields of api.Settings.
		Set   []string
		Index *uint64
	}
	if err := request.DecodeStrictly(body, &change); err != nil {
		return request.BadRequest(`cannot parse the request body: %v: send {"settings": {"%s": "100ms"}}, with null for the default`,
			err, settings.UnhealthyOpThreshold)
	}
	if err := e.guard.RefuseSecretNames(r.Context(), change.Settings, e.cfg.Backend.Settings().Settings); err != nil {
		return err
	}
	if change.Index != nil || change.Set != nil { // the defaults in a response must not become explicit values
		current := e.cfg.Backend.Settings()
		maps.DeleteFunc(change.Settings, func(name string, value *string) bool {
			was, known := current.Settings[name]
			return known && value != nil && *value == was && (!slices.Contains(change.Set, name) || settings.IsAuthority(name))
		})
		if len(change.Settings) == 0 {
			return request.WriteJSON(w, true, p.Pretty)
		}
	}
	if err := authz.RefuseAuthorities(change.Settings); err != nil {
		return err
	}
	authz.AuditSettings(r.Context(), change.Settings)
	cmd := kv.Command{Op: kv.OpSettings, Settings: change.Settings}
	if err := cmd.Validate(); err != nil {
		return err
	}
	if err := e.guard.KeepConfigured(change.Settings); err != nil {
		return err
	}
	if e.node.ClockProblem == nil || e.node.ClockProblem() == nil {
		settings.DropExpiredRevocations(cmd.Settings, e.cfg.Backend.Settings().Settings, time.Now())
	}
	// Settings are stored in the partition "default", regardless of ?partition.
	res, err := e.guard.Apply(r.Context(), "default", cmd)
	if res.Code == kv.CodeUnknownSetting {
		res.Message = cmp.Or(levelAdvice(change.Settings), res.Message)
	}
	if err := request.ResultError(res, err); err != nil {
		return err
	}
	return request.WriteJSON(w, true, p.Pretty)
}

// levelAdvice explains a change that the state machine has refused for an unknown name. The state machine cannot, because its
// results must be the same in every release. The advice is empty if this version does not know one of the names either.
func levelAdvice(change map[string]*string) (advice string) {
	var highest uint64
	for _, name := range slices.Sorted(maps.Keys(change)) {
		setting, known := settings.Lookup(name)
		level := setting.Level
		if family, _ := settings.FamilyOf(name); family != nil {
			level, known = family.Level, true
		}
		if !known {
			return ""
		}
		if level > highest {
			highest = level
			advice = fmt.Sprintf("the setting %q requires format level %d: once all servers are upgraded, run `holdfast operator level -raise`", name, level)
		}
	}
	return advice
}

var keyOps = map[string]gossip.KeyOp{
	http.MethodGet: gossip.ListKeys, http.MethodPost: gossip.InstallKey, http.MethodPut: gossip.UseKey, http.MethodDelete: gossip.RemoveKey,
}

// Keyring serves /v1/operator/keyring for this datacenter.
func (e *Endpoints) Keyring(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	pool, op := e.node.Pool(), keyOps[r.Method]
	if pool == nil {
		return e.node.NoPool()
	}
	var req struct {
		Key string
		// Consul accepts these too. They affect only how a change is delivered.
		Token       string
		RelayFactor uint8
		LocalOnly   bool
	}
	if op != gossip.ListKeys {
		if err := request.ReadJSON(w, r, &req); err != nil {
			return err
		}
	}
	keyring, err := pool.Keyring(op, req.Key)
	switch {
	case errors.Is(err, gossip.ErrBadKey), errors.Is(err, gossip.ErrNoKeyring):
		return request.BadRequest("%v", err)
	case err != nil:
		return err
	case op != gossip.ListKeys:
		w.WriteHeader(http.StatusOK)
		return nil
	}
	type entry struct {
		WAN                 bool
		Datacenter, Segment string
		gossip.Keyring
	}
	// Clients expect Consul's two pools. There is one here, so both entries describe it.
	all := []entry{{true, e.node.Datacenter, "", keyring}, {false, e.node.Datacenter, "", keyring}}
	if q := r.URL.Query(); q.Has("local-only") && q.Get("local-only") != "false" {
		all = all[1:]
	}
	return request.WriteJSON(w, all, p.Pretty)
}
