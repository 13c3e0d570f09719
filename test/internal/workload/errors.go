// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// allowedError is a row of the table of errors in docs/reference/http-api.md.
type allowedError struct {
	status  int
	text    string // part of the body; HTTP clients have nothing else to distinguish errors by
	outcome outcome
}

// allowedErrors may be the response to any request during a fault. The first match applies.
var allowedErrors = []allowedError{
	{http.StatusInternalServerError, "the outcome of the write is unknown", unknown},
	{http.StatusInternalServerError, "No cluster leader", rejected},
	{http.StatusInternalServerError, "the node is overloaded", rejected},
	{http.StatusTooManyRequests, "too many requests", rejected},
	{http.StatusInternalServerError, "is nearly full and takes no new data", rejected},
	{http.StatusServiceUnavailable, "this node is not ready", rejected},
	{http.StatusServiceUnavailable, "the node is stopping", unknown},
	{http.StatusServiceUnavailable, "context canceled", unknown},
}

// These errors are allowed only for requests that name them. Each text also occurs in the errors of the previous release,
// which runs during an upgrade.
var (
	permissionDenied = allowedError{http.StatusForbidden, "Permission denied", rejected}
	tokenNotFound    = allowedError{http.StatusForbidden, "ACL not found", rejected}
	notFound         = allowedError{http.StatusNotFound, "", rejected}
	notMember        = allowedError{http.StatusConflict, "member of the partition", rejected}
	snapshotBusy     = allowedError{http.StatusTooManyRequests, "", rejected}
	notPersisted     = allowedError{http.StatusInternalServerError, "until the node stops", unknown}
	partialRestore   = allowedError{http.StatusInternalServerError, "restored before it", unknown}
	restoreDisplaced = []allowedError{
		{http.StatusConflict, "the restore cannot go on", rejected},
		{http.StatusConflict, "the keys are as they were", rejected},
	}
	nodeUnhealthy = []allowedError{
		{http.StatusInternalServerError, "Missing node registration", rejected},
		{http.StatusInternalServerError, "Missing check", rejected},
		{http.StatusInternalServerError, "is in critical state", rejected},
	}
)

func (a allowedError) matches(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && e.Status == a.status && strings.Contains(e.Body, a.text)
}

// classify returns what err implies for a request. connected is whether the request obtained a connection.
func classify(err error, connected bool, also []allowedError) (o outcome, allowed bool) {
	switch {
	case err == nil:
		return acknowledged, true
	case !connected:
		return rejected, true
	}
	for _, a := range slices.Concat(allowedErrors, also) {
		if a.matches(err) {
			return a.outcome, true
		}
	}
	_, network := errors.AsType[net.Error](err)
	return unknown, network || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) || errors.Is(err, context.Canceled)
}
