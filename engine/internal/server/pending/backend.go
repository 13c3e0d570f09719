// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package pending is what the HTTP API sees of a server that has no cluster yet. Such a server answers like any other
// without a leader: it reports its status, keeps its own services, and fails every request for data.
//
// It has no tokens. If its configuration enables ACLs, it accepts only the recovery token and the owner token.
package pending

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/importer"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/timeline"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A Search looks for the cluster of a server.
type Search interface {
	// Join adds the address of a server to the search.
	Join(ctx context.Context, address string) error
	// Progress returns the other servers that respond, and what this one is waiting for. It does not block.
	Progress() (others []contract.Member, why string)
}

// A Server describes a server that has no cluster yet.
type Server struct {
	Self   contract.Member
	Search Search
	// Status returns the node's status, without a problem for the search. Machine describes its machine. Neither may block.
	Status  func() api.NodeStores
	Machine func() agenthttp.Host
}

// Backend returns the server's backend.
func (s *Server) Backend() wiring.Backend {
	b := backend{s}
	return wiring.ForPending(b, b)
}

// backend implements wiring.Server and agenthttp.Joiner.
type backend struct{ *Server }

func (b backend) AwaitsJoin() bool { return false } // joining needs the same permission as on any server

func (b backend) JoinCluster(ctx context.Context, address string) error {
	return b.Search.Join(ctx, address)
}

func (b backend) Ready() error {
	_, why := b.Search.Progress()
	return fmt.Errorf("%w: it has not joined a cluster yet: %s", contract.ErrNotReady, why)
}

func (b backend) Stores() api.NodeStores {
	_, why := b.Search.Progress()
	status := b.Status()
	status.Problems = append(status.Problems, api.Problem{
		Kind: string(health.Joining), What: "this server has not joined a cluster yet", Why: why, Failing: true,
		Next: "Start the other servers. If retry_join does not name one of them, run holdfast join",
	})
	return status
}

func (b backend) Members(_ context.Context, _ string, c contract.Consistency) (contract.Members, contract.Meta, error) {
	if c != contract.Stale {
		return contract.Members{}, contract.Meta{}, contract.ErrNoLeader
	}
	all, _ := b.Search.Progress()
	all = append(all, b.Self)
	slices.SortFunc(all, func(x, y contract.Member) int { return strings.Compare(x.Node, y.Node) })
	return contract.Members{Servers: all}, contract.Meta{}, nil
}

func (b backend) Host() agenthttp.Host           { return b.Machine() }
func (b backend) Readable(context.Context) error { return b.Ready() }

// There is nothing to report, to wait for or to leave.

func (backend) AfterLeaderLoss(string, func()) func() bool { return func() bool { return true } }
func (backend) Gossip() *gossip.Pool                       { return nil }
func (backend) IsOwner(string) bool                        { return false }
func (backend) LeaderAddress(string) (string, error)       { return "", nil }
func (backend) Leave(context.Context) error                { return nil }
func (backend) Lineage(string) string                      { return "" }
func (backend) Migration() *importer.Migration             { return nil }
func (backend) Timeline() *timeline.Timeline               { return nil }
func (backend) PrefixSizes(int) []api.PrefixUsage          { return nil }
func (backend) Settings() api.Settings                     { return api.Settings{} }
func (backend) SetupPending() bool                         { return false }

func (backend) RaftConfiguration(string) (api.RaftConfiguration, error) {
	return api.RaftConfiguration{}, nil
}

// All other methods need a leader.

func (backend) Apply(context.Context, string, kv.Command) (kv.Result, error) {
	return kv.Result{}, contract.ErrNoLeader
}

func (backend) Read(context.Context, string, kv.Query, contract.Consistency) (kv.Answer, contract.Meta, error) {
	return kv.Answer{}, contract.Meta{}, contract.ErrNoLeader
}

func (backend) List(context.Context, string, kv.Query, contract.Consistency, func(kv.Answer, contract.Meta) error) error {
	return contract.ErrNoLeader
}

func (backend) Keyspace(context.Context, string, string, contract.Consistency, time.Duration) (kv.Keyspace, contract.Meta, error) {
	return kv.Keyspace{}, contract.Meta{}, contract.ErrNoLeader
}

func (backend) Catalog(context.Context, string, contract.Consistency) (kv.Catalog, contract.Meta, error) {
	return kv.Catalog{}, contract.Meta{}, contract.ErrNoLeader
}

func (backend) Changed(context.Context, string, kv.Query, uint64) (uint64, error) {
	return 0, contract.ErrNoLeader
}

func (backend) RenewSession(context.Context, string, string) (kv.Session, error) {
	return kv.Session{}, contract.ErrNoLeader
}

func (backend) MembersChanged(context.Context, string, uint64) (uint64, error) {
	return 0, contract.ErrNoLeader
}

func (backend) RemoveServer(context.Context, string, string) error   { return contract.ErrNoLeader }
func (backend) TransferLeader(context.Context, string, string) error { return contract.ErrNoLeader }
func (backend) RaiseLevel(context.Context, string) error             { return contract.ErrNoLeader }

func (backend) Level(context.Context, string) (api.Level, error) {
	return api.Level{}, contract.ErrNoLeader
}

func (backend) Archive(context.Context, string, contract.Consistency) (operatorhttp.Archive, contract.Meta, error) {
	return nil, contract.Meta{}, contract.ErrNoLeader
}

func (backend) Restore(context.Context, io.Reader, contract.RestoreOptions) error {
	return contract.ErrNoLeader
}

func (backend) CheckRestore(context.Context, io.Reader, contract.RestoreOptions) error {
	return contract.ErrNoLeader
}

func (backend) TakeBackup(context.Context, api.BackupRequest, bool) (api.BackupTaken, error) {
	return api.BackupTaken{}, contract.ErrNoLeader
}

func (backend) ListBackups(context.Context) ([]api.BackupFile, error) {
	return nil, contract.ErrNoLeader
}

func (backend) ReadBackup(context.Context, string, func(io.Reader) error) error {
	return contract.ErrNoLeader
}

func (backend) Setup(context.Context) (api.Setup, error) { return api.Setup{}, contract.ErrNoLeader }

func (backend) RestoreBackup(context.Context, api.BackupRestore) (api.BackupRestored, error) {
	return api.BackupRestored{}, contract.ErrNoLeader
}

func (backend) CompleteSetup(context.Context, map[string]*string) (kv.Result, error) {
	return kv.Result{}, contract.ErrNoLeader
}

// Catalog is the localstate.Catalog of the server. All its methods fail.
type Catalog struct{}

// Register implements localstate.Catalog.
func (Catalog) Register(context.Context, api.CatalogRegistration, string) error {
	return contract.ErrNoLeader
}

// Deregister implements localstate.Catalog.
func (Catalog) Deregister(context.Context, api.CatalogDeregistration, string) error {
	return contract.ErrNoLeader
}

// Own implements localstate.Catalog.
func (Catalog) Own(context.Context) (localstate.Listing, error) {
	return localstate.Listing{}, contract.ErrNoLeader
}

// Lookup implements localstate.Config.Lookup.
func (Catalog) Lookup(context.Context, string) (localstate.Listing, error) {
	return localstate.Listing{}, contract.ErrNoLeader
}
