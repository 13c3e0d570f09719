// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/migration"
)

// snapshotFile is a snapshot of Consul as Source.
type snapshotFile struct {
	file     io.ReadSeeker
	contents *consuldata.Snapshot
}

// FromSnapshot returns a source for a file of which contents were read.
func FromSnapshot(file io.ReadSeeker, contents *consuldata.Snapshot) Source {
	return &snapshotFile{file, contents}
}

// Describe implements Source. A snapshot records no configuration. If it has ACLs, the default policy is taken to be deny, and a
// rule that grants list is taken as evidence of the key list policy, without which it has no purpose.
func (f *snapshotFile) Describe(context.Context) (Info, error) {
	info := Info{Product: File, Notes: meshNote(f.contents.Mesh), State: migration.State{Datacenter: f.contents.Datacenter, ACL: migration.ACLOff, Enforces: consulEnforces(false)}}
	for i := range f.contents.Objects {
		o := &f.contents.Objects[i]
		if o.Kind.IsACL() {
			info.ACL = migration.ACLDeny
		}
		if o.Policy != nil && mayHaveRule(o.Policy, "list", func(r aclrules.Rule) bool { return r.Access == aclrules.List }) {
			info.Enforces.KeyListPolicy = true
		}
	}
	return info, nil
}

// Unstorable implements Source. An import deletes nothing, so it needs no reasons.
func (*snapshotFile) Unstorable(_ context.Context, objects []migration.Object) ([]string, error) {
	return make([]string, len(objects)), nil
}

// KeyIndex implements Source.
func (*snapshotFile) KeyIndex(context.Context) (uint64, error) { return 1, nil }

// Keys implements Source.
func (f *snapshotFile) Keys(_ context.Context, fn func(*migration.Key) error) error {
	_, err := f.file.Seek(0, io.SeekStart)
	if err == nil {
		_, err = consuldata.ReadSnapshot(f.file, fn)
	}
	return err
}

// Tables implements Source.
func (f *snapshotFile) Tables(context.Context) (migration.Tables, error) {
	return f.contents.Tables, nil
}

// Index implements Source.
func (f *snapshotFile) Index() uint64 { return f.contents.Index }
