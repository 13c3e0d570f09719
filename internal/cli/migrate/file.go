// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// snapshotFile is a snapshot of Consul as Source.
type snapshotFile struct {
	file     io.ReadSeeker
	contents *consuldata.Snapshot
}

// FromSnapshot returns a Source for a snapshot file. contents is the result of reading that file with
// consuldata.ReadSnapshot.
func FromSnapshot(file io.ReadSeeker, contents *consuldata.Snapshot) Source {
	return &snapshotFile{file, contents}
}

// Describe implements Source. A snapshot records no configuration. If it has ACLs, the default policy is taken to be deny, and a
// rule that grants list is taken as evidence of the key list policy, without which it has no purpose.
func (f *snapshotFile) Describe(context.Context) (Info, error) {
	info := Info{Product: File, Notes: meshNote(f.contents.Mesh), State: migrateproto.State{Datacenter: f.contents.Datacenter, ACL: migrateproto.ACLOff, Enforces: consulEnforces(false)}}
	for i := range f.contents.Objects {
		o := &f.contents.Objects[i]
		if o.Kind.IsACL() {
			info.ACL = migrateproto.ACLDeny
		}
		if o.Policy != nil && mayHaveRule(o.Policy, "list", func(r aclrules.Rule) bool { return r.Access == aclrules.List }) {
			info.Enforces.KeyListPolicy = true
		}
	}
	return info, nil
}

// Unstorable implements Source. An import deletes nothing, so it needs no reasons.
func (*snapshotFile) Unstorable(_ context.Context, objects []migrateproto.Object) ([]string, error) {
	return make([]string, len(objects)), nil
}

// KeyIndex implements Source.
func (*snapshotFile) KeyIndex(context.Context) (uint64, error) { return 1, nil }

// Keys implements Source.
func (f *snapshotFile) Keys(_ context.Context, fn func(*migrateproto.Key) error) error {
	_, err := f.file.Seek(0, io.SeekStart)
	if err == nil {
		_, err = consuldata.ReadSnapshot(f.file, fn)
	}
	return err
}

// Tables implements Source.
func (f *snapshotFile) Tables(context.Context) (migrateproto.Tables, error) {
	return f.contents.Tables, nil
}

// Index implements Source.
func (f *snapshotFile) Index() uint64 { return f.contents.Index }

// CheckKeysProtected returns an error that wraps ErrWiderAccess if a cluster serves keys without a token. It tries such a read,
// because the token of an import may not be allowed to read the cluster's settings.
func CheckKeysProtected(ctx context.Context, cfg api.Config, partition string) error {
	header := http.Header{}
	maps.Copy(header, cfg.Header)
	cfg.Header = header
	header.Set("X-Consul-Token", anonymousSecret)
	c, err := api.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.GetValue(ctx, uuid.NewV4().String(), api.Read{Partition: partition})
	switch {
	case errors.Is(err, api.ErrPermissionDenied) && !errors.Is(err, api.ErrUnknownToken): // that says nothing about the policy
		return nil
	case errors.Is(err, api.ErrNotFound):
		return refuseWider([]Widening{{
			settings.ACLDefault, "the target would expose the data: it serves keys without a token, and a snapshot with ACLs does not record its default policy",
			"Run `holdfast acl enable -default-policy deny`, and check the policies of the anonymous token.",
		}})
	}
	return err
}
