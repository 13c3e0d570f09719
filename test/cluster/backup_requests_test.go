// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// A client without access to the destination takes, lists and reads backups through a client node. The test fails if a server
// reads another cluster's backup, or writes to another destination without its owner token.
func TestBackupsOnRequest(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		ctx, dir, elsewhere := t.Context(), t.TempDir(), t.TempDir()
		c := New(t, Options{Stores: 2, Configure: func(cfg *node.Config) {
			gossiping(cfg)
			cfg.Backup = options.Backup{Destination: "file://" + dir}
			cfg.OwnerToken = func(secret string) bool { return secret == ownerToken }
		}})
		c.Leader("p2")
		c.Put(c.Leader("default"), "k", "v")
		relay := c.client("x", "a")
		c.awaitResponse(relay, "/v1/kv/k?raw", "v")
		client, err := c.newAPI(api.Config{Addresses: []string{relay.HTTPAddr()}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		const foreign = "other-00000000-19990101T100000Z.snap"
		c.saveBackup(dir, foreign)

		taken, err := client.TakeBackup(ctx, api.BackupRequest{})
		if err != nil || taken.Keys != 1 {
			t.Fatalf("took %+v: %v", taken, err)
		}
		all, err := client.Backups(ctx)
		listed := func(name string) bool {
			return slices.ContainsFunc(all, func(f api.BackupFile) bool { return f.Name == name })
		}
		if err != nil || !listed(taken.Name) || listed(foreign) {
			t.Errorf("listed %v: %v", all, err)
		}
		var fetched bytes.Buffer
		if err := client.FetchBackup(ctx, taken.Name, &fetched); err != nil {
			t.Fatal(err)
		}
		if info, err := api.CheckSnapshot(&fetched); err != nil || info.ID != taken.ID {
			t.Errorf("fetched %+v, want %s: %v", info, taken.ID, err)
		}
		c.expectResponse(relay, "GET /v1/snapshot/backups/"+foreign, "", http.StatusNotFound, "no such backup")
		c.expectResponse(relay, "PUT /v1/snapshot/backups", `{"recipient": ["age1"]}`, http.StatusBadRequest, "recipient")
		c.expectResponse(relay, "PUT /v1/snapshot/backups", `{"recipients": ["age1"]}`, http.StatusConflict, "backup.recipients")

		follower, request := c.Follower("default"), api.BackupRequest{Destination: "file://" + elsewhere}
		if _, err := c.apiClientWithToken("", follower).TakeBackup(ctx, request); !errors.Is(err, api.ErrPermissionDenied) {
			t.Errorf("another destination without the owner token: %v", err)
		}
		if _, err := c.apiClientWithToken("", follower).TakeBackup(ctx, api.BackupRequest{Destination: "file://" + dir + "/"}); err != nil {
			t.Errorf("the cluster's destination by its URL: %v", err)
		}
		taken, err = c.apiClientWithToken(ownerToken, follower).TakeBackup(ctx, request)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(elsewhere, taken.Name)); err != nil {
			t.Error(err)
		}
	})
}
