// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"crypto/tls"
	"flag"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
)

// defaultHTTPSAddr is the default address of an engine's HTTPS API.
const defaultHTTPSAddr = "https://127.0.0.1:8501"

// clientCerts holds the TLS flags: the trusted CA, the client certificate and key, and the expected server name.
type clientCerts struct{ ca, cert, key, serverName string }

func (c *clientCerts) define(env *Env, flags *flag.FlagSet) {
	flags.StringVar(&c.ca, "ca-file", env.Getenv("HOLDFAST_CACERT"), "the cluster's `ca.crt`; enables HTTPS. HOLDFAST_CACERT")
	flags.StringVar(&c.cert, "client-cert", env.Getenv("HOLDFAST_CLIENT_CERT"), "client certificate, `client.NAME.crt`. HOLDFAST_CLIENT_CERT")
	flags.StringVar(&c.key, "client-key", env.Getenv("HOLDFAST_CLIENT_KEY"), "client key, `client.NAME.key`. HOLDFAST_CLIENT_KEY")
	flags.StringVar(&c.serverName, "tls-server-name", env.Getenv("HOLDFAST_TLS_SERVER_NAME"), "`name` to verify in the node's certificate, instead of the address. HOLDFAST_TLS_SERVER_NAME")
}

func (c *clientCerts) given() bool { return c.ca != "" || c.cert != "" || c.key != "" }

// config returns the TLS configuration, or nil if no TLS flag is set.
func (c *clientCerts) config() (*tls.Config, error) {
	if !c.given() && c.serverName == "" {
		return nil, nil
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS13, ServerName: c.serverName}
	switch {
	case (c.cert == "") != (c.key == ""):
		return nil, Usage("-client-cert and -client-key must be specified together")
	case c.cert != "" && c.ca == "":
		return nil, Usage("-client-cert requires -ca-file, the cluster's ca.crt")
	case c.cert != "":
		b, err := pki.Scope{}.Load(pki.Paths{CA: c.ca, Cert: c.cert, Key: c.key}, pki.Identity{}, time.Now())
		if err != nil {
			return nil, err
		}
		cfg.RootCAs, cfg.Certificates = b.Pool(), []tls.Certificate{b.Certificate()}
	case c.ca != "":
		trust, err := pki.LoadTrust(c.ca, "", time.Now())
		if err != nil {
			return nil, err
		}
		cfg.RootCAs = trust.Pool()
	}
	return cfg, nil
}
