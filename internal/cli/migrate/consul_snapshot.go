// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// The fence of a move refuses all reads of Consul's API, including those of the copy. Snapshots are exempt from rate limits, so the
// copy reads one instead.

// frozen is the state of Consul in a snapshot.
type frozen struct {
	// archive is compressed, and is not written to disk because it has secrets.
	archive  []byte
	contents *consuldata.Snapshot
}

// Freeze saves a snapshot, from which Consul is read as Source and Target until Thaw.
func (f Fleet) Freeze(ctx context.Context) error { return f.c.freeze(ctx) }

// FreezeAll is Freeze for a fenced Consul. It fails transiently if the snapshot lacks an entry of the leader's log. A write that
// passed before the fence is in no index of the leader while it waits for the disk, and is acknowledged afterwards.
func (f Fleet) FreezeAll(ctx context.Context) error {
	if err := f.Freeze(ctx); err != nil {
		return err
	}
	fence, err := f.servers(ctx)
	if err != nil {
		return err
	}
	fence.each(ctx, (*FencedServer).inspect, func(s *FencedServer) bool { return s.Leader })
	saved := strconv.FormatUint(f.c.frozen.contents.Index, 10)
	if !slices.ContainsFunc(fence, func(s FencedServer) bool { return s.Leader && s.self.Stats.Raft.Last == saved }) {
		return transientError{errors.Join(errors.New("the leader of Consul has not confirmed that its snapshot is complete"), fence.Unknown())}
	}
	return nil
}

// Thaw makes reads use the API again.
func (f Fleet) Thaw() { f.c.frozen = nil }

func (c *consul) freeze(ctx context.Context) error {
	bound, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idle := time.AfterFunc(responseTimeout, func() { cancel(fmt.Errorf("no progress for %v", responseTimeout)) })
	defer idle.Stop()
	saved, err := c.stream(bound, http.MethodGet, nil)
	if err != nil {
		return fmt.Errorf("saving a snapshot of Consul: %w", err)
	}
	defer func() { _ = saved.Body.Close() }() // it was only read
	archive, err := io.ReadAll(&progressReader{saved.Body, idle})
	if err != nil {
		return transientError{fmt.Errorf("saving a snapshot of Consul: %w", err)}
	}
	contents, err := consuldata.ReadSnapshot(bytes.NewReader(archive), func(*migrateproto.Key) error { return nil })
	if errors.Is(err, consuldata.ErrDamaged) { // a follower that loses the leader's stream ends its response as if it were complete
		return transientError{fmt.Errorf("saving a snapshot of Consul: %w", err)}
	}
	if err != nil {
		return fmt.Errorf("reading a snapshot of Consul: %w", err)
	}
	contents.Objects = slices.DeleteFunc(contents.Objects, func(o migrateproto.Object) bool { return inOtherScope(o.Unsupported) })
	c.frozen = &frozen{archive, contents}
	c.saw(contents.Index)
	return nil
}

// inOtherScope reports whether a key or object is of a namespace or an admin partition. The API does not list those, and notes
// names them as a whole.
func inOtherScope(unsupported string) bool {
	return strings.HasPrefix(unsupported, consuldata.OtherScope)
}

// keys calls fn for the keys that the API would list.
func (f *frozen) keys(fn func(*migrateproto.Key) error) error {
	_, err := consuldata.ReadSnapshot(bytes.NewReader(f.archive), func(k *migrateproto.Key) error {
		if inOtherScope(k.Unsupported) {
			return nil
		}
		if !utf8.Valid(k.Name) {
			k.Unsupported = notUTF8
		}
		return fn(k)
	})
	return err
}
