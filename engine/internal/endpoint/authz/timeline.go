// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/timeline"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
)

// readerTimeout is how long a read of the timeline waits for a leader before it returns only the public events.
const readerTimeout = 2 * time.Second

var errNoTimeline = request.Error(http.StatusNotImplemented, "this node keeps no timeline")

// Events returns the events that match a query and that the caller may read. A node that can check no token returns those that
// need none, which are what /_status/cluster has shown at their time.
func (g *Guard) Events(ctx context.Context, q api.TimelineQuery) (api.Timeline, error) {
	if g.backend.Timeline() == nil {
		return api.Timeline{}, errNoTimeline
	}
	if g.Setup.IsOwner(secretIn(ctx)) {
		return g.eventsFor(ctx, acl.Manager(acl.OwnerName), q), nil
	}
	if why := g.checksTokens(ctx); why != nil {
		t := g.backend.Timeline().Read(ctx, q, func(e *api.TimelineEvent) bool {
			hideUntypedNames(e)
			hideDestination(e)
			return isPublicEvent(e)
		})
		t.Dropped, t.Withheld = nil, why.Error()
		return t, nil //nolint:nilerr // the response reports it
	}
	id, err := g.Identity(ctx)
	if err != nil {
		return api.Timeline{}, err
	}
	return g.eventsFor(ctx, id, q), nil
}

func (g *Guard) eventsFor(ctx context.Context, id *acl.Identity, q api.TimelineQuery) api.Timeline {
	operates := id.May(aclrules.Operator, "", aclrules.Read)
	seesAuthors := operates || id.May(aclrules.ACL, "", aclrules.Read)
	seesNames := operates && id.MayAll(aclrules.Service, "", aclrules.Read) && id.MayAll(aclrules.Node, "", aclrules.Read)
	t := g.backend.Timeline().Read(ctx, q, func(e *api.TimelineEvent) bool {
		if !seesAuthors {
			e.Author = nil
		}
		if !seesNames {
			hideUntypedNames(e)
		}
		if !operates {
			hideDestination(e)
		}
		return mayReadEvent(id, e, q.Exact)
	})
	if !operates {
		t.Dropped = nil
	}
	return t
}

// checksTokens returns nil if the node's ACLs can be trusted. During the setup and during a migration, data may be present
// before the ACLs that protect it.
func (g *Guard) checksTokens(ctx context.Context) error {
	if g.Setup.SetupPending() {
		return contract.ErrSetupPending
	}
	ctx, cancel := context.WithTimeout(ctx, readerTimeout)
	defer cancel()
	err := g.readable(ctx)
	if err == nil {
		err = g.AdmitDuringMigration(ctx, 0)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return contract.ErrNoLeader
	}
	return err
}

// untypedSummaries matches the stored findings with names whose kinds they share with public ones.
var untypedSummaries = lazyregexp.New(`of this node's (health checks|services and checks)|certificates are revoked`)

// hideUntypedNames removes the detail of the findings in which releases up to 0.4.0 have named services and client nodes.
func hideUntypedNames(e *api.TimelineEvent) {
	kind := health.Kind(e.Subject)
	named := kind == health.Services || kind == health.Revoked || untypedSummaries.MatchString(e.Summary)
	if e.Kind == api.TimelineFinding && named {
		e.Detail = ""
	}
}

// destinationInSummary matches the destination in the findings that releases up to 0.6.0 have stored.
var destinationInSummary = lazyregexp.New(` (to|at) \w+://.*?( is overdue)?$`)

// hideDestination removes what a finding tells about where the backups are.
func hideDestination(e *api.TimelineEvent) {
	kind := health.Kind(e.Subject)
	if e.Kind == api.TimelineFinding && (kind == health.Backup || kind == health.BackupRetention) {
		e.Summary, e.Detail = destinationInSummary.ReplaceAllString(e.Summary, "$2"), ""
	}
}

