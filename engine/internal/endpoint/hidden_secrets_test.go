// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

const misplacedSecret = "6f1b0c52-0000-4000-8000-0000000000b2"

// recognizing knows that misplacedSecret belongs to a token.
type recognizing struct{ *access }

func (recognizing) Exists(_ context.Context, secret string) bool { return secret == misplacedSecret }

func (recognizing) Accessor(secret string) string {
	return map[string]string{misplacedSecret: "accessor"}[secret]
}

func startRecognizing(t *testing.T) *guarded {
	t.Helper()
	g := startGuarded(t, "deny")
	g.Handler = endpointtest.Handler(g.access.Memory, wiring.Config{Access: recognizing{g.access}})
	return g
}

func TestHistoryHidesSecretsInDescriptions(t *testing.T) {
	g := startRecognizing(t)
	g.write(kv.SetHistory(kv.HistoryPolicy{MaxBytes: 1 << 20, Room: 1 << 30}, time.Now(), time.Time{}))
	g.write(kv.Command{Op: kv.OpPut, Key: "k", Author: kv.Author{Accessor: "x", Node: "n1", Description: "replaces " + misplacedSecret}})
	status, body := g.call("GET /v1/kv-history/k", g.first, "")
	if status != http.StatusOK || !strings.Contains(body, "replaces ") || strings.Contains(body, misplacedSecret) {
		t.Errorf("%d %s", status, body)
	}
}

func TestSettingsHideSecretsOnRequest(t *testing.T) {
	g := startRecognizing(t)
	const harmless = settings.NodeRate + "web"
	g.write(kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.TokenRate + misplacedSecret: new("5"), harmless: new("5")}})
	for header, shown := range map[string]bool{"": true, "true": false} {
		body := g.get("/v1/operator/settings", "X-Consul-Token", g.first, api.HideSecretsHeader, header).Body.String()
		if !strings.Contains(body, harmless) || strings.Contains(body, misplacedSecret) != shown {
			t.Errorf("header %q: %s", header, body)
		}
	}
}
