// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltstore

import (
	"errors"
	"io"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/remains"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/boltfile"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// OpenRemains implements logstore.OpenRemains. It returns a vfs.CorruptError if neither of the last two commits can be read.
func OpenRemains(dir string) (remains.Log, error) {
	path := filepath.Join(dir, FileName)
	file, err := vfs.OS{}.Open(path)
	if err != nil {
		return remains.Log{}, vfs.RequiredError(path, err)
	}
	views, lost := boltfile.Remains(path, file, layout)
	if len(views) == 0 {
		return remains.Log{}, errors.Join(lost, file.Close())
	}
	c := &commits{Closer: file, reader: reader{path: path}, views: views}
	log := remains.Log{Entries: c, Unverified: len(views[0].Summary()) == 0}
	if lost != nil {
		log.Damage = append(log.Damage, lost)
	}
	if log.Unverified {
		if err := c.reader.inspect(views[0]); err != nil {
			log.Damage = append(log.Damage, err)
		}
	}
	log.First, log.Last = c.reader.runs(views[0].Summary()).bounds()
	log.EndKnown = len(log.Damage) == 0
	return log, nil
}

// commits implements remains.Entries.
type commits struct {
	io.Closer
	reader reader             // without a database
	views  []*boltfile.ReadTx // one or two, the newer one first
}

func (c *commits) GetLog(index uint64, log *raft.Log) error {
	newest := c.views[0]
	if len(newest.Summary()) == 0 {
		return c.getUnlisted(index, log)
	}
	err := c.reader.get(newest, index, log)
	if !errors.Is(err, vfs.ErrCorrupt) || len(c.views) == 1 {
		return err
	}
	// The previous commit has its own copy of each page that the last one changed. Index and term identify an entry.
	_, term, _ := decodeRuns(newest.Summary()).seek(index)
	if c.reader.get(c.views[1], index, log) == nil && log.Term == term {
		return nil
	}
	return err
}

// getUnlisted reads from a file without a summary. It does not use the list from inspect, which stops at a damaged page.
func (c *commits) getUnlisted(index uint64, log *raft.Log) error {
	var value []byte
	key := keyOf(index)
	err := c.views[0].Walk(key, key, func(_, found []byte) error {
		value = found
		return nil
	})
	if err != nil {
		return err
	}
	if value == nil {
		return raft.ErrLogNotFound
	}
	*log, _, err = decodeAny(key, value)
	if err != nil {
		return c.reader.damaged(index, err)
	}
	return nil
}
