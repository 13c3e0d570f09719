// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

// An exchange sees the status of every response, so a handler cannot refuse a request without a record. One that has no Refusal
// to name its limit gets that of its status.

const seeResponse = "Find the client in the node's log or usage. The response that it received names the limit"

var (
	headersTooSlow = &budget.Refusal{
		Limit: "header_timeout", Severity: budget.Policy, Why: "the headers of a request did not arrive in time",
		Next: "Find the client in the node's log or usage, and check it and its network",
	}
	headersTooLarge = &budget.Refusal{
		Limit: "header_size", Severity: budget.Policy, Why: "the headers of a request were too large",
		Next: "Find the client in the node's log or usage, and make it send fewer headers",
	}
	refusalsByStatus = map[int]*budget.Refusal{
		http.StatusRequestTimeout: {
			Limit: "http_body_timeout", Severity: budget.Policy, Why: "the body of a request did not arrive in time",
			Next: "Send it faster, or raise limits.http_body_timeout",
		},
		http.StatusRequestEntityTooLarge:       {Limit: "request_size", Severity: budget.Policy, Why: "a request or a value was too large", Next: seeResponse},
		http.StatusTooManyRequests:             {Limit: "route", Severity: budget.Policy, Why: "a request exceeded a limit of its route", Next: seeResponse},
		http.StatusRequestHeaderFieldsTooLarge: headersTooLarge,
		http.StatusInsufficientStorage:         {Limit: "quota", Severity: budget.Quota, Why: "a write exceeded the quota of the data or of a prefix", Next: seeResponse},
	}
)

// Record implements budget.Recorder.
func (x *exchange) Record(r *budget.Refusal) *budget.Refusal {
	x.recorded = true
	return x.controller.ledger.Record(x.client, r)
}

// recordStatus records a response whose status stands for a refusal, unless that has happened.
func (x *exchange) recordStatus(status int) {
	if status < http.StatusRequestTimeout || x.recorded {
		return
	}
	if r := refusalsByStatus[status]; r != nil {
		_ = x.Record(r)
	}
}

// Record records a refusal of the request that w responds to. It is for one whose status, like 500, has other meanings too.
func Record(w http.ResponseWriter, r *budget.Refusal) {
	if x := exchangeOf(w); x != nil {
		_ = x.Record(r)
	}
}

// NoRefusal declares that the status of the response is not a refusal by this node. Consul's API uses 429 for a warning about
// health, and a relayed response has been recorded where it was refused.
func NoRefusal(w http.ResponseWriter) {
	if x := exchangeOf(w); x != nil {
		x.recorded = true
	}
}
