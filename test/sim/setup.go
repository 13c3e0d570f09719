// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
)

// managementToken is the secret of the bootstrap token in clusters with ACLs.
const managementToken = "5f1d3c52-0000-4000-8000-00000000000f"

// issueCertificates gives every node a certificate of a new CA.
func (w *world) issueCertificates() error {
	ca, err := pki.NewCA(clusterID, time.Now(), pki.CALifetime)
	if err != nil {
		return err
	}
	for _, s := range w.all {
		if s.security, err = w.issueCertificate(ca, s.name); err != nil {
			return err
		}
	}
	for _, n := range w.fleet.nodes {
		if n.security, err = w.issueCertificate(ca, n.name); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) issueCertificate(ca *pki.CA, name string) (node.Security, error) {
	key, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	id := pki.Identity{Cluster: clusterID, Role: pki.Node, Name: name}
	cert, err := ca.Sign(key.Public(), id, []string{w.net.IP(name)}, time.Now(), 365*24*time.Hour)
	if err != nil {
		return nil, err
	}
	dir := pki.Dir(filepath.Join(w.dir, "certs-"+name))
	if err := errors.Join(dir.Make(), pki.WriteCerts(dir.CA(), ca.Cert), pki.WriteKey(dir.Node().Key, key), pki.WriteCerts(dir.Node().Cert, cert)); err != nil {
		return nil, err
	}
	return pki.Open(dir.Node(), id, pki.Options{})
}

// setUp waits for the new cluster and applies the settings of its configuration.
func (w *world) setUp() {
	w.awaitWrites(w.nodes())
	set := func(name, value string) { w.set(name, value, w.members()) }
	if w.config.NoSettings {
		return
	}
	switch {
	case !w.config.FullLoad: // such schedules are short
		set("consistency.hash_interval", "5s")
	case !w.config.TLS: // each comparison connects all pairs of servers, and handshakes cost CPU time
		set("consistency.hash_interval", "15s")
	}
	set(settings.ScrubInterval, w.scrubSetting())
	if w.config.ExitIfQuorum {
		set(settings.MaxSyncExit, settings.ExitIfQuorum)
	}
	if w.config.AlwaysHedge {
		set(settings.Hedge, "0s")
	}
	if !w.config.ACLs || w.discovers() { // the files enable them
		return
	}
	set("acl.enabled", "true")
	w.await("ACLs are bootstrapped", w.progressTime(), func(ctx context.Context) error {
		anonymous := w.connect(w.all[0].name, "")
		defer anonymous.Close()
		_, err := anonymous.BootstrapACLs(ctx, managementToken)
		return err
	})
	set("acl.default_policy", "deny")
	for _, s := range w.nodes() {
		anonymous := w.connect(s.name, "")
		w.await(s.name+" denies by default", w.progressTime(), func(ctx context.Context) error {
			_, _, err := anonymous.Get(ctx, judge.ProbeKey, api.Read{Consistency: api.Stale})
			if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Status == http.StatusForbidden {
				return nil
			}
			return errors.Join(errors.New("an anonymous read is not denied"), err)
		})
		anonymous.Close()
	}
}

// set changes a cluster setting through the first of the servers.
func (w *world) set(name, value string, through []*machine) {
	w.await(name+" is set", convergeTime, func(ctx context.Context) error {
		return through[0].api.SetSettings(ctx, map[string]*string{name: &value})
	})
}

// token returns the management token's secret, or "" without ACLs.
func (w *world) token() string {
	if w.config.ACLs {
		return managementToken
	}
	return ""
}

// endpoint returns the configuration with which applications reach a node's HTTP API.
func (w *world) endpoint(name string) api.Config {
	from := w.net.Attach(clientMachine)
	return api.Config{
		Addresses: []string{"127.0.0.1:8500"}, Host: "localhost",
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			_, port, _ := strings.Cut(address, ":")
			return from.Dial(ctx, net.JoinHostPort(w.net.IP(name), port)) // the machine may have moved
		},
	}
}

func (w *world) connect(name, token string) *api.Client {
	cfg := w.endpoint(name)
	if token != "" {
		cfg.Header = http.Header{"X-Consul-Token": {token}}
	}
	c, err := api.New(cfg)
	if err != nil {
		panic(err) // only for an address that does not parse
	}
	return c
}
