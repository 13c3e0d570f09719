// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import "cmp"

// selectPartition sets the request's partition from the names in its body, where an empty name
// stands for the URL's partition. Each partition has its own log, so all names must agree.
func (p *params) selectPartition(names ...string) error {
	fallback := p.partition
	for _, name := range names {
		name = cmp.Or(name, fallback)
		if p.named && name != p.partition {
			return badRequest("the request refers to the partitions %.80q and %.80q: send one request per partition", p.partition, name)
		}
		p.partition, p.named = name, true
	}
	return nil
}
