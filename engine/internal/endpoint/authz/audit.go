// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
)

// auditedParams are the query parameters that are logged. Any other one may be a secret.
var auditedParams = []string{"partition", "id", "address", "prune", "enable", "reason", "stale", "other-cluster", "only-empty", "keep-acls", "recurse"}

const (
	// auditLines is how many lines per second requests without any permission can cause.
	auditLines = 50
	// auditValueBytes is the length at which a value is truncated.
	auditValueBytes = 512
)

// audit logs denied requests and administrative actions. Package timeline adds the changes that were applied. Logging does not
// wait for a disk.
type audit struct {
	log    hclog.Logger
	tokens TokenVerifier
	mu     struct {
		sync.Mutex
		second  time.Time // in which lines are counted
		lines   int
		dropped int // since the last line
	}
}

// AuditDenial logs a request that lacked a permission. The error names the token's accessor.
func (g *Guard) AuditDenial(r *http.Request, err error) {
	if dropped, ok := g.audit.allow(); ok {
		g.audit.write(hclog.Warn, "a request was refused", r, dropped, []string{"why", err.Error()})
	}
}

// allow applies auditLines. dropped is the number of lines that were not allowed since the last one that was.
func (a *audit) allow() (dropped int, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := time.Now().Truncate(time.Second); !now.Equal(a.mu.second) {
		a.mu.second, a.mu.lines = now, 0
	}
	if a.mu.lines++; a.mu.lines > auditLines {
		a.mu.dropped++
		return 0, false
	}
	dropped, a.mu.dropped = a.mu.dropped, 0
	return dropped, true
}

// write logs fields, which are alternating keys and values, and the source of the request.
func (a *audit) write(level hclog.Level, message string, r *http.Request, dropped int, fields []string) {
	fields = append(append(fields, "method", r.Method, "path", r.URL.Path), sourceOf(r)...)
	args := make([]any, 0, len(fields)+2)
	for _, s := range fields {
		args = append(args, a.loggable(s))
	}
	if dropped > 0 {
		args = append(args, "more_before", dropped)
	}
	a.log.Log(level, message, args...)
}

// loggable truncates a text, and hides the secrets in it.
func (a *audit) loggable(text string) string {
	shown := acl.HideSecrets(text[:min(len(text), 2*auditValueBytes)], a.tokens.Accessor) // also one that the truncation would split
	if len(text) <= auditValueBytes {
		return shown
	}
	return fmt.Sprintf("%s... (%d bytes)", strings.ToValidUTF8(shown[:min(len(shown), auditValueBytes)], ""), len(text))
}

// sourceOf returns the fields that identify the sender of a request. For a relayed request they are what the client node
// reports, followed by that node's authenticated name and its address.
func sourceOf(r *http.Request) []string {
	from, via := relay.PeerOf(r), []string(nil)
	if o := request.OriginOf(r.Context()); o != nil {
		from.Certificate, via = "", []string{"node", o.Node, "node_address", r.RemoteAddr}
		if caller, ok := relay.CallerOf(r.Context()); ok {
			from = caller
		}
	}
	fields := []string{"from", from.Address}
	if from.Certificate != "" {
		fields = append(fields, "certificate", from.Certificate)
	}
	return append(fields, via...)
}

// An auditEntry is the line of an action in progress. Only the goroutine of its request uses it.
type auditEntry struct {
	action  string
	details []string // alternating keys and values
	failure error    // that the handler has already responded with
	secret  bool     // the path ends with the secret of a token
}

type auditEntryKey struct{}

// actionOf returns the administrative action of a request, or the empty string.
func actionOf(ctx context.Context) string {
	if e, ok := ctx.Value(auditEntryKey{}).(*auditEntry); ok {
		return e.action
	}
	return ""
}

// AuditDetail adds a field to the audit line of the request, if it has one. The value must not be a secret.
func AuditDetail(ctx context.Context, key, value string) {
	if e, ok := ctx.Value(auditEntryKey{}).(*auditEntry); ok && value != "" {
		e.details = append(e.details, key, value)
	}
}

// AuditSecretInPath keeps the last part of the path out of the audit line of the request.
func AuditSecretInPath(ctx context.Context) {
	if e, ok := ctx.Value(auditEntryKey{}).(*auditEntry); ok {
		e.secret = true
	}
}

// AuditFailure records an error that the handler does not return. err may be nil.
func AuditFailure(ctx context.Context, err error) {
	if e, ok := ctx.Value(auditEntryKey{}).(*auditEntry); ok {
		e.failure = err
	}
}

// AuditSettings adds changed settings to the audit line, each as its own field, so that truncation cannot hide one.
// A valid change may name any number of quotas and revocations, so only the size of the request's body bounds the line.
func AuditSettings(ctx context.Context, changes map[string]*string) {
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		value := "(default)"
		if v := changes[name]; v != nil {
			value = *v
		}
		AuditDetail(ctx, "setting."+strings.Map(settingNameRune, name), value)
	}
}

// settingNameRune keeps a client from forging fields with the name of a setting.
func settingNameRune(r rune) rune {
	if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '/' || r == '-' {
		return r
	}
	return '_'
}

var errAborted = errors.New("the response was aborted")

// Audited calls serve for an admitted request, and logs it as an administrative action.
func (g *Guard) Audited(action string, needs Right, serve request.Handler, w http.ResponseWriter, r *http.Request, p *request.Params) error {
	route := strings.TrimSuffix(r.URL.Path, p.Rest)
	fields := []string{"action", action, "by", g.actor(r)} // now, because the action may delete the token or disable ACLs
	if description := Author(r.Context()).Description; description != "" {
		fields = append(fields, "by_description", description)
	}
	query := r.URL.Query()
	for _, name := range auditedParams {
		if query.Has(name) {
			fields = append(fields, name, cmp.Or(query.Get(name), "true"))
		}
	}
	entry, err := &auditEntry{action: action}, errAborted // err stays errAborted if the handler panics
	defer func() {
		fields = append(fields, entry.details...)
		if entry.secret {
			r = r.Clone(r.Context())
			r.URL.Path = route + acl.HiddenSecret
		}
		switch failure := cmp.Or(entry.failure, err); {
		case failure == nil:
			g.audit.write(hclog.Info, "administrative action", r, 0, append(fields, "result", "success"))
		case !request.Denied(err): // Refuse logs denied requests
			dropped, ok := 0, true
			if needs.kind == open || needs.kind == ofData { // no permission has been checked
				dropped, ok = g.audit.allow()
			}
			if ok {
				g.audit.write(hclog.Info, "administrative action", r, dropped, append(fields, "result", "failure", "error", failure.Error()))
			}
		}
	}()
	err = serve(w, r.WithContext(context.WithValue(r.Context(), auditEntryKey{}, entry)), p)
	return err
}

// actor names the sender of a request: the accessor ID of its token, or the node's owner.
func (g *Guard) actor(r *http.Request) string {
	switch id, err := g.Identity(r.Context()); {
	case err == nil && id != nil:
		return id.Accessor
	case g.Setup.IsOwner(request.SecretOf(r)):
		return acl.OwnerName
	}
	return "unauthenticated"
}

// Refuse is like WriteError, but also records permission denials in the audit log.
func (g *Guard) Refuse(w http.ResponseWriter, r *http.Request, err error) {
	if request.Denied(err) {
		g.AuditDenial(r, err)
	}
	g.node.WriteError(w, err)
}
