// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/observer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// With Access.ReadOnly, a node logs in as observer.User, which can only connect to the agent's read-only socket. That
// socket also serves the engine's reads. A machine whose agent does not respond is therefore never blank, but unknown.

// identifyAsObserver is identify for read-only credentials.
func (n *node) identifyAsObserver(ctx context.Context) (inspection, error) {
	c, err := n.fetchClaim(ctx)
	if err != nil {
		return inspection{}, err
	}
	f := inspection{address: n.cfg.Address, spec: &claim{Cluster: c.Cluster, Node: c.Node}, binary: true, unit: true}
	for _, s := range c.Servers {
		f.servers = append(f.servers, s.Name)
	}
	if len(c.Record) > 0 {
		if f.record, err = decodeRecord(c.Record); err != nil {
			return inspection{}, unreadable(n.cfg.Address, err)
		}
	}
	return f, nil
}

func (n *node) fetchClaim(ctx context.Context) (c observer.Claim, err error) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://agent"+observer.ClaimPath, nil)
	if err != nil {
		return c, err
	}
	conn, err := n.DialAgent(ctx)
	if err != nil {
		return c, err
	}
	defer func() { _ = conn.Close() }() // the transport may have closed it
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return c, &problem.Cause{What: "the agent of " + n.cfg.Address + " does not respond", Err: err, Next: "Check that the holdfast agent runs there."}
	}
	defer func() { _ = resp.Body.Close() }() // fully read or abandoned
	body := json.NewDecoder(io.LimitReader(resp.Body, inspectOutputLimit))
	if resp.StatusCode != http.StatusOK {
		refusal := &problem.Cause{What: "the agent responds with " + resp.Status}
		_ = body.Decode(refusal) // otherwise the status is all that is known
		return c, refusal
	}
	if err := body.Decode(&c); err != nil {
		return c, fmt.Errorf("%w: %w", sshhost.ErrAnswer, err)
	}
	return c, nil
}

// explainObserver replaces the advice for a rejected key, because observers' keys are not added to the machine by hand.
func (n *node) explainObserver(err error) error {
	if !n.readOnly || !errors.Is(err, sshhost.ErrAuth) {
		return err
	}
	cause := problem.Of(err)
	return &problem.Cause{What: "the read-only login failed", Why: cause.Why, Err: err,
		Next: "Add the public key to observer_keys of the cluster, and apply that with an operator's credentials. Any jump host must accept its key too."}
}
