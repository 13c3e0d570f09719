// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package wiring

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/importer"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/timeline"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// ErrNotServer never reaches a client, because a client node relays the requests that need a server.
var ErrNotServer = errors.New("this node is not a server")

// Absent stands in for the methods that a Server has and a Client does not. Never embed it in a real server: it would take
// the place of a renamed method, and the build would succeed.
type Absent struct{}

// A node without replicated state has nothing to wait for or to protect.

func (Absent) AfterLeaderLoss(string, func()) func() bool { return func() bool { return true } }
func (Absent) IsOwner(string) bool                        { return false }
func (Absent) Lineage(string) string                      { return "" }
func (Absent) Migration() *importer.Migration             { return nil }
func (Absent) PrefixSizes(int) []api.PrefixUsage          { return nil }
func (Absent) Readable(context.Context) error             { return nil }
func (Absent) SetupPending() bool                         { return false }
func (Absent) Timeline() *timeline.Timeline               { return nil }

// All other methods fail.

func (Absent) Apply(context.Context, string, kv.Command) (kv.Result, error) {
	return kv.Result{}, ErrNotServer
}

func (Absent) Read(context.Context, string, kv.Query, contract.Consistency) (kv.Answer, contract.Meta, error) {
	return kv.Answer{}, contract.Meta{}, ErrNotServer
}

func (Absent) List(context.Context, string, kv.Query, contract.Consistency, func(kv.Answer, contract.Meta) error) error {
	return ErrNotServer
}

func (Absent) LeaderAddress(string) (string, error) {
	return "", ErrNotServer
}

func (Absent) RaftConfiguration(string) (api.RaftConfiguration, error) {
	return api.RaftConfiguration{}, ErrNotServer
}

func (Absent) Keyspace(context.Context, string, string, contract.Consistency, time.Duration) (kv.Keyspace, contract.Meta, error) {
	return kv.Keyspace{}, contract.Meta{}, ErrNotServer
}

func (Absent) Catalog(context.Context, string, contract.Consistency) (kv.Catalog, contract.Meta, error) {
	return kv.Catalog{}, contract.Meta{}, ErrNotServer
}

func (Absent) Changed(context.Context, string, kv.Query, uint64) (uint64, error) {
	return 0, ErrNotServer
}

func (Absent) RenewSession(context.Context, string, string) (kv.Session, error) {
	return kv.Session{}, ErrNotServer
}

func (Absent) Members(context.Context, string, contract.Consistency) (contract.Members, contract.Meta, error) {
	return contract.Members{}, contract.Meta{}, ErrNotServer
}

func (Absent) MembersChanged(context.Context, string, uint64) (uint64, error) {
	return 0, ErrNotServer
}

func (Absent) RemoveServer(context.Context, string, string) error {
	return ErrNotServer
}

func (Absent) TransferLeader(context.Context, string, string) error {
	return ErrNotServer
}

func (Absent) Level(context.Context, string) (api.Level, error) {
	return api.Level{}, ErrNotServer
}

func (Absent) RaiseLevel(context.Context, string) error {
	return ErrNotServer
}

func (Absent) Archive(context.Context, string, contract.Consistency) (operatorhttp.Archive, contract.Meta, error) {
	return nil, contract.Meta{}, ErrNotServer
}

func (Absent) Restore(context.Context, io.Reader, contract.RestoreOptions) error {
	return ErrNotServer
}

func (Absent) CheckRestore(context.Context, io.Reader, contract.RestoreOptions) error {
	return ErrNotServer
}

func (Absent) TakeBackup(context.Context, api.BackupRequest, bool) (api.BackupTaken, error) {
	return api.BackupTaken{}, ErrNotServer
}

func (Absent) ListBackups(context.Context) ([]api.BackupFile, error) {
	return nil, ErrNotServer
}

func (Absent) ReadBackup(context.Context, string, func(io.Reader) error) error {
	return ErrNotServer
}

func (Absent) Setup(context.Context) (api.Setup, error) {
	return api.Setup{}, ErrNotServer
}

func (Absent) RestoreBackup(context.Context, api.BackupRestore) (api.BackupRestored, error) {
	return api.BackupRestored{}, ErrNotServer
}

func (Absent) CompleteSetup(context.Context, map[string]*string) (kv.Result, error) {
	return kv.Result{}, ErrNotServer
}
