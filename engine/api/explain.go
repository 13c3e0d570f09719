// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// ErrNoExplanations means that a node, such as one of Consul, explains neither names nor locks.
var ErrNoExplanations = errors.New("the node has no explanations: specify a node of Holdfast")

// A DNSQuestion is what ExplainDNS explains. Exactly one of Name and Service is set.
type DNSQuestion struct {
	// Name is a DNS name. One without a dot stands for a service, and so does one outside the node's domains if a service
	// has that name.
	Name    string
	Service string
	// Type is a record type, such as SRV. The default is ANY for a service, which covers A and AAAA. For a DNS name it is A,
	// or SRV or PTR if the name has that form.
	Type string
}

// A DNSExplanation says what one node's DNS responds to a query, and why. It is computed as if nothing existed that the
// caller's token may not read. Its texts may contain any characters that clients have registered.
type DNSExplanation struct {
	// Node is the node whose DNS is explained.
	Node string `json:"node"`
	// Name is fully qualified.
	Name string `json:"name"`
	Type string `json:"type"`
	// Instances are the instances of a service, or the nodes, that the name may refer to. The omitted ones come first.
	Instances []ExplainedInstance `json:"instances"`
	// Notes apply to the whole response.
	Notes []Reason `json:"notes,omitempty"`
}

// An ExplainedInstance is an instance of a service. For the name of a node it has no Service, and for an address of a
// service no Node.
type ExplainedInstance struct {
	// Datacenter is empty for that of the explaining node.
	Datacenter string `json:"datacenter,omitempty"`
	Node       string `json:"node,omitempty"`
	Service    string `json:"service,omitempty"`
	ServiceID  string `json:"service_id,omitempty"`
	Address    string `json:"address"`
	Port       int    `json:"port,omitempty"`
	// Included means that responses have the instance. With the note ReasonLimit, each has only some of those.
	Included bool `json:"included"`
	// Reasons has every reason for an omission. An included instance has none, or ReasonStale.
	Reasons []Reason `json:"reasons,omitempty"`
}

// ReasonCode classifies a Reason. Later versions may add codes.
type ReasonCode string

// The reasons of instances.
const (
	ReasonCheck       ReasonCode = "check"       // a check of the service is critical
	ReasonNodeCheck   ReasonCode = "node_check"  // a check of its node is critical
	ReasonMaintenance ReasonCode = "maintenance" // the service or its node is in maintenance mode
	ReasonWarning     ReasonCode = "warning"     // a check warns, and only passing instances are selected
	ReasonTag         ReasonCode = "tag"         // a tag is missing or unwanted
	ReasonMetadata    ReasonCode = "metadata"    // a prepared query requires other metadata
	ReasonPermission  ReasonCode = "permission"  // the token of DNS or of a prepared query may not read it
	ReasonAddress     ReasonCode = "address"     // its address is neither an IP address nor a host name
	ReasonRecordType  ReasonCode = "record_type" // it has no record of the query's type
	ReasonName        ReasonCode = "name"        // the name is not one that has records
	ReasonSuperseded  ReasonCode = "superseded"  // another entry takes precedence
	ReasonStale       ReasonCode = "stale"       // the node's copy differs from the leader's catalog
	ReasonDNSOff      ReasonCode = "dns_off"     // the node serves no DNS
	ReasonDNSFails    ReasonCode = "dns_fails"   // the response is SERVFAIL
	ReasonRefused     ReasonCode = "refused"     // the catalog refuses the updates of its node
)

// The reasons that occur only as notes.
const (
	ReasonNotFound     ReasonCode = "not_found"    // nothing readable has the name
	ReasonLimit        ReasonCode = "limit"        // a response cannot hold all records
	ReasonRestricted   ReasonCode = "restricted"   // the caller's token may not read everything
	ReasonNoLeader     ReasonCode = "no_leader"    // the node's copy could not be compared with the leader's catalog
	ReasonFailover     ReasonCode = "failover"     // a prepared query tries other datacenters
	ReasonForeign      ReasonCode = "foreign"      // the query goes to the recursors, or is refused
	ReasonDeregistered ReasonCode = "deregistered" // the last instance was deregistered
)

