// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package data

import (
	"fmt"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// importSource is the file of an import.
type importSource struct {
	file       io.ReadSeeker
	isSnapshot bool

	// Set by each. contents is nil for an export.
	read     bool
	contents *consuldata.Snapshot
	skipped  []migrate.Item
	// keys is set by validate.
	keys map[string]int64 // with the size that the quota counts
}

// validate reads the whole file.
func (s *importSource) validate(skipUnsupported bool) error {
	s.keys = map[string]int64{}
	err := s.each(func(e consuldata.Entry) error {
		if s.keys[e.Key] > 0 {
			return fmt.Errorf("it contains the key %q twice", e.Key)
		}
		s.keys[e.Key] = kv.EntryBytes(&kv.Entry{Key: e.Key, Value: e.Value})
		return nil
	})
	if err == nil && len(s.skipped) > 0 && !skipUnsupported {
		err = fmt.Errorf("%w (%d), such as key %.80q: %s", migrate.ErrUnsupported, len(s.skipped), s.skipped[0].Name, s.skipped[0].Reason)
	}
	return err
}

// each calls fn for every key that can be imported.
func (s *importSource) each(fn func(consuldata.Entry) error) (err error) {
	if s.read {
		if _, err := s.file.Seek(0, io.SeekStart); err != nil {
			return err
		}
	}
	if s.read = true; !s.isSnapshot {
		return consuldata.Read(s.file, fn)
	}
	s.skipped = nil
	s.contents, err = consuldata.ReadSnapshot(s.file, func(k *migrateproto.Key) error {
		if k.Unsupported != "" {
			s.skipped = append(s.skipped, migrate.Item{Kind: migrateproto.KindKey, Name: string(k.Name), Reason: k.Unsupported})
			return nil
		}
		return fn(consuldata.Entry{Key: string(k.Name), Flags: k.Flags, Value: k.Value})
	})
	return err
}
