// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

const (
	bulkPrefix = "bulk/"
	// bulkValue is the size of a key of grow and fill. It fits into a small journal file.
	bulkValue = 100_000
	// fillPause is the time between two keys of fill, and fillLimit is the most that it adds.
	fillPause = 100 * time.Millisecond
	fillLimit = 100 << 20
	// leastFree is what new data must leave on the data disks of a majority.
	leastFree = 24 << 20
)

// addKey writes a new key, and retries until that succeeds or is refused for a lack of space.
func (w *world) addKey() (refusal error) {
	key := fmt.Sprint(bulkPrefix, time.Now().UnixNano())
	var err error
	poll(w.progressTime(), func() bool {
		err = w.Put(context.Background(), w.entrance().name, "default", key, strings.Repeat("x", bulkValue))
		return err == nil || lacksSpace(err) || w.Failed()
	})
	if err != nil && !lacksSpace(err) {
		w.Fail("a new key was neither accepted nor refused: %v", err)
	}
	return err
}

func lacksSpace(err error) bool {
	response, ok := errors.AsType[*api.Error](err)
	return ok && strings.Contains(response.Body, "is nearly full and takes no new data")
}

// entrance returns the node that receives the requests: a client node if there is one, and otherwise the leader.
func (w *world) entrance() *machine {
	nodes := w.nodes()
	if i := slices.IndexFunc(nodes, (*machine).isClient); i >= 0 {
		return nodes[i]
	}
	return cmp.Or(w.leader("default"), nodes[0])
}

// grow adds keys, none of which may be refused.
func (w *world) grow(bytes int, over time.Duration) {
	keys := max(bytes/bulkValue, 1)
	for range keys {
		if refusal := w.addKey(); refusal != nil {
			w.Fail("new data was refused: %v", refusal)
			return
		}
		time.Sleep(over / time.Duration(keys))
	}
}

// fill adds keys until one is refused, which must happen while a majority runs and has space left.
func (w *world) fill() {
	for added := 0; added < fillLimit; added += bulkValue {
		if refusal := w.addKey(); refusal != nil || w.Failed() {
			w.Note("after %d bytes: %v", added, refusal)
			return
		}
		able := slices.DeleteFunc(w.members(), func(s *machine) bool {
			_, free := s.disk(baddisk.Data).Size()
			return free < leastFree || s.running() == nil
		})
		if 2*len(able) <= len(w.members()) {
			w.Fail("new data was accepted, although only %v have space", namesOf(able))
			return
		}
		time.Sleep(fillPause)
	}
	w.Fail("no effect: %d bytes of new keys have not filled the disks", fillLimit)
}

func (w *world) clearKeys() {
	w.await("the keys are deleted", baddisk.OutageLimit, func(ctx context.Context) error {
		return w.entrance().api.DeleteTree(ctx, bulkPrefix, api.Write{})
	})
}

func (w *world) purgeKeys() {
	w.await("the history of the keys is purged", baddisk.OutageLimit, func(ctx context.Context) error {
		return w.entrance().api.PurgeKVHistory(ctx, api.KVKeys{Key: bulkPrefix, Recurse: true})
	})
}
