// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/sockerr"
)

// For Consul's commands, a CA file does not select HTTPS, and HTTPS has no port of its own. Released scripts rely on both here. So
// under the name consul, a command uses Consul's reading of an address only if nothing serves HTTPS at ours. That applies only on
// loopback, where nobody can force a request off TLS.

// probeTimeout limits the handshake that finds out.
const probeTimeout = 2 * time.Second

// consulAddress returns the address that Consul would use if that may differ from ours, and otherwise the empty string.
func (t *Target) consulAddress() string {
	if !t.Env.Profile.Has(profile.ConsulVariables) || len(t.AddrFlags) > 1 {
		return ""
	}
	secure, _ := strconv.ParseBool(t.Env.Getenv("CONSUL_HTTP_SSL"))
	given := t.Env.Getenv("HOLDFAST_HTTP_ADDR")
	if len(t.AddrFlags) == 1 {
		given = t.AddrFlags[0]
	}
	_, _, portErr := net.SplitHostPort(given)
	switch {
	case secure && len(t.AddrFlags) == 0 && t.Env.Getenv("CONSUL_HTTP_ADDR") == "":
		return "https://" + DefaultHTTPAddr
	case secure || !t.certs.given():
		return ""
	case given == "":
		return DefaultHTTPAddr
	case portErr == nil && !strings.ContainsAny(given, ",/") && allLocal([]string{given}):
		return given
	}
	return ""
}

// lacksHTTPS reports whether the port of a URL is closed, or responds without TLS. The request itself reports any other failure.
func (t *Target) lacksHTTPS(url string) bool {
	cfg, err := t.certs.config()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	dialer := tls.Dialer{Config: cfg}
	conn, err := dialer.DialContext(ctx, "tcp", strings.TrimPrefix(url, "https://"))
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	return plain || errors.Is(err, sockerr.Refused)
}

// skipsVerification reports whether CONSUL_HTTP_SSL_VERIFY tells the command to accept any certificate.
func (t *Target) skipsVerification() (bool, error) {
	value := t.Env.Getenv("CONSUL_HTTP_SSL_VERIFY")
	if value == "" || !t.Env.Profile.Has(profile.ConsulVariables) {
		return false, nil
	}
	verify, err := strconv.ParseBool(value)
	if err != nil {
		return false, Usage("CONSUL_HTTP_SSL_VERIFY=%s: use true or false", value)
	}
	return !verify, nil
}

// withoutVerification returns cfg, which may be nil, for any certificate of a node. It warns of that once.
func (t *Target) withoutVerification(cfg *tls.Config) *tls.Config {
	if !t.warned {
		t.warned = true
		fmt.Fprintln(t.Env.Stderr, "Warning: the node's certificate is not verified. Unset CONSUL_HTTP_SSL_VERIFY, and set CONSUL_CACERT to the cluster's CA.")
	}
	if cfg == nil {
		cfg = &tls.Config{MinVersion: tls.VersionTLS13}
	}
	cfg.InsecureSkipVerify = true
	return cfg
}
