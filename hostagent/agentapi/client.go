// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package agentapi defines the host agent's API, which is JSON over HTTP on a Unix socket. It contains the wire types,
// the handler, and the client that the provider and the command line use.
//
//	GET  /v1/status          Status
//	PUT  /v1/spec            Spec → SpecResult (?dry_run=1: nothing is changed)
//	PUT  /v1/upload          the local files of a provisioning step
//	GET  /v1/devices         the devices of the node
//	POST /v1/engine/start    Status (also /stop, /restart and /convert)
//
// Every response with a status of 400 or above carries an Error. The package has no dependencies outside the standard
// library and this module.
package agentapi

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// answerTimeout bounds a call whose context has no deadline.
const answerTimeout = time.Minute

// maxAnswer limits the size of a response, in bytes.
const maxAnswer = 2 * MaxBody // a status includes the spec, indented

// Client is a client for one node's agent. It keeps no connection between calls, so the agent may restart in between.
// It is safe for concurrent use.
type Client struct {
	http  *http.Client
	where string // for messages
}

// NewClient returns a client of the agent that listens on the unix socket at
// path, which may be longer than the kernel's limit for socket addresses.
func NewClient(socketPath string) *Client {
	c := NewClientWithDialer(func(ctx context.Context) (net.Conn, error) { return dialUnix(ctx, socketPath) })
	c.where = " at " + socketPath
	return c
}

// NewClientWithDialer returns a client that reaches the agent through dial,
// which is called once per request.
func NewClientWithDialer(dial func(ctx context.Context) (net.Conn, error)) *Client {
	return &Client{http: &http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		DisableKeepAlives: true,
	}}}
}

// Status returns what the agent observes on its node.
func (c *Client) Status(ctx context.Context) (Status, error) {
	return call[Status](ctx, c, http.MethodGet, "/v1/status", nil)
}

// PutSpec makes spec the node's spec and returns the changes. A rejected spec changes nothing and yields an *Error.
// Slow operations continue in the background; see SpecResult.Converging. secrets may be nil.
func (c *Client) PutSpec(ctx context.Context, spec *Spec, secrets Secrets) (SpecResult, error) {
	return call[SpecResult](ctx, c, http.MethodPut, "/v1/spec", SpecRequest{*spec, secrets})
}

// DryRun validates spec and returns what PutSpec would change and do; it changes nothing.
func (c *Client) DryRun(ctx context.Context, spec *Spec, secrets Secrets) (SpecResult, error) {
	return call[SpecResult](ctx, c, http.MethodPut, "/v1/spec?dry_run=1", SpecRequest{*spec, secrets})
}

// Pending returns what the next PutSpec of the current spec would do.
func (c *Client) Pending(ctx context.Context) (Pending, error) {
	return call[Pending](ctx, c, http.MethodGet, "/v1/pending", nil)
}

// PKI returns the state of the node's certificates.
func (c *Client) PKI(ctx context.Context) (PKI, error) {
	return call[PKI](ctx, c, http.MethodGet, "/v1/pki", nil)
}

// MakeCA creates a CA on the node. See NewCA.
func (c *Client) MakeCA(ctx context.Context, ca NewCA) (PKI, error) {
	return call[PKI](ctx, c, http.MethodPost, "/v1/pki/ca", ca)
}

// ExportPKI returns the CA with its key, sealed to the recipients. In a cluster with client nodes, the agent requires
// ExportPKIToServer instead.
func (c *Client) ExportPKI(ctx context.Context, to ...string) (PKIBundle, error) {
	return call[PKIBundle](ctx, c, http.MethodPost, "/v1/pki/export", Recipients{to})
}

// ImportPKI gives the node the CA and its key. The node keeps its own certificate and the CAs that it already trusts.
func (c *Client) ImportPKI(ctx context.Context, b PKIBundle) (PKI, error) {
	return call[PKI](ctx, c, http.MethodPost, "/v1/pki/import", b)
}

// IssueCertificate generates a new key for the node, and a certificate signed by the newest CA.
func (c *Client) IssueCertificate(ctx context.Context) (PKI, error) {
	return call[PKI](ctx, c, http.MethodPost, "/v1/pki/issue", nil)
}

// ForgetCAs makes the node trust only its newest CA. It fails if the node's certificate was issued by an older CA.
func (c *Client) ForgetCAs(ctx context.Context) (PKI, error) {
	return call[PKI](ctx, c, http.MethodPost, "/v1/pki/forget", nil)
}

