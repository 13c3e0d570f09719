// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package apiclient connects the provider to a cluster's HTTP API with a certificate and a token, without host agents,
// and explains why credentials were refused. No error contains a key or a token.
package apiclient

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/freeform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Size limits of the files that the environment names.
const (
	maxToken = 4 << 10
	maxPEM   = 1 << 20
)

// ErrCredentials is returned, wrapped, if the credentials are invalid, or if the client or the server rejects the
// other's credentials. Unlike an outage, this is not resolved by retrying.
var ErrCredentials = errors.New("the credentials are not accepted")

// Config is the provider's attribute api. Each empty field defaults to the CLI's environment variable, which is read
// only when it is needed.
type Config struct {
	Endpoints []string
	// CACertificate, ClientCertificate and ClientKey are PEM.
	CACertificate, ClientCertificate, ClientKey string
	TLSServerName                               string
	Token                                       string
}

// CheckEndpoints returns an error unless there are default endpoints.
func (c Config) CheckEndpoints() error {
	if len(c.Endpoints) > 0 || os.Getenv("HOLDFAST_HTTP_ADDR") != "" {
		return nil
	}
	return &problem.Error{What: "No cluster is specified", Why: "neither local, location nor endpoints is set, and the provider has neither location nor api.endpoints",
		Next: "Set location = holdfast_cluster.NAME.location, or api.endpoints in the provider block, or HOLDFAST_HTTP_ADDR."}
}

// Client returns a client of the given endpoints, or of the default ones if there are none.
func (c Config) Client(endpoints []string) (*api.Client, error) {
	token, err := c.ResolveToken()
	if err != nil {
		return nil, err
	}
	cfg := api.Config{Addresses: endpoints}
	if len(endpoints) == 0 {
		if cfg.Addresses, err = c.defaultEndpoints(token != ""); err != nil {
			return nil, err
		}
	}
	if token != "" {
		cfg.Header = http.Header{"X-Consul-Token": {token}}
	}
	if slices.ContainsFunc(cfg.Addresses, func(a string) bool { return strings.HasPrefix(a, "https://") }) {
		if cfg.TLS, err = c.tls(); err != nil {
			return nil, err
		}
	}
	return api.New(cfg)
}

// defaultEndpoints returns URLs. As in the CLI, an address without a scheme uses HTTPS if there is a CA.
func (c Config) defaultEndpoints(hasToken bool) ([]string, error) {
	if err := c.CheckEndpoints(); err != nil {
		return nil, err
	}
	all := slices.Clone(c.Endpoints)
	if len(all) == 0 {
		all = strings.Split(os.Getenv("HOLDFAST_HTTP_ADDR"), ",")
	}
	scheme := "http://"
	if cmp.Or(c.CACertificate, os.Getenv("HOLDFAST_CACERT")) != "" {
		scheme = "https://"
	}
	for i, address := range all {
		if all[i] = strings.TrimSpace(address); !strings.Contains(address, "://") {
			all[i] = scheme + all[i]
		}
		u, err := url.Parse(all[i])
		if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, refusal("Invalid API endpoint", fmt.Sprintf("%q is not an HTTP or HTTPS address", freeform.URL(address)), "Use https://HOST:PORT in api.endpoints or HOLDFAST_HTTP_ADDR.", nil)
		}
		if hasToken && u.Scheme == "http" && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback() {
			return nil, refusal("The token would be sent unencrypted", all[i]+" uses neither HTTPS nor loopback", "Use https://HOST:PORT in api.endpoints or HOLDFAST_HTTP_ADDR.", nil)
		}
	}
	return all, nil
}

// ResolveToken returns the token of the attribute or of the environment, or the empty string.
func (c Config) ResolveToken() (string, error) {
	text, err := valueOrFile(c.Token, "HOLDFAST_HTTP_TOKEN_FILE", textfile.Read, maxToken)
	token := strings.TrimSpace(cmp.Or(strings.TrimSpace(string(text)), os.Getenv("HOLDFAST_HTTP_TOKEN")))
	if strings.ContainsFunc(token, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", refusal("Invalid token", "it has several lines, or characters other than printable ASCII", "Set "+tokenSources+" to the token's SecretID alone.", nil)
	}
	return token, err
}

func (c Config) tls() (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: cmp.Or(c.TLSServerName, os.Getenv("HOLDFAST_TLS_SERVER_NAME"))}
	cas, caErr := valueOrFile(c.CACertificate, "HOLDFAST_CACERT", textfile.ReadKeys, maxPEM)
	cert, certErr := valueOrFile(c.ClientCertificate, "HOLDFAST_CLIENT_CERT", textfile.ReadKeys, maxPEM)
	key, keyErr := valueOrFile(c.ClientKey, "HOLDFAST_CLIENT_KEY", textfile.ReadKeys, maxPEM)
	if err := cmp.Or(caErr, certErr, keyErr); err != nil {
		return nil, err
	}
	if cas != nil {
		if cfg.RootCAs = x509.NewCertPool(); !cfg.RootCAs.AppendCertsFromPEM(cas) {
			return nil, refusal("Invalid CA certificate", "it contains no certificate in PEM", caRemedy, nil)
		}
	}
	if cert == nil && key == nil {
		return cfg, nil
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil { // the error may quote the key
		return nil, refusal("Invalid client certificate", "the certificate or the key is missing or not unencrypted PEM, or they do not belong together",
			"Set api.client_certificate and api.client_key to the PEM contents, or HOLDFAST_CLIENT_CERT and HOLDFAST_CLIENT_KEY to the files.", nil)
	}
	if leaf := pair.Leaf; leaf != nil && time.Now().After(leaf.NotAfter) {
		return nil, refusal("The client certificate has expired", fmt.Sprintf("the certificate of %q was valid until %s", leaf.Subject.CommonName, leaf.NotAfter.UTC().Format(time.RFC3339)), certificateRemedy, nil)
	}
	cfg.Certificates = []tls.Certificate{pair}
	return cfg, nil
}

// valueOrFile returns value, or else the content of the file that a variable names, or else nil.
func valueOrFile(value, variable string, read func(string, int64) ([]byte, error), limit int64) ([]byte, error) {
	if value != "" {
		return []byte(value), nil
	}
	path := os.Getenv(variable)
	if path == "" {
		return nil, nil
	}
	remedy := "Set " + variable + " to the path of a readable file, or unset it."
	if strings.Contains(path, "-----BEGIN") { // an error from opening this path would reveal the PEM text
		return nil, refusal("The credentials cannot be read", variable+" contains PEM instead of a path", remedy, nil)
	}
	text, err := read(path, limit)
	if err != nil {
		return nil, refusal("The credentials cannot be read", variable+": "+err.Error(), remedy, nil)
	}
	return text, nil
}