// A Reason is one part of an explanation.
type Reason struct {
	Code ReasonCode `json:"code"`
	// Text is a clause. Remedy is a sentence, and may be empty.
	Text   string `json:"text"`
	Remedy string `json:"remedy,omitempty"`
	// Check is the ID of the responsible check. Since is when it entered its status, if that is known. Detail is the start of
	// its output, or the reason for a maintenance.
	Check  string    `json:"check,omitempty"`
	Since  time.Time `json:"since,omitzero"`
	Detail string    `json:"detail,omitempty"`
	// Suggestion is a similar name that exists.
	Suggestion string `json:"suggestion,omitempty"`
}

// ExplainDNS explains the DNS of the node that receives the request. It needs no leader.
func (c *Client) ExplainDNS(ctx context.Context, q DNSQuestion) (DNSExplanation, error) {
	values := url.Values{}
	for name, value := range map[string]string{"name": q.Name, "service": q.Service, "type": q.Type} {
		if value != "" {
			values.Set(name, value)
		}
	}
	var e DNSExplanation
	err := c.getJSON(ctx, "/v1/agent/explain", values, &e)
	return e, noExplanations(err)
}

// A LockExplanation says who holds a lock or a semaphore, and how its last holder lost it.
type LockExplanation struct {
	// Key is the key of the lock: the requested one, or KEY/.lock.
	Key    string `json:"key"`
	Exists bool   `json:"exists"`
	// Limit is the number of holders of a semaphore, and 0 for a lock. Waiting counts its other contenders.
	Limit   int          `json:"limit,omitempty"`
	Waiting int          `json:"waiting,omitempty"`
	Holders []LockHolder `json:"holders"`
	// LockIndex counts the acquisitions of a lock since its key was created.
	LockIndex uint64 `json:"lock_index,omitempty"`
	// Delay is the whole length of the lock delay that now keeps the key from being acquired, or 0.
	Delay time.Duration `json:"delay_ns,omitempty"`
	// LastLoss is the newest readable event of the kind TimelineLock, or nil. A holder that released the lock leaves none.
	LastLoss *TimelineEvent `json:"last_loss,omitempty"`
	// Incomplete is why LastLoss may be missing or outdated.
	Incomplete string `json:"incomplete,omitempty"`
}

// A LockHolder is a session that holds a lock, or a slot of a semaphore.
type LockHolder struct {
	ID string `json:"id"`
	// Session is nil if the token may not read it.
	Session *Session `json:"session,omitempty"`
	// Since is as in a HeldLock. It is unknown for the slot of a semaphore, which only its clients assign.
	Since time.Time `json:"since,omitzero"`
}

// A HeldLock is a locked key, and the ID of its session.
type HeldLock struct {
	Key     string `json:"key"`
	Session string `json:"session"`
	// Since is when the session acquired the lock, on the leader's clock. It is zero if that happened below format level 18, or if
	// the lock comes from Consul or from a snapshot.
	Since time.Time `json:"since,omitzero"`
}

// ExplainLock explains the lock on a key, or else on the key .lock below it. Read.Index is not supported.
func (c *Client) ExplainLock(ctx context.Context, key string, o Read) (LockExplanation, error) {
	if err := checkKey(key); err != nil {
		return LockExplanation{}, err
	}
	values := o.query()
	values.Set("key", key)
	var e LockExplanation
	err := c.getJSON(ctx, "/v1/session/explain", values, &e)
	return e, noExplanations(err)
}

// noExplanations converts the response to an unknown route. A missing partition has the same status, but another text.
func noExplanations(err error) error {
	refusal, ok := errors.AsType[*Error](err)
	if ok && refusal.Status == http.StatusNotFound && strings.Contains(refusal.Body, refusal.Path) {
		return fmt.Errorf("%s: %w", refusal.Node, ErrNoExplanations)
	}
	return err
}

// A ServiceSummary counts the instances of a service by the worst status of their checks and of those of their nodes. An
// instance without checks is passing.
type ServiceSummary struct {
	Name string   `json:"name"`
	Tags []string `json:"tags"`
	// Status is that of the worst instance.
	Status   string `json:"status"`
	Passing  int    `json:"passing"`
	Warning  int    `json:"warning"`
	Critical int    `json:"critical"`
}

// ServiceSummaries returns all services, sorted by status from the worst, and then by name.
func (c *Client) ServiceSummaries(ctx context.Context, o Read) ([]ServiceSummary, Meta, error) {
	return readCatalog[[]ServiceSummary](ctx, c, "/v1/health/summary", o.query())
}