// Devices returns the block devices of the node as `holdfast devices --json` prints them.
func (c *Client) Devices(ctx context.Context) (json.RawMessage, error) {
	return call[json.RawMessage](ctx, c, http.MethodGet, "/v1/devices", nil)
}

// Start sets the desired state to running, and starts the engine if necessary.
func (c *Client) Start(ctx context.Context) (Status, error) {
	return call[Status](ctx, c, http.MethodPost, "/v1/engine/start", nil)
}

// Stop stops the engine and persists that as the desired state. Only Start and Restart start it again; a new agent or
// spec does not.
func (c *Client) Stop(ctx context.Context) (Status, error) {
	return call[Status](ctx, c, http.MethodPost, "/v1/engine/stop", nil)
}

// Restart stops the engine if it is running, and starts it with the current configuration.
func (c *Client) Restart(ctx context.Context) (Status, error) {
	return call[Status](ctx, c, http.MethodPost, "/v1/engine/restart", nil)
}

// ConvertLog restarts the engine and makes it convert its logs to the spec's backend. The stores in the status show
// whether it succeeded, and the engine's problems explain a failure.
func (c *Client) ConvertLog(ctx context.Context) (Status, error) {
	return call[Status](ctx, c, http.MethodPost, "/v1/engine/convert", nil)
}

func call[T any](ctx context.Context, c *Client, method, path string, body any) (T, error) {
	var answer T
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, answerTimeout)
		defer cancel()
	}
	var reader io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return answer, fmt.Errorf("encode the request: %w", err)
		}
		reader = bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://agent"+path, reader)
	if err != nil {
		return answer, fmt.Errorf("%s %s: %w", method, path, err)
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	return send[T](c, req, path)
}

// send makes a request, and decodes its response. path names it in errors.
func send[T any](c *Client, req *http.Request, path string) (T, error) {
	var answer T
	ctx, method := req.Context(), req.Method
	resp, err := c.http.Do(req)
	if err != nil {
		return answer, c.unreachable(ctx, err)
	}
	defer func() { _ = resp.Body.Close() }() // fully read or abandoned
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return answer, c.unreachable(ctx, err)
	}
	if resp.StatusCode >= 400 {
		return answer, refusal(method, path, resp.Status, b)
	}
	if err := json.Unmarshal(b, &answer); err != nil {
		return answer, fmt.Errorf("%s %s: cannot decode the agent's response (its version may differ): %w", method, path, err)
	}
	return answer, nil
}

// unreachable wraps err in problem.ErrAgentUnreachable, unless the caller canceled the request, which implies nothing about the
// agent.
func (c *Client) unreachable(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return fmt.Errorf("%w%s: %w", problem.ErrAgentUnreachable, c.where, err)
}

func refusal(method, path, status string, body []byte) *problem.Cause {
	var e problem.Cause
	if err := json.Unmarshal(body, &e); err != nil || e.What == "" {
		e = problem.Cause{
			What: fmt.Sprintf("the agent refused %s %s", method, path),
			Why:  strings.TrimSpace(status + " " + string(body[:min(len(body), 200)])),
		}
	}
	return &e
}

// EngineTokenFile is the file, next to the engine's configuration, that holds the token of the machine's owner.
const EngineTokenFile = "acl-token"

// EngineToken is a token that grants all permissions, but only on this node's engine.
type EngineToken struct {
	Token string `json:"token"`
}

// StatusKey derives the key with which the agent reads its engine's configuration. The agent also polls while no engine holds the
// port, so it must not send the token itself.
func (t EngineToken) StatusKey() string {
	if t.Token == "" {
		return ""
	}
	sum := sha256.Sum256([]byte("status:" + t.Token))
	return hex.EncodeToString(sum[:])
}

// Owner is a Backend that provides its engine's EngineToken.
type Owner interface {
	// EngineToken returns the token, creating it if necessary.
	EngineToken(ctx context.Context) (EngineToken, error)
}

// EngineToken returns the token that grants all permissions on the node's engine. It never appears in a status or plan.
func (c *Client) EngineToken(ctx context.Context) (EngineToken, error) {
	return call[EngineToken](ctx, c, http.MethodGet, "/v1/engine/token", nil)
}
