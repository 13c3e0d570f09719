// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

func mapOf(key, value string) types.Map {
	return types.MapValueMust(types.StringType, map[string]attr.Value{key: types.StringValue(value)})
}

// configured returns a resource that saves the cluster at endpoint to file, without encryption.
func configured(endpoint, file string) model {
	return model{Endpoints: mapOf("a", endpoint), File: types.StringValue(file), Recipients: types.ListNull(types.StringType), Triggers: mapOf("version", "1")}
}

func stateOf(t *testing.T, m model) tfsdk.State {
	t.Helper()
	var described resource.SchemaResponse
	New().Schema(t.Context(), resource.SchemaRequest{}, &described)
	state := tfsdk.State{Schema: described.Schema}
	if ds := state.Set(t.Context(), &m); ds.HasError() {
		t.Fatal(ds)
	}
	return state
}

func TestPlanWarnsOfOverwrite(t *testing.T) {
	file, id := types.StringValue("a.snap"), types.StringValue("2-7-1")
	for name, tc := range map[string]struct {
		savedID, file types.String
		version       string
		want          int
	}{
		"the same file":     {id, file, "2", 1},
		"no new snapshot":   {id, file, "1", 0},
		"another file":      {id, types.StringValue("b.snap"), "2", 0},
		"an unknown file":   {id, types.StringUnknown(), "2", 0},
		"nothing was saved": {types.StringNull(), file, "2", 0},
	} {
		was := configured("http://127.0.0.1:8500", file.ValueString())
		planned := was
		was.SnapshotID = tc.savedID
		planned.File, planned.Triggers = tc.file, mapOf("version", tc.version)
		req := resource.ModifyPlanRequest{State: stateOf(t, was), Plan: tfsdk.Plan(stateOf(t, planned))}
		resp := resource.ModifyPlanResponse{Plan: req.Plan}
		(&Resource{}).ModifyPlan(t.Context(), req, &resp)
		if got := resp.Diagnostics; got.WarningsCount() != tc.want || got.HasError() {
			t.Errorf("%s: got %v, want %d warnings", name, got, tc.want)
		}
	}
}

func TestValidateBackup(t *testing.T) {
	path, bucket := types.StringValue("a.snap"), types.StringValue("s3://backups/orders?region=eu-central-1")
	for name, tc := range map[string]struct {
		file                           types.String
		partition, recipients, refused bool
	}{
		"the cluster's destination":     {},
		"a bucket":                      {file: bucket, recipients: true},
		"a path":                        {file: path, partition: true, recipients: true},
		"an unknown file":               {file: types.StringUnknown(), partition: true, recipients: true},
		"one partition as a backup":     {file: bucket, partition: true, refused: true},
		"recipients at its destination": {recipients: true, refused: true},
		"the name of an object":         {file: types.StringValue("s3://backups/before.snap"), refused: true},
		"a URL that is no destination":  {file: types.StringValue("https://example.com/backups"), refused: true},
	} {
		m := configured("http://127.0.0.1:8500", "")
		m.File = tc.file
		if tc.partition {
			m.Partition = types.StringValue("p2")
		}
		if tc.recipients {
			m.Recipients = types.ListValueMust(types.StringType, []attr.Value{types.StringValue("age1")})
		}
		var resp resource.ValidateConfigResponse
		(&Resource{}).ValidateConfig(t.Context(), resource.ValidateConfigRequest{Config: tfsdk.Config(stateOf(t, m))}, &resp)
		if resp.Diagnostics.HasError() != tc.refused {
			t.Errorf("%s: got %v", name, resp.Diagnostics)
		}
	}
}

// It fails if save ignores the recipients of the cluster's backups.
func TestSaveEncryptsLikeBackups(t *testing.T) {
	ofCluster, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	ofResource, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	recipient := ofCluster.Recipient().String()
	server, encrypted := []api.Store{{}}, &api.Backup{Encrypted: true}
	running := &api.RunningConfig{Values: map[string]string{"backup.recipients": recipient}}
	for name, tc := range map[string]struct {
		header        string
		node, cluster api.NodeStores
		given, want   *age.X25519Identity
		fails         bool
	}{
		"plaintext backups":             {header: api.NoRecipients},
		"encrypted backups":             {header: recipient, want: ofCluster},
		"recipients of the resource":    {header: recipient, given: ofResource, want: ofResource},
		"0.6.0 without backups":         {node: api.NodeStores{Stores: server}},
		"0.6.0 through its agent":       {node: api.NodeStores{Stores: server, Backup: encrypted, Config: running}, want: ofCluster},
		"0.6.0 over TLS":                {node: api.NodeStores{Stores: server, Backup: encrypted}, fails: true},
		"0.6.0 through a client node":   {cluster: api.NodeStores{Backup: encrypted}, fails: true},
		"0.6.0 with its own recipients": {node: api.NodeStores{Stores: server, Backup: encrypted}, given: ofResource, want: ofResource},
	} {
		t.Run(name, func(t *testing.T) {
			node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch r.URL.Path {
				case "/v1/snapshot":
					w.Header().Set(api.BackupRecipientsHeader, tc.header)
					http.ServeFile(w, r, "../../../engine/internal/backup/testdata/archive.v2.snap")
				case "/_status/stores":
					_ = json.NewEncoder(w).Encode(tc.node)
				default:
					_ = json.NewEncoder(w).Encode(tc.cluster)
				}
			}))
			defer node.Close()
			m := configured(node.URL, filepath.Join(t.TempDir(), "a.snap"))
			if tc.given != nil {
				m.Recipients = types.ListValueMust(types.StringType, []attr.Value{types.StringValue(tc.given.Recipient().String())})
			}
			var got diag.Diagnostics
			(&Resource{env: &env.Env{}}).save(t.Context(), &m, false, &got)
			saved, err := os.ReadFile(m.File.ValueString())
			if got.HasError() != tc.fails || (err != nil) != tc.fails {
				t.Fatalf("got %v, and for the file %v", got, err)
			}
			if tc.fails {
				return
			}
			var plain io.Reader = bytes.NewReader(saved)
			if tc.want != nil {
				plain, err = age.Decrypt(plain, tc.want)
			}
			if err == nil {
				_, err = api.CheckSnapshot(plain)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}
