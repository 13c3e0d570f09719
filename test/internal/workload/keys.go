// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// keys writes unique keys into directories, lists them, and deletes some of the directories.
type keys struct {
	set
	e           *epoch
	partition   string
	prefix      string
	directories records[string]
}

const (
	largeSuffix = ".large"
	largeSize   = 512 << 10
)

func newKeys(e *epoch) *keys {
	return &keys{e: e, partition: e.anyPartition(), prefix: e.prefix + "keys/"}
}

// valueOf returns the only value that is ever written to a key.
func valueOf(key string) []byte {
	if strings.HasSuffix(key, largeSuffix) {
		return bytes.Repeat([]byte(key), largeSize/len(key))
	}
	return []byte(key)
}

func (k *keys) run() {
	k.e.spawn(k.writeSmall)
	k.e.spawn(k.writeSmall)
	for k.e.think(200) {
		key := k.prefix + k.e.unique() + largeSuffix
		k.put(key)
		k.e.think(10)
		k.list(k.e.anyNode(), key, k.e.anyConsistency())
		k.e.retry(func() error { return k.deleteTree(key).err })
	}
}

func (k *keys) writeSmall() {
	e := k.e
	for {
		dir := k.prefix + e.unique() + "/"
		k.directories.add(dir)
		for range 8 {
			if !e.think(4) {
				return
			}
			k.put(dir + e.unique())
		}
		if e.oneIn(4) {
			k.deleteTree(dir)
		}
		k.list(e.anyNode(), dir, e.anyConsistency())
		k.probe(e.anyNode())
	}
}

func (k *keys) put(key string) op {
	o := k.e.send("put", k.e.anyNode(), func(ctx context.Context, c *api.Client) error {
		return c.Put(ctx, key, valueOf(key), api.Write{Partition: k.partition})
	})
	k.adds.add(setWrite{o, key})
	return o
}

func (k *keys) deleteTree(prefix string) op {
	o := k.e.send("delete tree", k.e.anyNode(), func(ctx context.Context, c *api.Client) error {
		return c.DeleteTree(ctx, prefix, api.Write{Partition: k.partition})
	})
	k.removes.add(setWrite{o, prefix})
	return o
}

func (k *keys) list(to *target, prefix string, consistency api.Consistency) op {
	r := setRead{prefix: prefix, consistency: consistency}
	r.op = k.e.send("list", to, func(ctx context.Context, c *api.Client) error {
		pairs, _, err := c.List(ctx, prefix, api.Read{Consistency: consistency, Partition: k.partition})
		for _, p := range pairs {
			if !bytes.Equal(p.Value, valueOf(p.Key)) {
				return fmt.Errorf("%s has a corrupt value of %d bytes: %.80q", p.Key, len(p.Value), p.Value)
			}
			r.found = append(r.found, p.Key)
		}
		return err
	})
	if r.err == nil {
		k.reads.add(r)
	}
	return r.op
}

func (k *keys) probe(to *target) {
	if dirs := k.directories.all(); len(dirs) > 0 {
		k.list(to, pick(k.e.rnd, dirs...), k.e.anyConsistency())
	}
}

func (k *keys) verify() {
	k.e.eventually("all keys can be listed", func() error { return k.list(k.e.anyNode(), k.prefix, api.Consistent).err })
}
