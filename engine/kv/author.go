// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/json"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// An Author is who has requested a command: its token, the client's address, the node that the client called, and the name of its run.
type Author = undo.Author

const (
	// authorLevel is the level from which an author has a description and an address, and notices have an author.
	authorLevel = formatlevel.V16
	// runLevel is the level from which an author has the name of its run.
	runLevel = formatlevel.V18
	// maxDescription is how many bytes of a token's description an author has. Replicas must agree on it.
	maxDescription = 100
	// maxCachedTokenBytes limits the size of the tokens whose descriptions are cached.
	maxCachedTokenBytes = 4 << 20
)

// AuthorFor returns the Author for a command of this partition. It calls sender only if the history or a notice can use the result.
//
// The command omits the description of a token that the partition has, because every replica can look it up. If the token is
// deleted before the command is applied, the author therefore has none.
func (m *StateMachine) AuthorFor(op Op, sender func() Author) Author {
	v := m.state.Load()
	onlyAdds := op == OpPut || op == OpCAS || op == OpSession || op.hasSession()
	if v.history == nil && (v.level < authorLevel || onlyAdds) {
		return Author{}
	}
	a := sender()
	if v.level < runLevel || v.history == nil {
		a.Run = ""
	}
	switch {
	case v.level < authorLevel:
		return Author{Accessor: a.Accessor, Node: a.Node}
	case a.Description != "" && v.token([]byte(a.Accessor)) != nil:
		a.Description = ""
	default:
		a.Description = shortDescription(a.Description)
	}
	return a
}

func shortDescription(text string) string { return Truncate(text, maxDescription) }

const uuidBytes = 36

var uuidPattern = lazyregexp.New(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}`)

// Truncate returns the start of a text as valid UTF-8 of at most limit bytes. It splits no UUID, because the rest of a token's
// secret could not be recognized and hidden. Replicas must agree on its result.
func Truncate(text string, limit int) string {
	if len(text) > limit {
		from := max(limit-uuidBytes+1, 0)
		if split := uuidPattern.Compiled().FindStringIndex(text[from:min(len(text), limit+uuidBytes-1)]); split != nil {
			limit = from + split[0]
		}
		text = text[:limit]
	}
	return strings.ToValidUTF8(text, "")
}

// token returns the row of a token, or nil.
func (v *state) token(accessor []byte) *row {
	var buf [64]byte
	return v.tables[tableACL].get(append(append(buf[:0], tokenPrefix...), accessor...))
}

// authors completes the authors of commands. Its caches do not affect the result.
type authors struct {
	shared       undo.Authors
	descriptions map[*row][]byte // by token; rows are immutable
	retained     int             // the size of those rows
}

// of returns the author of the command just applied.
func (a *authors) of(t *txn, f *frame) *Author {
	author := f.author
	if t.level >= authorLevel && len(author.Accessor) > 0 && len(author.Description) == 0 {
		token := t.token(author.Accessor)
		if token == nil { // it may have deleted itself
			token = t.initial.token(author.Accessor)
		}
		author.Description = a.describe(token)
	}
	return a.shared.Of(author)
}

func (a *authors) describe(token *row) []byte {
	description, known := a.descriptions[token]
	if known || token == nil {
		return description
	}
	if a.descriptions == nil || a.retained > maxCachedTokenBytes {
		a.descriptions, a.retained = map[*row][]byte{}, 0
	}
	a.retained += len(token.value)
	var fields struct{ Description string }
	_ = json.Unmarshal(rowOf(tableACL, token).json, &fields) // any other JSON has no description
	description = []byte(shortDescription(fields.Description))
	a.descriptions[token] = description
	return description
}
