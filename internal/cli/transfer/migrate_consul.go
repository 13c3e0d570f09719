// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package transfer

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// consulFlags are the flags for the connection to Consul. Their defaults are the variables of Consul's client.
type consulFlags struct{ address, tokenFile, ca, cert, key, serverName string }

func (c *consulFlags) define(env *command.Env, flags *flag.FlagSet) {
	define := func(p *string, name, variable, help string) {
		flags.StringVar(p, "consul-"+name, env.Getenv(variable), help+". "+variable)
	}
	define(&c.address, "addr", "CONSUL_HTTP_ADDR", "`address` of Consul's HTTP API, host[:port] or URL; may be comma-separated.\nAnother Holdfast cluster works too")
	define(&c.tokenFile, "token-file", "CONSUL_HTTP_TOKEN_FILE", "`file` with Consul's token, or the token itself in CONSUL_HTTP_TOKEN")
	define(&c.ca, "ca-file", "CONSUL_CACERT", "`file` with Consul's CA; enables HTTPS")
	define(&c.cert, "client-cert", "CONSUL_CLIENT_CERT", "`file` with a client certificate for Consul")
	define(&c.key, "client-key", "CONSUL_CLIENT_KEY", "`file` with its key")
	define(&c.serverName, "tls-server-name", "CONSUL_TLS_SERVER_NAME", "`name` to verify in Consul's certificate")
}

func (c *consulFlags) config(env *command.Env) (cfg api.Config, err error) {
	token := env.Getenv("CONSUL_HTTP_TOKEN")
	if c.tokenFile != "" {
		text, err := textfile.Read(c.tokenFile, command.MaxTokenSize)
		if err != nil {
			return cfg, fmt.Errorf("reading Consul's token: %w", err)
		}
		token = strings.TrimSpace(string(text))
	}
	if token != "" {
		cfg.Header = http.Header{"X-Consul-Token": {token}}
	}
	scheme, port := "http://", "8500"
	if secure, _ := strconv.ParseBool(env.Getenv("CONSUL_HTTP_SSL")); secure || c.ca != "" || c.cert != "" {
		scheme, port = "https://", "8501"
	}
	for address := range strings.SplitSeq(c.address, ",") {
		if address = strings.TrimSpace(address); !strings.Contains(address, "://") {
			if _, _, err := net.SplitHostPort(address); err != nil {
				address = net.JoinHostPort(strings.Trim(address, "[]"), port)
			}
			address = scheme + address
		}
		cfg.Addresses = append(cfg.Addresses, address)
	}
	cfg.TLS, err = c.tls()
	return cfg, err
}

const maxCABytes = 1 << 20

func (c *consulFlags) tls() (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: c.serverName}
	if (c.cert == "") != (c.key == "") {
		return nil, command.Usage("-consul-client-cert and -consul-client-key must be used together")
	}
	if c.cert != "" {
		pair, err := tls.LoadX509KeyPair(c.cert, c.key)
		if err != nil {
			return nil, fmt.Errorf("reading the client certificate for Consul: %w", err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	if c.ca != "" {
		text, err := textfile.Read(c.ca, maxCABytes)
		if err != nil {
			return nil, fmt.Errorf("reading Consul's CA: %w", err)
		}
		if cfg.RootCAs = x509.NewCertPool(); !cfg.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("reading Consul's CA: %s contains no certificate", c.ca)
		}
	}
	return cfg, nil
}
