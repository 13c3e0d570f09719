// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// recorded returns a snapshot that Consul 1.21.4 saved. Its tokens 12 to 15 have templated policies, and 16 and 17 have
// rules of other editions.
func recorded(t *testing.T) (Source, Info) {
	t.Helper()
	file := bytes.NewReader(must(os.ReadFile("testdata/consul-1.21.4.snap"))(t))
	source := FromSnapshot(file, must(consuldata.ReadSnapshot(file, func(*migrateproto.Key) error { return nil }))(t))
	return source, must(source.Describe(t.Context()))(t)
}

func recordedToken(n int) (accessor, secret string) {
	return fmt.Sprintf("00000000-aaaa-4000-8000-%012d", n), fmt.Sprintf("00000000-5555-4000-8000-%012d", n)
}

// watching records whether a secret is sent to a target.
type watching struct {
	Target
	sent *bool
}

func (w watching) Apply(ctx context.Context, c *migrateproto.Changes) error {
	if slices.ContainsFunc(c.Objects, func(o migrateproto.Object) bool { return o.Secret != "" }) {
		*w.sent = true
	}
	return w.Target.Apply(ctx, c)
}

func TestImportOfCurrentACLs(t *testing.T) {
	t.Parallel()
	ctx, to, sent := t.Context(), start(t), false
	to.set(settings.KeyListPolicy, "true")
	load := func(o Options) (*Report, error) {
		source, from := recorded(t)
		target, info := to.connect()
		o.Merge, o.SkipUnsupported = true, true
		return Run(ctx, source, from, watching{target, &sent}, info, o)
	}
	expectSecrets := func(readable bool) {
		t.Helper()
		for n := 12; n <= 17; n++ {
			accessor, secret := recordedToken(n)
			must(to.as(secret).OwnACLToken(ctx))(t)
			if got := must(to.ACLToken(ctx, accessor))(t).SecretID; (got == secret) != readable {
				t.Errorf("token %d has the secret %s", n, got)
			}
		}
		if sent != readable {
			t.Errorf("secrets were sent: %t", sent)
		}
	}

	// Without a choice, the migration keeps only hashes, and warns.
	report := must(load(Options{}))(t)
	if i := slices.IndexFunc(report.Unsupported, func(i Item) bool { return i.Kind.IsACL() }); i >= 0 {
		t.Errorf("not copied: %+v", report.Unsupported[i])
	}
	if report.Secrets != settings.SecretsHashed || !strings.Contains(fmt.Sprint(report.Warnings), HashedEffects) {
		t.Errorf("secrets are %s, and the warnings are %q", report.Secrets, report.Warnings)
	}
	expectSecrets(false)
	must(to.ACLAuthMethod(ctx, "jwt-week"))(t)
	if _, dns := recordedToken(12); len(must(to.as(dns).ExpandedACLToken(ctx, "self"))(t).ExpandedPolicies) != 1 {
		t.Error("the template builtin/dns grants nothing")
	}

	// A dry run does not record the choice. Another run adds the secrets without replacing anything.
	must(load(Options{Secrets: settings.SecretsReadable, DryRun: true}))(t)
	if _, info := to.connect(); info.Secrets != "" {
		t.Errorf("the dry run has set %q", info.Secrets)
	}
	must(load(Options{Secrets: settings.SecretsReadable}))(t)
	expectSecrets(true)
	if _, err := load(Options{Secrets: settings.SecretsHashed}); !errors.Is(err, ErrSecrets) {
		t.Errorf("a choice that erases secrets: %v", err)
	}

	// The cluster passes its secrets on.
	next := start(t)
	next.set(settings.KeyListPolicy, "true")
	must(run(to, next, Options{Secrets: settings.SecretsReadable}, faulty{}))(t)
	to = next
	expectSecrets(true)
}
