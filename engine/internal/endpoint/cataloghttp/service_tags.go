// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// serviceTags is the body of a list of services, with what it takes to update that. It is immutable.
type serviceTags struct {
	// instances counts the instances by the name of their service, and tags by tagPrefix and a tag.
	instances, tags sorted.Map[int]
	members         sorted.Map[*encoding] // of the JSON object, by name
	body            *memo.Body
	size            int // of the counted rows' JSON
}

func tagPrefix(service string) string { return memo.Key(service) }

// bytes includes the rows, because they outlive their removal from the catalog.
func (t serviceTags) bytes() int {
	return t.body.Size() + t.body.Len() + t.size + lists.EntryBytes*(2*t.members.Len()+t.tags.Len())
}

// next returns the list for the service rows to. t must be that for from.
func (t serviceTags) next(from, to sorted.Map[kv.Row]) serviceTags {
	next := t
	instances := map[string]int{}
	tags := map[string]int{}
	count := func(service kv.Row, n int) {
		if service == (kv.Row{}) {
			return
		}
		next.size += n * len(service.JSON())
		instances[strings.Clone(service.Name())] += n // the name is part of the row's memory
		for _, tag := range service.Tags() {
			tags[tagPrefix(service.Name())+tag] += n
		}
	}
	for change := range sorted.Diff(from, to) {
		count(change.Old, -1)
		count(change.New, 1)
	}
	next.instances = lists.Count(t.instances, instances)
	next.tags = lists.Count(t.tags, tags)
	var changes []sorted.Entry[*encoding]
	for service := range instances {
		changes = append(changes, sorted.Entry[*encoding]{Key: service, Value: next.encode(service)})
	}
	next.members = t.members.With(changes)
	if t.body == nil || !next.members.Same(t.members) {
		next.body = memo.Paged(t.body, memo.Object, next.members, (*encoding).bytes)
	}
	return next
}

// encode returns the member for a service according to the counts, or nil if it has no instances.
func (t serviceTags) encode(service string) *encoding {
	if t.instances.Get(service) == 0 {
		return nil
	}
	prefix := tagPrefix(service)
	tags := []string{}
	for key := range t.tags.From(prefix) {
		tag, ok := strings.CutPrefix(key, prefix)
		if !ok {
			break
		}
		tags = append(tags, tag)
	}
	object, _ := json.Marshal(map[string][]string{service: tags}) // strings always encode
	member := object[1 : len(object)-1]
	if last := t.members.Get(service); last != nil && slices.Equal(last.json, member) {
		return last
	}
	return &encoding{json: member}
}