// isPublicEvent reports whether an event is about the health of the servers, and names nothing of their clients.
func isPublicEvent(e *api.TimelineEvent) bool {
	switch e.Kind {
	case api.TimelineElection, api.TimelineQuorum, api.TimelineStall, api.TimelineFinding,
		api.TimelineStart, api.TimelineExit, api.TimelineRepair, api.TimelineMembership:
		return true
	}
	return false
}

// mayReadEvent reports whether an identity may read everything that an event names. named means that the caller has asked for
// its subject, and so does not discover it.
func mayReadEvent(id *acl.Identity, e *api.TimelineEvent, named bool) bool {
	switch e.Kind {
	case api.TimelineSettings:
		return mayReadSubject(id, api.Subject{Type: api.SubjectSetting, Name: e.Subject})
	case api.TimelineService, api.TimelineRefusal:
		return mayReadSubject(id, api.Subject{Type: api.SubjectService, Name: e.Subject, Node: e.Node})
	case api.TimelineUsage:
		return id.May(aclrules.Operator, "", aclrules.Read)
	case api.TimelineACL:
		return id.May(aclrules.ACL, "", aclrules.Read)
	case api.TimelineDeletion, api.TimelineWrite:
		return mayCountKeys(id, e.Subject)
	case api.TimelineRestore:
		return mayCountKeys(id, e.Subject) || e.Subject == "" && id.May(aclrules.Operator, "", aclrules.Read)
	case api.TimelineQuota:
		return id.May(aclrules.Operator, "", aclrules.Read) && id.May(aclrules.Key, e.Subject, aclrules.Read)
	case api.TimelineLock:
		knowsKey := named || id.CheckList(e.Subject) == nil
		return knowsKey && id.May(aclrules.Key, e.Subject, aclrules.Read) && id.May(aclrules.Session, e.Node, aclrules.Read)
	case api.TimelineNode:
		return id.May(aclrules.Node, e.Node, aclrules.Read)
	case api.TimelineCheck:
		return e.Check != nil && id.May(aclrules.Node, e.Node, aclrules.Read) && (e.Check.ServiceID == "" || id.May(aclrules.Service, e.Check.Service, aclrules.Read))
	}
	return isPublicEvent(e)
}

// mayCountKeys reports whether a list of a prefix would show an identity all of its keys.
func mayCountKeys(id *acl.Identity, prefix string) bool {
	return id.CheckList(prefix) == nil && id.MayAll(aclrules.Key, prefix, aclrules.Read)
}

// RecordRestore records that the caller has restored keys under a prefix. source completes the summary, as in "from a backup".
func (g *Guard) RecordRestore(ctx context.Context, partition, prefix string, keys int64, source string, change api.ChangeID) {
	if g.backend.Timeline() != nil {
		g.backend.Timeline().Record(api.TimelineEvent{
			Action: actionOf(ctx),

			Kind: api.TimelineRestore, Partition: cmp.Or(partition, "default"), Subject: prefix, Keys: keys, Author: new(g.timelineAuthor(ctx)),
			Summary: fmt.Sprintf("a restore of %q %s changed %s", prefix, source, plural.Count(int(keys), "key")), Change: change,
		})
	}
}

// attribute tells the timeline who has sent a command, if that command can cause events.
func (g *Guard) attribute(ctx context.Context, partition string, cmd *kv.Command, res *kv.Result) {
	if res.OK && (cmd.Op == kv.OpEndSession || cmd.Op == kv.OpSettings || cmd.DeletesTree()) && g.backend.Timeline() != nil {
		g.backend.Timeline().Attribute(cmp.Or(partition, "default"), cmd.Op, res.Index, g.timelineAuthor(ctx))
	}
}

func (g *Guard) timelineAuthor(ctx context.Context) api.TimelineAuthor {
	author := Author(ctx)
	author.Node = cmp.Or(author.Node, g.backend.Timeline().Node())
	return *timeline.AuthorOf(&author)
}
