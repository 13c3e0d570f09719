// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const days = 24 * time.Hour

// expectNoFinding fails if the status has a text.
func (g *gameDay) expectNoFinding(text string) {
	g.tb.Helper()
	if status := g.expectResponse(g.Node("a"), "GET "+holdfastStatus, "", http.StatusOK, ""); strings.Contains(status, text) {
		g.tb.Errorf("the status has %s: %s", text, status)
	}
}

func TestClientCertificatesExpire(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		a := newAuthority(t)
		oldCA := func() *pki.CA {
			ca, err := pki.NewCA(clusterID, time.Now().Add(-400*days), pki.CALifetime)
			a.fatal(err)
			return ca
		}
		a.ca = oldCA()
		a.trust("a", a.ca.Cert)
		a.issue("a", pki.Node)
		g := &gameDay{Cluster: New(t, Options{ID: clusterID, Servers: 1, Configure: func(cfg *node.Config) {
			cfg.Security, cfg.HTTPSAddress = openCerts(t, a.dir("a")), "127.0.0.1:0"
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})}
		server := g.Node("a")
		g.awaitResponse(server, "/v1/acl/token/self"+asRoot, "Initial Management")

		// client returns a function that sends a request with a yearly certificate.
		client := func(ca *pki.CA, name string, left time.Duration) func() {
			key, err := pki.NewKey()
			a.fatal(err)
			cert, err := ca.Sign(key.Public(), pki.Identity{Cluster: clusterID, Role: pki.Client, Name: name}, nil, time.Now().Add(left-365*days), 365*days)
			a.fatal(err)
			cfg := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}}}
			return func() {
				conn := tls.Client(g.connect(server.HTTPSAddr()), cfg)
				defer conn.Close()
				_, _ = io.WriteString(conn, "GET /_status/ready HTTP/1.0\r\n\r\n")
				_, _ = io.Copy(io.Discard, conn) // it may be refused
			}
		}
		shop := client(a.ca, "shop", 10*time.Second)
		shop()
		g.shows(server, holdfastStatus, `"status":"degraded".*"kind":"client_certificate","severity":"warning"[^}]*expires soon[^}]*shop`)
		time.Sleep(11 * time.Second) // virtual time
		shop()
		g.shows(server, holdfastStatus, `"kind":"client_certificate","severity":"critical"[^}]*is refused[^}]*shop`)
		const metrics = "/v1/agent/metrics?format=prometheus&token=root"
		g.shows(server, metrics, `health_findings{about="",kind="client_certificate",severity="critical",variant=""} 1`)
		g.shows(server, metrics, `security_handshakes_refused{cause="expired",listener="https"}`)
		_, _ = io.Copy(io.Discard, tls.Client(g.connect(g.address("a")), &tls.Config{InsecureSkipVerify: true})) // it is refused
		g.shows(server, metrics, `security_handshakes_refused{cause="no_certificate",listener="server"}`)
		for _, path := range []string{"/_status/cluster?reports", "/_status/stores", timelinePath, metrics} {
			if _, text := g.request(server, http.MethodGet, path, ""); strings.Contains(text, "shop") {
				t.Errorf("%s has the name: %s", path, text)
			}
		}

		client(a.ca, "shop", 365*days)()
		client(oldCA(), "forged", -time.Hour)() // its issuer has the same name
		g.expectNoFinding(`"kind":"client_certificate"`)

		client(a.ca, "report", -time.Hour)()
		g.shows(server, holdfastStatus, `"kind":"client_certificate","severity":"warning"[^}]*is refused[^}]*report`)
	})
}

func TestTokenOfANodeExpires(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		g := newGameDay(t)
		g.admin("PUT /v1/acl/token", fmt.Sprintf(`{"SecretID": %q, "ExpirationTTL": "80s"}`, appToken))
		nodes := []endpoint{g.web, g.Node("b")}
		setAll := func(secret string) {
			for _, at := range nodes {
				g.expectResponse(at, "PUT /v1/agent/token/dns"+asRoot, fmt.Sprintf(`{"Token": %q}`, secret), http.StatusOK, "")
			}
		}
		setAll(appToken)
		time.Sleep(70 * time.Second) // virtual time
		g.expectNoFinding(`"kind":"credential"`)
		time.Sleep(10 * time.Second) // virtual time
		for _, at := range nodes {
			g.shows(at, "/_status/stores", `has expired","why":"acl.tokens.dns expired at`)
		}
		setAll(jobSecret)
		g.expectNoFinding(`"kind":"credential"`)
	})
}

func TestTokenOfAnApplicationExpires(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const accessor = "6f1b0c52-0000-4000-8000-0000000000e1"
		g := newGameDay(t)
		// The API cannot create a token in the past.
		text, _ := json.Marshal(api.ACLToken{AccessorID: accessor, CreateTime: time.Now().Add(-300 * days), ExpirationTime: new(time.Now().Add(days))})
		cmd, err := kv.ChangeObjects(kv.ACL.Set(&kv.Object{Name: "token/" + accessor, JSON: text}))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := g.Node("a").Apply(t.Context(), "default", cmd); err != nil {
			t.Fatal(err)
		}
		g.shows(g.web, holdfastStatus, `"status":"healthy".*"kind":"token_expiring","severity":"notice"[^}]*the token `+accessor)
		g.hides(accessor, "")
		g.admin("DELETE /v1/acl/token/"+accessor, "")
		time.Sleep(20 * time.Second) // virtual time
		g.expectNoFinding("token_expiring")
	})
}

func TestCredentialsOfAnAuthMethodExpire(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		g := newGameDay(t)
		write := func(request string, ca *testca.Cert, left time.Duration) {
			reviewer := testca.NewIssuer(t).Sign(map[string]any{"iat": time.Now().Add(-300 * days).Unix(), "exp": time.Now().Add(left).Unix()})
			config := map[string]string{"Host": "https://127.0.0.1:1", "CACert": string(ca.Root), "ServiceAccountJWT": reviewer}
			body, _ := json.Marshal(map[string]any{"Name": "pods", "Type": "kubernetes", "Config": config})
			g.admin(request, string(body))
		}
		ending := testca.New(t, "kubernetes")
		ending.Root = ending.Intermediate("ending", time.Minute).Chain
		write("PUT /v1/acl/auth-method", ending, days)
		g.shows(g.web, holdfastStatus, `"kind":"credential"[^}]*the CACert of \\"pods\\" expires at [^}]*the ServiceAccountJWT of`)
		g.hides("pods", "")
		write("PUT /v1/acl/auth-method/pods", testca.New(t, "renewed"), 300*days)
		g.shows(g.web, holdfastStatus, `"status":"healthy"`)
	})
}
