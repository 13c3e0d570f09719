// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/acl"
)

// right is what a route asks of who uses it, before it does anything. A route without one is closed.
type right struct {
	kind     rightKind
	resource acl.Resource
	always   acl.Access // what it needs also to be read; Unsaid: reading needs Read, and all else Write
}

type rightKind byte

const (
	closed rightKind = iota
	// open is for everybody.
	open
	// ofData: the data that a request reads and writes decides (guard.go), or what its body names.
	ofData
	// ofAll is a right on what there is one of.
	ofAll
	// ofNode is a right on this node's name.
	ofNode
	// ofName is a right on the name that the path has.
	ofName
)

// rights are all of them, by path.
var rights = map[string]right{
	kvPath: {kind: ofData},

	"/v1/status/leader": {kind: open},
	"/v1/status/peers":  {kind: open},
	"/_status/ready":    {kind: open},
	"/_status/stores":   {kind: open}, // how the node is, which its agent and load balancers ask

	"/v1/operator/raft/configuration":      {ofAll, acl.Operator, 0},
	"/v1/operator/raft/peer":               {ofAll, acl.Operator, 0},
	"/v1/operator/raft/transfer-leader":    {ofAll, acl.Operator, 0},
	"/v1/operator/autopilot/configuration": {ofAll, acl.Operator, 0},
	"/v1/operator/autopilot/health":        {ofAll, acl.Operator, 0},
	"/v1/operator/autopilot/state":         {ofAll, acl.Operator, 0},
	"/v1/operator/level":                   {ofAll, acl.Operator, 0},
	"/v1/operator/settings":                {ofAll, acl.Operator, 0},
	"/v1/snapshot":                         {ofAll, acl.ACL, acl.Write}, // it has every key, and can put every token in force

	"/v1/session/create":   {kind: ofData},
	"/v1/session/destroy/": {kind: ofData},
	"/v1/session/renew/":   {kind: ofData},
	"/v1/session/info/":    {kind: ofData},
	"/v1/session/node/":    {kind: ofData},
	"/v1/session/list":     {kind: ofData},
	"/v1/txn":              {kind: ofData},

	"/v1/agent/self":         {ofNode, acl.Agent, 0},
	"/v1/agent/version":      {ofNode, acl.Agent, 0},
	"/v1/agent/metrics":      {ofNode, acl.Agent, 0},
	"/v1/agent/monitor":      {ofNode, acl.Agent, 0},
	"/v1/agent/reload":       {ofNode, acl.Agent, 0},
	"/v1/agent/join/":        {ofNode, acl.Agent, 0},
	"/v1/agent/leave":        {ofNode, acl.Agent, 0},
	"/v1/agent/host":         {ofAll, acl.Operator, 0},
	"/v1/agent/force-leave/": {ofAll, acl.Operator, 0},
	"/v1/agent/maintenance":  {ofNode, acl.Node, 0},
	"/v1/agent/members":      {kind: ofData},

	"/v1/agent/services":             {kind: ofData},
	"/v1/agent/service/register":     {kind: ofData},
	"/v1/agent/service/deregister/":  {kind: ofData},
	"/v1/agent/service/maintenance/": {kind: ofData},
	"/v1/agent/service/":             {kind: ofData},
	"/v1/agent/health/service/id/":   {kind: ofData},
	"/v1/agent/health/service/name/": {kind: ofData},
	"/v1/agent/checks":               {kind: ofData},
	"/v1/agent/check/register":       {kind: ofData},
	"/v1/agent/check/deregister/":    {kind: ofData},
	"/v1/agent/check/pass/":          {kind: ofData},
	"/v1/agent/check/warn/":          {kind: ofData},
	"/v1/agent/check/fail/":          {kind: ofData},
	"/v1/agent/check/update/":        {kind: ofData},

	"/v1/event/fire/": {ofName, acl.Event, 0},
	"/v1/event/list":  {kind: ofData},

	"/v1/catalog/datacenters":    {kind: open},
	"/v1/catalog/register":       {kind: ofData},
	"/v1/catalog/deregister":     {kind: ofData},
	"/v1/catalog/nodes":          {kind: ofData},
	"/v1/catalog/node/":          {kind: ofData},
	"/v1/catalog/node-services/": {kind: ofData},
	"/v1/catalog/services":       {kind: ofData},
	"/v1/catalog/service/":       {kind: ofData},
	"/v1/health/node/":           {kind: ofData},
	"/v1/health/checks/":         {kind: ofData},
	"/v1/health/state/":          {kind: ofData},
	"/v1/health/service/":        {kind: ofData},
	"/v1/query":                  {kind: ofData},
	"/v1/query/":                 {kind: ofData},
	"/v1/coordinate/datacenters": {kind: open},
	"/v1/coordinate/nodes":       {kind: ofData},
	"/v1/coordinate/node/":       {kind: ofData},

	"/v1/acl/bootstrap":    {kind: open}, // once
	"/v1/acl/token/self":   {kind: open}, // to who has the secret
	"/v1/acl/replication":  {ofAll, acl.ACL, 0},
	"/v1/acl/token":        {ofAll, acl.ACL, 0},
	"/v1/acl/token/":       {ofAll, acl.ACL, 0},
	"/v1/acl/tokens":       {ofAll, acl.ACL, 0},
	"/v1/acl/policy":       {ofAll, acl.ACL, 0},
	"/v1/acl/policy/name/": {ofAll, acl.ACL, 0},
	"/v1/acl/policy/":      {ofAll, acl.ACL, 0},
	"/v1/acl/policies":     {ofAll, acl.ACL, 0},
	"/v1/acl/role":         {ofAll, acl.ACL, 0},
	"/v1/acl/role/name/":   {ofAll, acl.ACL, 0},
	"/v1/acl/role/":        {ofAll, acl.ACL, 0},
	"/v1/acl/roles":        {ofAll, acl.ACL, 0},
}

// admit refuses a request whose sender lacks the right that its route asks for.
func (h *handler) admit(r *http.Request, route *route, p *params) error {
	needs := rights[route.path]
	if err := h.awaitACLs(r, route.path, p); err != nil {
		return err
	}
	if on, _ := h.access.On(); !on {
		return nil
	}
	switch needs.kind {
	case open:
		return nil
	case ofData: // who has a token that is none is told so at once
		_, err := h.who(r.Context())
		if errors.Is(err, ErrNotReady) && !p.stale && !strings.HasPrefix(route.path, "/v1/agent/") {
			_, err = h.data.identity(r.Context(), Default) // waits for a leader
		}
		return err
	}
	access := needs.always
	if access == acl.Unsaid {
		if access = acl.Write; r.Method == http.MethodGet {
			access = acl.Read
		}
	}
	name := ""
	switch needs.kind {
	case ofNode:
		name = h.backend.Stores().Node
	case ofName:
		name = p.rest
	case closed:
		return acl.ErrDenied
	}
	err := h.check(r.Context(), needs.resource, name, access)
	if errors.Is(err, ErrNotReady) && secretOf(r) == "" { // the provider sends the owner token only after a 403
		return fmt.Errorf("%w: the node's owner token is required because %s", acl.ErrDenied, err.Error())
	}
	return err
}
