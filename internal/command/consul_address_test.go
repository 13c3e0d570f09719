// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"bytes"
	"context"
	"flag"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// targetWith returns a target under the name consul, with variables in the form NAME=value.
func targetWith(variables string) (*Target, *bytes.Buffer) {
	values := map[string]string{}
	for pair := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(pair, "=")
		values[name] = value
	}
	stderr := new(bytes.Buffer)
	env := &Env{Profile: profile.Consul, Stderr: stderr, Getenv: func(name string) string { return values[name] }}
	env.useConsulVariables()
	return NewTarget(env, flag.NewFlagSet("", flag.ContinueOnError)), stderr
}

func TestConsulAddress(t *testing.T) {
	for variables, want := range map[string]string{
		"":                     "",
		"CONSUL_CACERT=ca.pem": "127.0.0.1:8500",
		"CONSUL_HTTP_SSL=true": "https://127.0.0.1:8500",
		"CONSUL_CACERT=ca.pem CONSUL_HTTP_SSL=true":                                 "https://127.0.0.1:8500",
		"CONSUL_CACERT=ca.pem CONSUL_HTTP_ADDR=localhost:8600":                      "localhost:8600",
		"CONSUL_CACERT=ca.pem CONSUL_HTTP_ADDR=localhost:8600 CONSUL_HTTP_SSL=true": "",
		"CONSUL_CACERT=ca.pem CONSUL_HTTP_ADDR=https://localhost:8501":              "",
		"CONSUL_CACERT=ca.pem CONSUL_HTTP_ADDR=192.0.2.1:8500":                      "",
	} {
		if target, _ := targetWith(variables); target.consulAddress() != want {
			t.Errorf("%s: got %q, want %q", variables, target.consulAddress(), want)
		}
	}
}

func leaderServer(t *testing.T, start func(*httptest.Server)) (address string) {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{}`) }))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	start(s)
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// An untrusted certificate must not make a command send its token without TLS.
func TestLacksHTTPS(t *testing.T) {
	target, _ := targetWith("")
	closed := leaderServer(t, func(s *httptest.Server) { _ = s.Listener.Close() })
	for address, want := range map[string]bool{
		leaderServer(t, (*httptest.Server).Start): true, closed: true, leaderServer(t, (*httptest.Server).StartTLS): false,
	} {
		if got := target.lacksHTTPS("https://" + address); got != want {
			t.Errorf("%s: got %v, want %v", address, got, want)
		}
	}
}

func TestVerificationIsSkippedOnlyOnRequest(t *testing.T) {
	address := "CONSUL_HTTP_ADDR=https://" + leaderServer(t, (*httptest.Server).StartTLS)
	for variable, skips := range map[string]bool{"": false, "CONSUL_HTTP_SSL_VERIFY=true": false, "CONSUL_HTTP_SSL_VERIFY=false": true} {
		target, stderr := targetWith(address + " " + variable)
		err := target.Call(t.Context(), func(ctx context.Context, c *api.Client) error {
			_, err := c.RaftConfiguration(ctx, "")
			return err
		})
		if warned := strings.Contains(stderr.String(), "not verified"); (err == nil) != skips || warned != skips {
			t.Errorf("%q: the error is %v, after %q", variable, err, stderr)
		}
	}
}
